package configs

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"net"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/ipvs-ha/ipvs-ha/internal/text/limits"
	"github.com/ipvs-ha/ipvs-ha/internal/text/typed"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// trackMeaning documents the key "track".
const trackMeaning = "Up to 32 [tracked checks](tracking.md#what-a-director-needs) that this director must pass to be eligible, such as `[{process: haproxy}]`."

// trackForms are the keys of which each tracked object has one.
var trackForms = []string{"interface", "gateway", "process", "unit", "tcp", "http", "exec", "file"}

func (c *Config) tracked(i int) reader {
	return func(f *file, path string, n *yaml.Node) {
		if i >= limits.Tracked {
			f.failAt(n, path, fmt.Sprintf("more than %d objects", limits.Tracked))
			return
		}
		t := Tracked{Min: math.MinInt32, Max: math.MaxInt32}
		var status []ipvs.StatusRange
		before := len(f.errs)
		f.keys(n, path, []key{
			{name: "interface", read: text(&t.Interface, checkInterface), secrecy: Public, meaning: "An interface that must be up and have a carrier."},
			{name: "gateway", read: t.gateway(), secrecy: Public, meaning: "An address that must answer pings."},
			{name: "process", read: text(&t.Process, func(string) error { return nil }), secrecy: Public, meaning: "The name of a process that must run."}, // see checkProcess
			{name: "unit", read: t.unit(), secrecy: Public, meaning: "A systemd unit that must be active, such as haproxy.service."},
			{name: "tcp", read: t.tcp(), secrecy: Public, meaning: "An ADDRESS:PORT that must accept connections."},
			{name: "http", read: text(new(string), t.http), secrecy: Secret, meaning: "A URL that must answer, such as http://127.0.0.1:8080/health."},
			{name: "exec", read: t.exec(), secrecy: command, meaning: "A command that must exit with 0: an absolute path and arguments."},
			{name: "file", read: text(&t.File, checkPath), secrecy: Public, meaning: "The absolute path of a file that must exist."},
			{name: "absent", read: boolean(&t.Absent), secrecy: Public, meaning: "true: the file must not exist instead."},
			{name: "primary", read: boolean(&t.Primary), secrecy: Public, meaning: "true: only a node on which this entry passes may have the VIPs."},
			{name: "required", read: boolean(&t.Required), secrecy: Public, meaning: "true: once this entry has passed on a director, that director never has the VIPs while it fails. primary and owner_only overrule it."},
			{name: "optional", read: boolean(&t.Optional), secrecy: Public, meaning: "true: directors on which this entry passes come first. Failing it is no fault, and such a director serves if no other can."},
			{name: "owner_only", read: boolean(&t.OwnerOnly), secrecy: Public, meaning: "true: the entry counts only on the owner of its groups, after hooks.active has started the program."},
			{name: "at_once", read: boolean(&t.AtOnce), secrecy: Public, meaning: "true: the VIPs move without a wait when the unit is stopped, or has failed for good."},
			{name: "on_crash", read: t.onCrash(), secrecy: Public, meaning: "move: the VIPs move without a wait when the unit crashes, even if systemd restarts it. Default: wait."},
			{name: "fault_hook", read: negated((*ipvs.Negated)(&t.NoFaultHook)), secrecy: Public, meaning: "false: while this entry fails, hooks and FIFOs see a standby, and no fault. Default: true."},
			{name: "groups", read: t.groups(), secrecy: Public, meaning: "The entry counts only for these groups, which may include default."},
			{name: "invert", read: boolean(&t.Invert), secrecy: Public, meaning: "true: the entry fails while its test passes."},
			{name: "match", read: taking(among(processMatches...), text(&t.Match, checkMatch)), secrecy: Public, meaning: "What process is: the whole name, a pattern for a part of it, or a pattern for the command line. Default: name."},
			{name: "min", read: number(&t.Min, math.MinInt32, math.MaxInt32), secrecy: Public, meaning: "The lowest number of processes, or number in the file, that passes."},
			{name: "max", read: number(&t.Max, math.MinInt32, math.MaxInt32), secrecy: Public, meaning: "The highest number of processes, or number in the file, that passes."},
			{name: "status", read: statusRanges(&status), secrecy: Public, meaning: "The expected status codes and ranges of http."},
			{name: "interval", read: unmarshal(&t.Check.Interval), secrecy: Public, meaning: "The time from one test to the next."},
			{name: "timeout", read: unmarshal(&t.Check.Timeout), secrecy: Public, meaning: "A test fails if it takes longer."},
			{name: "retry_interval", read: unmarshal(&t.Check.Retry), secrecy: Public, meaning: "The interval between tests after a failure."},
			{name: "rise", read: number(&t.Check.Rise, 1, limits.Count), secrecy: Public, meaning: "The number of successes in a row after which the entry passes."},
			{name: "fall", read: number(&t.Check.Fall, 1, limits.Count), secrecy: Public, meaning: "The number of failures in a row after which the entry fails."},
		})
		if t.Check.HTTP != nil {
			t.Check.HTTP.Status = status
		}
		if len(f.errs) == before {
			t.check(f, path, n)
		}
		c.Track = append(c.Track, t)
	}
}

// groups reads the names of the groups for which t counts.
func (t *Tracked) groups() reader {
	return func(f *file, path string, n *yaml.Node) {
		var names []string
		list(func(int) reader {
			return scalar(func(s string) error { names = append(names, s); return ipvs.CheckGroupName(s) })
		})(f, path, n)
		if t.Groups = ipvs.GroupNamesOf(names...); n.Kind == yaml.SequenceNode && !f.probes(n) && (len(names) == 0 || len(names) > ipvs.MaxOwnedGroups+1) {
			f.failAt(n, path, fmt.Sprintf("want 1 to %d names; without the key, the entry counts for all groups", ipvs.MaxOwnedGroups+1))
		}
	}
}

// unit stores the full name, so that both spellings are the same check.
func (t *Tracked) unit() reader {
	return scalar(func(s string) (err error) {
		t.Unit, err = typed.Unit(s)
		return err
	})
}

func (t *Tracked) onCrash() reader {
	return taking(among("move", "wait"), scalar(func(s string) error {
		t.MoveOnCrash = strings.EqualFold(s, "move")
		if !t.MoveOnCrash && !strings.EqualFold(s, "wait") {
			return fmt.Errorf("%q is not move or wait; move hands the VIPs over at once, and wait lets systemd restart the unit", s)
		}
		return nil
	}))
}

// check reports keys at n that contradict each other.
func (t *Tracked) check(f *file, path string, n *yaml.Node) {
	has := func(name string) bool { key, _ := pair(n, name); return key != nil }
	var forms []string
	for _, name := range trackForms {
		if has(name) {
			forms = append(forms, name)
		}
	}
	if len(forms) != 1 {
		f.failAt(n, path, "want exactly one of "+strings.Join(trackForms, ", "))
		return
	}
	for _, key := range [][]string{
		{"absent", "file"},
		{"status", "http"},
		{"at_once", "unit"},
		{"on_crash", "unit"},
		{"match", "process"},
		{"min", "process", "file"},
		{"max", "process", "file"},
		{"retry_interval", "gateway", "tcp", "http", "exec"},
	} {
		if has(key[0]) && !slices.Contains(key[1:], forms[0]) {
			f.failf(joinPath(path, key[0]), "is only for %s", strings.Join(key[1:], ", "))
		}
	}
	if forms[0] == "process" {
		if err := checkProcess(t.Process, t.Match); err != nil {
			f.failf(joinPath(path, "process"), "%v", err)
		}
		if !has("min") {
			t.Min = min(1, max(t.Max, 0))
		}
	}
	if t.Counted = has("min") || has("max"); !t.Counted {
		t.Min, t.Max = 0, 0
	}
	switch {
	case t.Min > t.Max:
		f.failf(joinPath(path, "max"), "%d is less than min, %d", t.Max, t.Min)
	case t.Counted && t.Absent:
		f.failf(joinPath(path, "absent"), "cannot be combined with min or max, for which a missing file has the number 0")
	case has("retry_interval") && !has("interval"):
		f.failf(joinPath(path, "retry_interval"), "needs interval, which is its limit")
		return
	case t.Optional && t.Primary:
		f.failf(joinPath(path, "optional"), "cannot be combined with primary: true, which forbids a director that fails the entry to serve; remove one of them")
	case t.Optional && t.Required:
		f.failf(joinPath(path, "optional"), "cannot be combined with required: true, which forbids a director that fails the entry to serve; remove one of them")
	case t.OwnerOnly && t.Primary:
		f.failf(joinPath(path, "owner_only"), "cannot be combined with primary: true, which a director must pass before it becomes the owner; remove one of them")
	case t.OwnerOnly && t.Optional:
		f.failf(joinPath(path, "owner_only"), "cannot be combined with optional: true, which compares the owner's result with those of the standbys; remove one of them")
	case t.AtOnce && t.Invert:
		f.failf(joinPath(path, "at_once"), "cannot be combined with invert: true, with which a stopped unit passes; remove one of them")
	case t.MoveOnCrash && t.Invert:
		f.failf(joinPath(path, "on_crash"), "cannot be combined with invert: true, with which a crashed unit passes; remove one of them")
	case t.Invert && t.Primary:
		f.failf(joinPath(path, "invert"), "cannot be combined with primary: true, because a node whose check is broken would count as the primary")
	}
	if t.Interface != "" {
		for _, name := range []string{"interval", "timeout", "rise", "fall"} {
			if has(name) {
				f.failf(joinPath(path, name), "is not for interfaces, whose changes count at once")
			}
		}
	}
	timed := t.Check
	if timed.Name = "track"; timed.HTTP == nil { // the timing of all kinds has the same limits
		timed.TCP, timed.Ping, timed.Exec = &ipvs.TCPCheck{}, nil, nil
	}
	f.addFieldErrors(path, timed.Validate())
}

// checkTracked allows a zone, since only this host uses the address.
func checkTracked(a netip.Addr) error {
	if a.Zone() != "" {
		if err := checkInterface(a.Zone()); err != nil {
			return err
		}
	}
	return checkUnicast(a.WithZone(""))
}

func (t *Tracked) gateway() reader {
	return func(f *file, path string, n *yaml.Node) {
		var a netip.Addr
		address(&a, checkTracked)(f, path, n)
		t.Check.Ping, t.Address = &ipvs.PingCheck{}, netip.AddrPortFrom(a, 0)
	}
}

func (t *Tracked) tcp() reader {
	return func(f *file, path string, n *yaml.Node) {
		t.Check.TCP = &ipvs.TCPCheck{}
		addressPort(&t.Address)(f, path, n)
		if t.Address.IsValid() && t.Address.Port() == 0 {
			f.failAt(n, path, "port 0 is not from 1 to 65535")
		}
	}
}

// http reads a URL. Its host is an address, because a name could resolve to a different host, and DNS could fail.
func (t *Tracked) http(text string) error {
	u, err := url.Parse(text)
	if err != nil && strings.Contains(text, "://[") { // like curl, accept a zone without the escape
		u, err = url.Parse(strings.Replace(text, "%", "%25", 1))
	}
	ports := map[string]string{"http": "80", "https": "443"}
	if err != nil || ports[u.Scheme] == "" || u.Host == "" || u.User != nil || u.Fragment != "" {
		return fmt.Errorf("%q is not a URL like http://127.0.0.1:8080/health", text)
	}
	t.Check.HTTP = &ipvs.HTTPCheck{Path: u.RequestURI()}
	if u.Scheme == "https" {
		t.Check.HTTP.TLS = &ipvs.TLSCheck{}
	}
	host := typed.Loopback(u.Hostname())
	if host != u.Hostname() {
		t.Check.HTTP.Host = u.Host
	}
	a, err := netip.ParseAddr(host)
	if err != nil {
		return fmt.Errorf("%q has a host name; want an address, or localhost", text)
	}
	t.Address, err = ipvs.ParseAddrPort(net.JoinHostPort(host, cmp.Or(u.Port(), ports[u.Scheme])))
	return errors.Join(err, checkTracked(a))
}

func (t *Tracked) exec() reader {
	return func(f *file, path string, n *yaml.Node) {
		command := commandAt(f, path, n)
		t.Check.Exec = &ipvs.ExecCheck{Run: CommandName(command)}
	}
}

// commandAt reads a command: an absolute path and arguments.
func commandAt(f *file, path string, n *yaml.Node) (command []string) {
	before := len(f.errs)
	texts(&command)(f, path, n)
	if err := checkCommand(command); err != nil && len(f.errs) == before {
		f.failAt(n, path, err.Error())
	}
	return command
}

// CommandName returns the name by which the agent asks the checker for a command that is not in
// checks.commands. It is the command itself, so that the agent never runs a different one after a
// configuration change. No name in checks.commands contains a bracket, so the table cannot use it.
func CommandName(command []string) string {
	name, _ := json.Marshal(command) // strings always have a JSON form
	return string(name)
}

// Command returns the path and the arguments of an entry with exec, or nil.
func (t Tracked) Command() (command []string) {
	if t.Check.Exec != nil {
		_ = json.Unmarshal([]byte(t.Check.Exec.Run), &command) // see CommandName
	}
	return command
}

// Commands returns the commands that the checker of this host runs, by the names that the agent asks for.
func (c Config) Commands() map[string][]string {
	all := maps.Clone(c.Checks.Commands)
	if all == nil {
		all = map[string][]string{}
	}
	for _, t := range c.Track {
		if t.Check.Exec != nil {
			all[t.Check.Exec.Run] = t.Command()
		}
	}
	for _, command := range c.Hooks.Commands() {
		all[CommandName(command)] = command
	}
	if a := c.VIP.Attach; a.On() {
		all[CommandName(a.Run)], all[CommandName(a.Verify)] = a.Run, a.Verify
	}
	return all
}

// statusRanges reads a range of status codes, or a list of them.
func statusRanges(to *[]ipvs.StatusRange) reader {
	one := scalar(func(s string) error {
		var r ipvs.StatusRange
		err := r.UnmarshalText([]byte(s))
		*to = append(*to, r)
		return err
	})
	return func(f *file, path string, n *yaml.Node) {
		if n.Kind == yaml.SequenceNode {
			list(func(int) reader { return one })(f, path, n)
			return
		}
		one(f, path, n)
	}
}

var processMatches = []string{"name", "pattern", "command_line"}

func checkMatch(s string) error {
	if !slices.Contains(processMatches, s) {
		return fmt.Errorf("%q is not name, pattern or command_line", s)
	}
	return nil
}

func checkProcess(s, match string) error {
	if match == "pattern" || match == "command_line" {
		if s == "" || len(s) > limits.UnixName {
			return fmt.Errorf("want a regular expression of 1 to %d bytes", limits.UnixName)
		}
		_, err := regexp.Compile(s)
		return err
	}
	if s == "" || len(s) > limits.UnixName || strings.Contains(s, "/") {
		return fmt.Errorf("%q is not the name of a process; want one like haproxy, without its directory", s)
	}
	return nil
}
