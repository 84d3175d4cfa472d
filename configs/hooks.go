package configs

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"unicode"

	"go.yaml.in/yaml/v4"

	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/internal/text/typed"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Limits of Hooks.
const (
	MaxHookCommands  = 64     // of one of active, standby, fault and stop
	MaxHealthHooks   = 10_000 // entries of servers, and of services
	MaxHookGroups    = slot.Count - 1
	MaxFIFOs         = 4
	MaxFIFOInstances = 1024
)

// What a HealthHook takes for the state before the first.
const (
	AssumeUp      = "up"
	AssumeDown    = "down"
	AssumeNothing = "nothing"
)

// A HealthHook holds the commands for real servers or services that go up or down.
type HealthHook struct {
	Service    ipvs.ServiceKey // the zero value: all
	Server     netip.AddrPort  // the zero value: all; port 0: all ports
	Up, Down   []string        // an absolute path and arguments; empty: none
	Assume     string          // AssumeUp, AssumeDown or AssumeNothing; no command runs for a first state that is the assumed one
	DownAtStop bool            // what is up counts as down when the agent stops, or when it leaves the table; at a stop, so does any service
}

// A FIFO is a named pipe that gets a line in keepalived's format for each change.
type FIFO struct {
	Path              string
	Reader            []string // a command that runs as long as the agent, and gets Path as one more argument; empty: none
	Instances         []Instance
	Servers, Services *HealthHook // without commands; nil: no such lines
}

// An Instance is a name under which a FIFO gets the state of this director. Group marks a sync group of keepalived.
type Instance struct {
	Name     string
	Group    bool
	Priority int    // 1 to 255; 0 for a group
	Follows  string // the group with one owner whose state it gets; empty: the default group
}

// commands reads a command, or a list of commands.
func (h *Hooks) commands(name string, first *[]string) reader {
	return func(f *file, path string, n *yaml.Node) {
		if n.Kind != yaml.SequenceNode || len(n.Content) == 0 || resolve(n.Content[0]).Kind != yaml.SequenceNode {
			*first = commandAt(f, path, n)
			return
		}
		var all [][]string
		limited(MaxHookCommands, func(f *file, path string, n *yaml.Node) { all = append(all, commandAt(f, path, n)) })(f, path, n)
		if len(all) > 0 {
			*first = all[0]
		}
		if len(all) > 1 {
			if h.Then == nil {
				h.Then = map[string][][]string{}
			}
			h.Then[name] = all[1:]
		}
	}
}

// group reads an entry of hooks.groups.
func (h *Hooks) group(name string) reader {
	return func(f *file, path string, n *yaml.Node) {
		var g Hooks
		before := len(f.errs)
		f.keys(n, path, []key{
			{name: "active", read: g.commands("active", &g.Active), secrecy: command, meaning: "The command that runs when this director has got the group's addresses, or a list of commands."},
			{name: "standby", read: g.commands("standby", &g.Standby), secrecy: command, meaning: "The command that runs when this director has lost the group, and at startup, or a list of commands."},
			{name: "fault", read: g.commands("fault", &g.Fault), secrecy: command, meaning: "The command that runs when this director does not own the group and lacks something that it needs for it, or a list of commands."},
			{name: "keepalived_arguments", read: keepalivedArguments(&g.KeepalivedArguments), secrecy: Private, meaning: "For keepalived notify scripts: the type and the name of the group's instance, such as [INSTANCE, VI_1]."},
		})
		switch err := ipvs.CheckGroupName(name); {
		case err != nil:
			f.failAt(n, path, err.Error())
		case name == slot.DefaultName:
			f.failAt(n, path, "hooks.active, hooks.standby and hooks.fault follow the default group; move the commands there")
		case len(h.Groups) == MaxHookGroups:
			f.failAt(n, path, fmt.Sprintf("more than %d entries; a table has no more groups", MaxHookGroups))
		case len(f.errs) == before && len(g.Commands()) == 0:
			f.failAt(n, path, "needs active, standby or fault, such as {active: [/usr/local/bin/announce, up]}")
		}
		if h.Groups == nil {
			h.Groups = map[string]Hooks{}
		}
		h.Groups[name] = g
	}
}

// For returns the hooks for the role of this director in the group with that name, which may be default.
func (h Hooks) For(group string) Hooks {
	if group == slot.DefaultName {
		return h
	}
	g := h.Groups[group]
	g.Timeout, g.SkipStandby, g.WaitForStandby = h.Timeout, h.SkipStandby, h.WaitForStandby
	return g
}

// limited reads a list of at most limit entries.
func limited(limit int, entry reader) reader {
	return func(f *file, path string, n *yaml.Node) {
		if n.Kind == yaml.SequenceNode && len(n.Content) > limit {
			f.failAt(n, path, fmt.Sprintf("has %d entries, the limit is %d", len(n.Content), limit))
			return
		}
		list(func(int) reader { return entry })(f, path, n)
	}
}

func hook(to *[]string) reader {
	return func(f *file, path string, n *yaml.Node) { *to = commandAt(f, path, n) }
}

func keepalivedArguments(to *[]string) reader {
	return func(f *file, path string, n *yaml.Node) {
		before := len(f.errs)
		texts(to)(f, path, n)
		if len(f.errs) == before && (len(*to) != 2 || !slices.Contains([]string{"INSTANCE", "GROUP"}, (*to)[0]) || checkArgument((*to)[1]) != nil) {
			f.failAt(n, path, "want INSTANCE or GROUP, and its name, such as [INSTANCE, VI_1]")
		}
	}
}

// edges returns the keys for the start and the stop.
func (h *HealthHook) edges() []key {
	return []key{
		{name: "assume", read: word(&h.Assume, AssumeUp, AssumeDown, AssumeNothing), secrecy: Public, meaning: "The state before the agent started. Only a first state that differs counts as a change. Default: up."},
		{name: "down_at_stop", read: boolean(&h.DownAtStop), secrecy: Public, meaning: "true: what is up counts as down when the agent stops, or when it leaves the table. Default: false."},
	}
}

// healthHooks reads hooks.servers or hooks.services.
func healthHooks(to *[]HealthHook, servers bool) reader {
	return limited(MaxHealthHooks, func(f *file, path string, n *yaml.Node) {
		h := HealthHook{Assume: AssumeUp}
		keys := []key{{name: "service", read: unmarshal(&h.Service), secrecy: Public, meaning: "Only this service, such as tcp://10.9.0.100:80. Default: all."}}
		if servers {
			keys = append(keys, key{name: "server", read: scalar(h.setServer), secrecy: Public, meaning: "Only this real server: ADDRESS or ADDRESS:PORT. Default: all."})
		}
		keys = append(keys,
			key{name: "up", read: hook(&h.Up), secrecy: command, meaning: "The command that runs when it goes up: an absolute path and arguments."},
			key{name: "down", read: hook(&h.Down), secrecy: command, meaning: "The command that runs when it goes down: an absolute path and arguments."},
		)
		before := len(f.errs)
		f.keys(n, path, append(keys, h.edges()...))
		switch {
		case len(f.errs) > before:
		case len(h.Up)+len(h.Down) == 0:
			f.failAt(n, path, "needs up or down, such as {down: [/usr/local/bin/page]}")
		case h.DownAtStop && len(h.Down) == 0:
			f.failAt(n, path, "down_at_stop needs a command in down")
		}
		*to = append(*to, h)
	})
}

func (h *HealthHook) setServer(s string) (err error) {
	if a, err := typed.Addr(s); err == nil {
		h.Server = netip.AddrPortFrom(a, 0)
		return nil
	}
	h.Server, err = typed.AddrPort(s)
	return err
}

func fifos(to *[]FIFO) reader {
	return limited(MaxFIFOs, func(f *file, path string, n *yaml.Node) {
		var p FIFO
		before := len(f.errs)
		f.keys(n, path, []key{
			{
				name: "path", secrecy: Public,
				meaning: "The absolute path of the named pipe.",
				read: text(&p.Path, func(s string) error {
					if err := checkArgument(s); err != nil {
						return err
					}
					return checkPath(s)
				}),
			},
			{name: "reader", read: hook(&p.Reader), secrecy: command, meaning: "A command that runs as long as the agent, and gets the path as one more argument."},
			{name: "instances", read: instances(&p.Instances), secrecy: Public, meaning: "The names under which the pipe gets the state of this director."},
			{name: "servers", read: fifoLines(&p.Servers), secrecy: Public, meaning: "Whether the pipe gets lines for real servers: true, false, or a mapping with options."},
			{name: "services", read: fifoLines(&p.Services), secrecy: Public, meaning: "Whether the pipe gets lines for services: true, false, or a mapping with options."},
		})
		switch {
		case len(f.errs) > before:
		case p.Path == "":
			f.failAt(n, path, "needs path, such as /run/ipvs-ha/notify.fifo")
		case len(p.Instances) == 0 && p.Servers == nil && p.Services == nil:
			f.failAt(n, path, "would get no lines; add instances: [{name: VI_1}], servers: true or services: true")
		case slices.ContainsFunc(*to, func(o FIFO) bool { return filepath.Clean(o.Path) == filepath.Clean(p.Path) }):
			f.failAt(n, path, "an earlier entry has the same path; merge them")
		}
		*to = append(*to, p)
	})
}

// fifoLines reads true, false, or a mapping with the keys for the start and the stop.
func fifoLines(to **HealthHook) reader {
	return func(f *file, path string, n *yaml.Node) {
		h, on := &HealthHook{Assume: AssumeUp}, true
		if n.Kind == yaml.MappingNode {
			f.keys(n, path, h.edges())
		} else {
			boolean(&on)(f, path, n)
		}
		if on {
			*to = h
		}
	}
}

func instances(to *[]Instance) reader {
	return limited(MaxFIFOInstances, func(f *file, path string, n *yaml.Node) {
		var name, group, follows string
		priority, before := 0, len(f.errs)
		f.keys(n, path, []key{
			{name: "name", read: text(&name, CheckInstanceName), secrecy: Public, meaning: "The name of a keepalived instance, such as VI_1."},
			{name: "group", read: text(&group, CheckInstanceName), secrecy: Public, meaning: "The name of a keepalived sync group, instead of name."},
			{name: "priority", read: number(&priority, 1, 255), secrecy: Public, meaning: "The priority in the instance's lines. Default: 100."},
			{name: "follows", read: text(&follows, ipvs.CheckGroupName), secrecy: Public, meaning: "The group whose state the lines show. Default: the group default."},
		})
		switch {
		case len(f.errs) > before:
		case (name == "") == (group == "") || group != "" && priority != 0:
			f.failAt(n, path, "want {name: VI_1, priority: 100} or {group: VG_1}")
		case name != "" && priority == 0:
			priority = 100
		}
		if follows == slot.DefaultName {
			follows = ""
		}
		*to = append(*to, Instance{Name: name + group, Group: group != "", Priority: priority, Follows: follows})
	})
}

// CheckInstanceName returns an error if name cannot be that of an Instance, because it would break a line of a FIFO.
func CheckInstanceName(name string) error {
	if name == "" || len(name) > 255 || strings.ContainsFunc(name, func(r rune) bool { return r == '"' || unicode.IsControl(r) }) {
		return fmt.Errorf("%q is not a name of 1 to 255 bytes without quotes and control characters", name)
	}
	return nil
}

// Of returns the commands of the hook active, standby, fault or stop, in their order.
func (h Hooks) Of(hook string) [][]string {
	first := map[string][]string{"active": h.Active, "standby": h.Standby, "fault": h.Fault, "stop": h.Stop}[hook]
	if len(first) == 0 {
		return nil
	}
	return append([][]string{first}, h.Then[hook]...)
}

// ActsOnRise reports whether a program on this host is told when the host becomes the owner of a group: its hook active, or
// the reader of a FIFO. That program may prepare what a standby lacks.
func (h Hooks) ActsOnRise(group string) bool {
	follows := func(one Instance) bool { return cmp.Or(one.Follows, slot.DefaultName) == group }
	return len(h.For(group).Active) > 0 || slices.ContainsFunc(h.FIFOs, func(p FIFO) bool { return slices.ContainsFunc(p.Instances, follows) })
}

// NamedGroups returns the group default, and those that have hooks or that a FIFO follows, each once.
func (h Hooks) NamedGroups() []string {
	groups := slices.AppendSeq([]string{slot.DefaultName}, maps.Keys(h.Groups))
	for _, p := range h.FIFOs {
		for _, one := range p.Instances {
			groups = append(groups, cmp.Or(one.Follows, slot.DefaultName))
		}
	}

	slices.Sort(groups)
	return slices.Compact(groups)
}

// Commands returns the commands that are set.
func (h Hooks) Commands() [][]string {
	all := slices.Concat(h.Of("active"), h.Of("standby"), h.Of("fault"), h.Of("stop"))
	for _, name := range slices.Sorted(maps.Keys(h.Groups)) {
		all = append(all, h.Groups[name].Commands()...)
	}
	for _, one := range slices.Concat(h.Servers, h.Services) {
		all = append(all, one.Up, one.Down)
	}
	for _, p := range h.FIFOs {
		all = append(all, p.Reader)
	}
	return slices.DeleteFunc(all, func(c []string) bool { return len(c) == 0 })
}

// AtStop reports whether a stopping agent may need the checker.
func (h Hooks) AtStop() bool {
	return len(h.Standby)+len(h.Stop) > 0 || slices.ContainsFunc(slices.Collect(maps.Values(h.Groups)), Hooks.AtStop) ||
		slices.ContainsFunc(slices.Concat(h.Servers, h.Services), func(one HealthHook) bool { return one.DownAtStop }) ||
		slices.ContainsFunc(h.FIFOs, func(p FIFO) bool { return len(p.Reader) > 0 })
}
