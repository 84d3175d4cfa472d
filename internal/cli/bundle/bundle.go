// Package bundle writes a bug report: a tar.gz with the state of one node and its host, without secrets.
package bundle

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/text/textfile"
)

const (
	maxFile  = 4 << 20          // bytes of one file
	stepTime = 10 * time.Second // for one answer or command
	maxNews  = 500              // events
	logLines = "2000"
)

// Agent is the part of *apiclient.Client that Write uses.
type Agent interface {
	Status(context.Context) (api.Status, error)
	Members(context.Context) ([]api.Member, error)
	Table(ctx context.Context, stale bool) (api.TableView, error)
	Events(context.Context, api.EventQuery) (api.Events, error)
	History(context.Context) ([]api.Revision, error)
}

// Sources are what a report is made of, besides the host.
type Sources struct {
	Version  string
	Findings any    // with a JSON form
	Config   string // its path
	Agent    Agent
}

// A report collects files. What cannot be had is listed in missing.txt.
type report struct {
	secrets
	files   []file
	missing strings.Builder
}

type file struct {
	name string
	data []byte
}

// Write creates the archive at path, which must not exist, with mode 0600.
func Write(ctx context.Context, path string, s Sources) error {
	out, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return fmt.Errorf("--bundle: %w; name a new file in a directory that you can write to", err)
	}
	if err := errors.Join(pack(out, collect(ctx, s)), out.Close(), ctx.Err()); err != nil {
		return fmt.Errorf("--bundle: %w", errors.Join(err, os.Remove(path)))
	}
	return nil
}

func collect(ctx context.Context, s Sources) []file {
	r := &report{}
	// These come first: what they withhold is removed from all other files.
	config, unread := r.configuration(s.Config)
	view, noTable := within(ctx, func(ctx context.Context) (api.TableView, error) { return s.Agent.Table(ctx, true) })
	table := r.allow(storedTable, tree(view.Table))
	history, noHistory := within(ctx, s.Agent.History)
	for _, revision := range history {
		r.addWhole(revision.Message)
	}
	events, noEvents := within(ctx, func(ctx context.Context) (api.Events, error) {
		return s.Agent.Events(ctx, api.EventQuery{Limit: maxNews})
	})
	for i, e := range events.Events {
		if r.addWhole(e.Reason); e.Reason != "" {
			events.Events[i].Reason, events.Events[i].Cause = withheld, strings.ReplaceAll(e.Cause, ": "+e.Reason, ": "+withheld)
		}
	}
	r.text("version.txt", s.Version+"\n", nil)
	r.value("findings.json", r.scrubTree(tree(s.Findings), ""), nil)
	r.value("config.json", config, unread)
	r.value("table.json", table, noTable)

	status, err := within(ctx, s.Agent.Status)
	for i := range status.Nodes {
		status.Nodes[i].Secrets = nil // they would let a reader try out guesses
	}
	r.value("status.json", r.scrubTree(tree(status), ""), err)
	members, err := within(ctx, s.Agent.Members)
	r.value("members.json", tree(members), err)
	r.value("events.json", r.scrubTree(tree(events), ""), noEvents)
	r.value("history.json", tree(withoutTexts(history)), noHistory)

	r.text("kernel.txt", kernel(), nil)
	r.commands(ctx, "addresses.txt", "ip -details -statistics address", "ip neighbour")
	r.commands(ctx, "routes.txt", "ip -4 route show table all", "ip -6 route show table all")
	r.commands(ctx, "rules.txt", "ip -4 rule", "ip -6 rule")
	const journal = "journalctl --no-pager --reverse -o short-iso --unit=ipvs-ha --unit=ipvs-ha-checker --lines=" + logLines
	if unread != nil { // its secrets are unknown
		r.text("log.txt", "", errors.New("left out, because the configuration cannot be read"))
	} else {
		r.commands(ctx, "log.txt", journal)
	}
	if r.missing.Len() > 0 {
		r.text("missing.txt", r.missing.String(), nil)
	}
	return r.files
}

// withoutTexts returns only those fields of the history that have neither an operator's words nor values of the table.
func withoutTexts(history []api.Revision) (plain []api.Revision) {
	for _, r := range history {
		shown := api.Revision{Revision: r.Revision, Time: r.Time, By: r.By, Node: r.Node, Difference: r.Difference, Confirm: r.Confirm, VIPs: r.VIPs}
		if r.Message != "" {
			shown.Message = withheld
		}
		plain = append(plain, shown)
	}
	return plain
}

func within[T any](ctx context.Context, ask func(context.Context) (T, error)) (T, error) {
	ctx, cancel := context.WithTimeout(ctx, stepTime)
	defer cancel()
	return ask(ctx)
}

// tree returns the JSON form of v as maps, slices and scalars.
func tree(v any) (t any) {
	data, _ := json.Marshal(v) // otherwise the tree is empty
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber()
	_ = decoder.Decode(&t)
	return t
}

// configuration returns the file without its comments and secrets, even if the agent would refuse it.
func (r *report) configuration(path string) (any, error) {
	data, err := read(path)
	if err != nil {
		return nil, err
	}
	text, _ := textfile.Decode([]byte(data)) // the parser may still understand it
	var parsed any
	if yaml.Unmarshal(text, &parsed) != nil {
		return nil, errors.New("it is not valid YAML") // the error may quote it
	}
	return r.allow(configFile, parsed), nil
}

// read returns the start of a regular file.
func read(path string) (string, error) {
	if info, err := os.Stat(path); err != nil {
		return "", err
	} else if !info.Mode().IsRegular() { // a pipe would block
		return "", fmt.Errorf("%s is not a regular file", path)
	}
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(f, maxFile))
	return string(data), err
}

func kernel() string {
	var b strings.Builder
	sysctls, _ := filepath.Glob("/proc/sys/net/ipv4/vs/*") // the patterns are valid
	links, _ := filepath.Glob("/proc/sys/net/ipv4/conf/*/*rp_[fia]*")
	names := []string{"/proc/version", "/etc/os-release", "/proc/uptime", "/proc/loadavg", "/proc/sys/net/ipv4/ip_forward", "/proc/sys/net/ipv6/conf/all/forwarding"}
	for _, name := range append(append(append(names, sysctls...), links...), "/proc/modules", "/proc/net/ip_vs_stats", "/proc/net/ip_vs") {
		text, err := read(name)
		if err != nil {
			text = err.Error() + "\n"
		} else if strings.Count(text, "\n") > 1 {
			text = "\n" + text
		}
		fmt.Fprintf(&b, "%s: %s", name, text)
	}
	return b.String()
}

// commands adds a file with the output of some programs.
func (r *report) commands(ctx context.Context, name string, lines ...string) {
	var all strings.Builder
	for _, line := range lines {
		output, err := within(ctx, func(ctx context.Context) (string, error) { return run(ctx, strings.Fields(line)) })
		if err != nil {
			r.text(name, "", fmt.Errorf("%s: %w", line, err))
		}
		if output != "" {
			fmt.Fprintf(&all, "$ %s\n%s\n", line, output)
		}
	}
	if name == "log.txt" {
		r.text(name, r.scrub(all.String()), nil)
	} else {
		r.text(name, all.String(), nil)
	}
}

// run returns the whole lines at the start of a program's output.
func run(ctx context.Context, words []string) (string, error) {
	cmd := exec.CommandContext(ctx, words[0], words[1:]...)
	pipe, err := cmd.StdoutPipe()
	if err == nil {
		cmd.Stderr, cmd.WaitDelay = cmd.Stdout, time.Second
		err = cmd.Start()
	}
	if err != nil {
		return "", err
	}
	data, err := io.ReadAll(io.LimitReader(pipe, maxFile))
	pipe.Close() // ends a program that has more to say
	if failed := cmd.Wait(); len(data) < maxFile {
		err = errors.Join(err, failed)
	}
	return string(data[:bytes.LastIndexByte(data, '\n')+1]), err // half a secret would not be recognized
}

func (r *report) value(name string, v any, err error) {
	var b strings.Builder
	if err == nil {
		encoder := json.NewEncoder(&b)
		encoder.SetIndent("", "  ")
		encoder.SetEscapeHTML(false)
		err = encoder.Encode(v)
	}
	r.text(name, b.String(), err)
}

func (r *report) text(name, text string, err error) {
	if err != nil {
		fmt.Fprintf(&r.missing, "%s: %s\n", name, r.scrub(err.Error()))
		return
	}
	if len(text) > maxFile {
		fmt.Fprintf(&r.missing, "%s: all after the first %d MiB\n", name, maxFile>>20)
		text = text[:maxFile]
	}
	if text != "" {
		r.files = append(r.files, file{name, []byte(text)})
	}
}

func pack(out io.Writer, files []file) error {
	zipped := gzip.NewWriter(out)
	archive := tar.NewWriter(zipped)
	for _, f := range files {
		header := &tar.Header{Name: "ipvs-ha-report/" + f.name, Mode: 0o600, Size: int64(len(f.data)), ModTime: time.Now().Truncate(time.Second)}
		if err := archive.WriteHeader(header); err != nil {
			return err
		}
		if _, err := archive.Write(f.data); err != nil {
			return err
		}
	}
	return errors.Join(archive.Close(), zipped.Close())
}
