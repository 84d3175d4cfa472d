package keepalived

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"unicode"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/text/limits"
)

// fifoDirectory is where the agent's systemd unit lets it create a FIFO.
const fifoDirectory = "/run/ipvs-ha"

// A fifo is a named pipe, with the lines that keepalived writes to it.
type fifo struct {
	*statement
	path, reader string
	vrrp, lvs    bool
}

// fifos converts notify_fifo, vrrp_notify_fifo, lvs_notify_fifo and their scripts.
func (c *converter) fifos(globals *statement, speakers []speaker) {
	var list []*fifo
	for _, prefix := range []string{"", "vrrp_", "lvs_"} {
		s := c.firstOf(globals, prefix+"notify_fifo")
		script, args := c.notifyScript(globals, prefix+"notify_fifo_script")
		if s == nil {
			if script != nil {
				c.notes.add(Ignored, script.Line, script.Keyword(), "keepalived never runs this command, because there is no %snotify_fifo", prefix)
			}
			continue
		}
		name := path.Join("/", s.Arg(1)) // keepalived works in the root directory
		if user := s.Args()[1:]; len(user) > 0 {
			c.notes.add(Differs, s.Line, s.Keyword(), "the FIFO belongs to the agent's user, not to %q; all users may read it", strings.Join(user, " "))
		}
		i := slices.IndexFunc(list, func(f *fifo) bool { return f.path == name })
		if i < 0 {
			i, list = len(list), append(list, &fifo{statement: s, path: name})
		}
		f := list[i]
		if script != nil && (f.reader != "" || f.vrrp && f.lvs) {
			c.notes.add(Ignored, script.Line, script.Keyword(), "keepalived ignores this line, because another keyword has the same FIFO")
		} else if script != nil {
			f.reader = c.hookCommand(script, args)
		}
		f.vrrp, f.lvs = f.vrrp || prefix != "lvs_", f.lvs || prefix != "vrrp_"
	}
	taken := map[string]bool{}
	for _, f := range list {
		taken[f.path] = true
	}
	for _, f := range list {
		var lines []string
		if f.vrrp && len(speakers) > 0 {
			lines = append(lines, c.instanceLines(f, globals, speakers)...)
		}
		if f.lvs && len(c.hooks.virtuals) > 0 {
			lines = append(lines, c.healthLines(f, globals)...)
		}
		switch {
		case len(lines) == 0:
			c.notes.add(Ignored, f.Line, f.Keyword(), "the file has nothing about which this FIFO gets lines, so it is left out")
		case len(f.path) > limits.ArgumentBytes-len(fifoDirectory)-3 || strings.Contains(f.path, "\x00"):
			c.notes.add(Lost, f.Line, f.Keyword(), "the path is not valid in the agent's configuration")
		default:
			entry := []string{"path: " + yamlText(c.fifoPath(f, taken))}
			if f.reader != "" {
				entry = append(entry, "reader: "+f.reader)
			}
			c.hooks.fifos = append(c.hooks.fifos, strings.Join(append(entry, lines...), "\n      "))
		}
	}
}

// fifoPath returns a path for f that the agent can use. A script is told the path, but other readers are not.
func (c *converter) fifoPath(f *fifo, taken map[string]bool) string {
	if path.Dir(f.path) == fifoDirectory {
		return f.path
	}
	if f.reader == "" && !hiddenPath().MatchString(f.path) {
		c.notes.add(Todo, f.Line, f.Keyword(), "the agent's systemd unit does not let it create the FIFO there. When keepalived has stopped, run: %s",
			verbatim("echo "+shellQuote("p "+f.path+" 0644 ipvs-ha ipvs-ha")+" >>/etc/tmpfiles.d/notify-fifo.conf && systemd-tmpfiles --create notify-fifo.conf"))
		return f.path
	}
	moved := path.Join(fifoDirectory, path.Base(f.path))
	for taken[moved] {
		moved += "_"
	}
	taken[moved] = true
	if f.reader == "" {
		c.notes.add(Todo, f.Line, f.Keyword(), "the systemd units of ipvs-ha hide %s, so the FIFO is %s; change the path in its reader", f.path, moved)
	} else {
		c.notes.add(Todo, f.Line, f.Keyword(), "the agent's systemd unit does not let it create %s, so the FIFO is %s. The script gets that as its last argument; check that it uses it", f.path, moved)
	}
	return moved
}

// instanceLines returns the setting for the lines about instances and groups.
func (c *converter) instanceLines(f *fifo, globals *statement, speakers []speaker) []string {
	var entries []string
	changes := globals.All("vrrp_notify_priority_changes")
	for _, one := range speakers {
		changes = append(changes, one.All("notify_priority_changes")...)
		follows := ""
		if one.group != "" {
			follows = ", follows: " + yamlText(one.group)
		}
		switch name := one.Arg(1); {
		case len(entries) == configs.MaxFIFOInstances || name == "" || len(name) > 255 || strings.ContainsFunc(name, unicode.IsControl):
			c.notes.add(Lost, one.Line, one.Keyword(), "the FIFO gets no lines about it: it takes %d names, each of 1 to 255 bytes without control characters", configs.MaxFIFOInstances)
		case one.kind == "GROUP":
			entries = append(entries, "{group: "+yamlText(name)+follows+"}")
		default:
			entries = append(entries, fmt.Sprintf("{name: %s, priority: %d%s}", yamlText(name), one.priority, follows))
		}
	}
	for _, s := range changes {
		if on, _ := c.boolean(s); on {
			c.notes.add(Lost, s.Line, s.Keyword(), "priorities do not change, so the FIFO gets no lines with MASTER_PRIORITY or BACKUP_PRIORITY")
		}
	}
	if len(entries) == 0 {
		return nil
	}
	c.notes.add(Differs, f.Line, f.Keyword(), "a line about an instance always has the priority in this file, on each host. There are no lines with MASTER_RX_LOWER_PRI")
	return []string{"instances: [" + strings.Join(entries, ", ") + "]"}
}

// healthLines returns the settings for the lines about servers and services. They are those of the first of each.
func (c *converter) healthLines(f *fifo, globals *statement) (settings []string) {
	first := c.hooks.virtuals[0]
	servers, services := first.serverEdges(first.members[0], globals), first.serviceEdges()
	for _, n := range c.hooks.virtuals {
		if n.serviceEdges() != services || slices.ContainsFunc(n.members, func(m member) bool { return n.serverEdges(m, globals) != servers }) {
			c.notes.add(Differs, n.Line, f.Keyword(), "alpha, omega or sorry_server differ from the first server, whose settings decide which lines the FIFO gets at the start and the stop")
		}
		if n.Arg(1) == "group" {
			c.notes.add(Differs, n.Line, f.Keyword(), "the FIFO gets lines for each service of the group, with its address instead of the group's name")
		} else if n.services[0].FWMark != 0 && n.protocol != 0 || slices.ContainsFunc(n.members, func(m member) bool { return m.addr != m.destination }) {
			c.notes.add(Differs, n.Line, f.Keyword(), "the lines about these real servers have the port in the table, and for a fwmark the protocol none")
		}
	}
	for i, e := range []edges{servers, services} {
		value := "true"
		if list := e.yaml(); len(list) > 0 {
			value = "{" + strings.Join(list, ", ") + "}"
		}
		settings = append(settings, []string{"servers: ", "services: "}[i]+value)
	}
	return settings
}
