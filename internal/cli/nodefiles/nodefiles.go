// Package nodefiles writes the first files of a node: its configuration, the cluster's secret and, without
// a package, the service.
package nodefiles

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/model/secret"
	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
	"github.com/ipvs-ha/ipvs-ha/internal/text/textfile"
)

// maxSecretFile is the size in bytes up to which the agent reads a secret file.
const maxSecretFile = 4 << 10

// Node holds the values of a configuration that "ipvs-ha setup" writes.
type Node struct {
	Name      string
	Cluster   string
	Address   netip.Addr
	Join      []string // addresses or names of all nodes that are known
	Expect    int      // 0: the node only joins
	Witness   []string // at most one; only the first node knows it
	IsWitness bool
	Pair      bool     // replaces Expect
	Sync      string   // interface; empty: none
	VIP       string   // interface; empty: none
	Track     []string // entries, as YAML
	Initial   []string // addresses; they need VIP

	ChangesAlone bool   // needs Pair
	SecretFile   string // the value of that key; empty: next to the configuration
	NoSecretKey  bool   // the configuration lacks that key
	NoTrack      bool   // an existing file loses track; otherwise an empty Track leaves it alone
	Afresh       bool   // an existing file loses its other keys

	Imported *Imported // nil: the node is not from an import
}

// config returns the configuration file.
func (n Node) config(secretFile string) string {
	var b strings.Builder
	author := "setup"
	if n.Imported != nil {
		author = "import keepalived"
	}
	fmt.Fprintf(&b, "# Written by ipvs-ha %s. For all keys, see /usr/share/doc/ipvs-ha/examples/config.yaml.\n", author)
	fmt.Fprintf(&b, "node: %q\n", n.Name)
	if n.IsWitness {
		b.WriteString("role: witness\n")
	}
	fmt.Fprintf(&b, "cluster:\n  name: %q\n  address: %q\n", n.Cluster, n.Address)
	if len(n.Join) > 1 || len(n.Join) == 1 && n.Expect != 1 {
		fmt.Fprintf(&b, "  join: [\"%s\"]\n", strings.Join(n.Join, `", "`))
	}
	switch {
	case n.Pair:
		b.WriteString("  pair: true\n")
	case n.Expect == 2:
		b.WriteString("  expect: 2\n  allow_two_voters: true\n")
	case n.Expect > 0:
		fmt.Fprintf(&b, "  expect: %d\n", n.Expect)
	}
	if n.ChangesAlone {
		b.WriteString("  changes_alone: after-stop\n")
	}
	if !n.NoSecretKey {
		fmt.Fprintf(&b, "  secret_file: %q\n", secretFile)
	}
	b.WriteString(n.Imported.yaml())
	if n.Sync != "" {
		fmt.Fprintf(&b, "sync: {interface: %q}\n", n.Sync)
	}
	if len(n.Initial) > 0 {
		fmt.Fprintf(&b, "vip: {interface: %q, initial: [%s]}\n", n.VIP, shorten.Join(n.Initial, ", ", strconv.Quote))
	} else if n.VIP != "" {
		fmt.Fprintf(&b, "vip: {interface: %q}\n", n.VIP)
	}
	if len(n.Track) > 0 {
		fmt.Fprintf(&b, "track:\n  - %s\n", strings.Join(n.Track, "\n  - "))
	}
	return b.String()
}

// SecretFile returns the path of the secret that belongs to a configuration file.
func SecretFile(file string) string { return filepath.Join(filepath.Dir(file), "secret") }

// CheckNames returns an error if the agent does not accept the name of the node or of the cluster.
func CheckNames(node, cluster string) error {
	return Node{Name: node, Cluster: cluster, Address: netip.IPv6Loopback(), Expect: 1}.check()
}

// check returns the first mistake in the configuration.
func (n Node) check() error {
	if _, err := configs.Parse([]byte(n.config("/secret")), "-"); err != nil {
		line, _, _ := strings.Cut(err.Error(), "\n") // without the excerpt and the place: the file does not exist
		_, problem, _ := strings.Cut(line, ": ")
		return errors.New(problem)
	}
	return nil
}

// ReadSecret returns the secrets in a file, one in each line. The path "-" stands for in.
func ReadSecret(path string, in io.Reader) (string, error) {
	if path != "-" {
		f, err := os.Open(path)
		if err != nil {
			return "", asRoot(fmt.Errorf("the cluster's secret: %w", err))
		}
		defer f.Close()
		in = f
	} else {
		path = "standard input"
	}
	data, err := io.ReadAll(io.LimitReader(in, maxSecretFile+1))
	text := string(data)
	if err == nil {
		text, err = ParseSecret(text)
	}
	if err != nil {
		return "", fmt.Errorf("the cluster's secret in %s: %w", path, err)
	}
	return text, nil
}

// ParseSecret returns the secrets in text, one in each line.
func ParseSecret(text string) (string, error) {
	if len(text) >= maxSecretFile {
		return "", fmt.Errorf("longer than %d bytes", maxSecretFile-1)
	}
	if _, err := secret.Parse([]byte(text)); err != nil {
		return "", err
	}
	return strings.Join(secretLines(text), "\n"), nil
}

func secretLines(file string) []string { return strings.Fields(textOf(file)) }

// textOf returns the text of a file. If it is not text, the parser of such files says so.
func textOf(file string) string {
	text, _ := textfile.Decode([]byte(file))
	return string(text)
}

// Files checks the configuration, and returns it as file, after the secret.
func (n Node) Files(file, secret string) (files []File, _ error) {
	file, err := filepath.Abs(file)
	if err != nil {
		return nil, err
	}
	config := n.config(cmp.Or(n.SecretFile, SecretFile(file)))
	cfg, err := configs.Parse([]byte(withHooks(config)), file)
	if err != nil {
		return nil, fmt.Errorf("nothing was written: %w", err)
	}
	if cfg.Cluster.SecretFile != "" {
		files = append(files, secretAt(cfg.Cluster.SecretFile, secret))
	}

	f := File{Path: file, kind: configKind, text: config, private: slices.ContainsFunc(cfg.Track, mayHavePassword)}
	f.means = func(old string) bool { // comments and layout do not count
		text, err := textfile.Decode([]byte(old))
		if err != nil {
			return false
		}
		has, err := configs.Parse([]byte(withHooks(string(text))), file)
		return err == nil && sameConfig(has, cfg)
	}
	if n.Imported != nil {
		f.text = n.withChecksums(config)
		f.private = n.Imported.Private
	}

	if !n.Afresh {
		f, err = n.keeping(f, cfg)
	}
	return append(files, f), err
}

// mayHavePassword reports whether an entry has a command's arguments, or a request's headers or query.
func mayHavePassword(t configs.Tracked) bool {
	request := t.Check.HTTP
	return len(t.Command()) > 1 || request != nil && (len(request.Headers) > 0 || strings.Contains(request.Path, "?"))
}

// Existing returns a configuration file and the secret next to it, if there are any, as the units need them.
func Existing(file string) (files []File, _ error) {
	if data, err := os.ReadFile(file); err == nil {
		files = append(files, File{Path: file, kind: configKind, text: string(data), forService: true})
	}

	text, err := ReadSecret(SecretFile(file), nil)
	if errors.Is(err, os.ErrNotExist) {
		return files, nil
	}
	return append(files, secretAt(SecretFile(file), text)), err
}

func secretAt(path, text string) File {
	return File{Path: path, kind: secretKind, text: text + "\n", means: func(old string) bool {
		has, err := ParseSecret(old)
		return err == nil && slices.Equal(secretLines(has), secretLines(text))
	}}
}
