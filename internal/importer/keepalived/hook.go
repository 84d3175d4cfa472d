package keepalived

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/configs"
)

// hooks are the parts of "hooks" in the agent's configuration. Commands and entries are in YAML.
type hooks struct {
	roles                    map[string]map[string][]string // the commands by group, "" for the default one, and by the name in roleHooks
	servers, services, fifos []string

	virtuals []*notifier // in the order of the file
}

// roleHooks are the hooks for role changes, with keepalived's keyword and name for each state.
var roleHooks = []struct{ name, keyword, state string }{
	{"active", "notify_master", "MASTER"}, {"standby", "notify_backup", "BACKUP"}, {"fault", "notify_fault", "FAULT"}, {"stop", "notify_stop", "STOP"},
}

// A speaker is an instance or a sync group, whose states keepalived reports.
type speaker struct {
	*statement
	kind     string // INSTANCE or GROUP
	priority int64  // 0 for a sync group
	group    string // of the table; empty: the default group
}

// convertHooks converts all notify scripts and FIFOs. It needs the instances and the services.
func (c *converter) convertHooks(root *statement) {
	speakers := c.speakers(root)
	c.hooks.roles = map[string]map[string][]string{}
	for _, one := range speakers {
		c.roleScripts(one)
	}
	globals := &statement{}
	for _, g := range root.All("global_defs") {
		globals.Body = append(globals.Body, g.Body...)
	}
	c.anycast()
	c.healthScripts(globals)
	c.fifos(globals, speakers)
}

// speakers returns the instances and then the groups, which is the order in which keepalived reports a change.
func (c *converter) speakers(root *statement) (list []speaker) {
	names := map[string]*instance{}
	for _, i := range c.router.instances {
		list, names[i.Arg(1)] = append(list, speaker{i.statement, "INSTANCE", i.priority, i.unit.group}), i
	}
	for _, g := range root.All("vrrp_sync_group") {
		var member *instance
		for _, group := range g.All("group") {
			for _, entry := range group.Body {
				for _, name := range entry.Fields() {
					member = cmp.Or(member, names[name])
				}
			}
		}
		if member != nil {
			list = append(list, speaker{g, "GROUP", 0, cmp.Or(c.router.syncGroups[g].group, member.unit.group)})
			continue
		}
		for _, s := range g.All("notify_master", "notify_backup", "notify_fault", "notify_stop", "notify") {
			s.MarkAll()
			c.notes.add(Ignored, s.Line, s.Keyword(), "keepalived never runs this command, because the group has no instance")
		}
	}
	return list
}

// roleScripts adds the scripts of an instance or group to the hooks. keepalived starts that for the state first.
func (c *converter) roleScripts(owner speaker) {
	add := func(hook string, s *statement, args []string) {
		group := owner.group
		if hook == "stop" { // the agent stops, not a group
			group = ""
		}
		if len(c.hooks.roles[group][hook]) == configs.MaxHookCommands {
			c.notes.add(Lost, s.Line, s.Keyword(), "a hook has at most %d commands; write a script that runs the others", configs.MaxHookCommands)
		} else if command := c.hookCommand(s, args); command != "" {
			if c.hooks.roles[group] == nil {
				c.hooks.roles[group] = map[string][]string{}
			}
			c.hooks.roles[group][hook] = append(c.hooks.roles[group][hook], command)
		}
	}
	for _, hook := range roleHooks {
		if s, args := c.notifyScript(owner.statement, hook.keyword); s != nil {
			add(hook.name, s, args)
			c.noteEffects(s, args)
		}
	}
	if s, args := c.notifyScript(owner.statement, "notify"); s != nil {
		for _, hook := range roleHooks {
			add(hook.name, s, slices.Concat(args, []string{owner.kind, owner.Arg(1), hook.state, strconv.FormatInt(owner.priority, 10)}))
		}
		c.noteEffects(s, args)
		if owner.kind == "INSTANCE" {
			c.notes.add(Differs, s.Line, "notify", "the last argument is always the priority in this file, on each host, and whatever the weights of tracked checks are. A script that needs their results can ask ipvs-ha status -o json")
		}
	}
	for _, s := range owner.All("notify_deleted", "notify_master_rx_lower_pri") {
		s.MarkAll()
		c.notes.add(Lost, s.Line, s.Keyword(), "there is no such event; ipvs-ha events lists the events that there are")
	}
}

// firstOf returns the statement of owner with that keyword that keepalived uses, or nil.
func (c *converter) firstOf(owner *statement, keyword string) (first *statement) {
	for _, s := range owner.All(keyword) {
		switch {
		case first != nil:
			s.MarkAll()
			c.notes.add(Ignored, s.Line, keyword, "keepalived ignores this line, because the first one counts")
		case s.Count() == 0:
			c.notes.add(Ignored, s.Line, keyword, "keepalived ignores this line, because it has no argument")
		default:
			first = s
		}
	}
	return first
}

// notifyScript returns the statement of owner with that keyword, and its command. It returns nil if no command is to run.
func (c *converter) notifyScript(owner *statement, keyword string) (*statement, []string) {
	s := c.firstOf(owner, keyword)
	if s == nil {
		return nil, nil
	}
	args, user := s.Command()
	switch {
	case len(args) == 0:
		c.notes.add(Ignored, s.Line, keyword, "keepalived ignores this line, because it has no command")
	case needsShell(args):
		c.notes.add(Ignored, s.Line, keyword, "keepalived uses no shell, finds no program %s, and never runs this command", args[0])
	case plainlyStopsKeepalived(strings.Join(args, " ")):
		c.notes.add(Todo, s.Line, keyword, "the command stops keepalived to give up the VIPs. That has no effect on ipvs-ha, so it is left out, with all else that it does. To give them up when a program on this host fails, track it; see docs/reference/tracking.md")
	default:
		if len(user) > 0 {
			c.notes.add(Differs, s.Line, keyword, "keepalived takes %q for the user and group of the command, not for arguments, and ignores the line if they do not exist. Here all commands run as the checker's user", strings.Join(user, " "))
		}
		return s, args
	}
	return nil, nil
}

// plainlyStopsKeepalived reports whether a command is to be left out. It knows only the usual wordings, because a command
// such as "systemctl stop haproxy keepalived" has more to do. The others stay, with a note.
func plainlyStopsKeepalived(command string) bool {
	usual := containsAny(command, "stop keepalived", "keepalived stop", "restart keepalived", "keepalived restart",
		"killall keepalived", "pkill keepalived", "killall -9 keepalived", "pkill -9 keepalived")
	return usual && effectsIn(command).stopsKeepalived != ""
}

// hookCommand returns the command of s in YAML, and notes what it needs. It returns "" if it is too long.
func (c *converter) hookCommand(s *statement, args []string) string {
	command, ok := commandOf(args)
	if !ok {
		c.notes.add(Lost, s.Line, s.Keyword(), "the command is too long for the agent's configuration; put it into a script, and add that to hooks")
		return ""
	}
	c.noteChecker(s.Line)
	c.noteCommand(s.Line, s.Keyword(), args)
	if e := c.noteTakenJobs(s.Line, s.Keyword(), args, byTracking); e.unread {
		c.notes.add(Todo, s.Line, "notify", "the import could not read all of the script. If it stops keepalived, runs ipvsadm or moves a VIP, remove that when you switch; to give up the VIPs when a program fails, track it")
	}
	if !strings.HasSuffix(s.Keyword(), "fifo_script") {
		c.notes.add(Differs, s.Line, "notify", "keepalived starts its scripts without waiting for any. Here they run one after another, and a state that has ended before its turn is skipped. At a start, BACKUP may come before FAULT. Each script must therefore cope with any state before its own. A script is killed after 30 s (hooks.timeout), and jobs that it starts with & end with it; see docs/reference/hooks.md")
	}
	return command
}

// yaml returns the hooks for the agent's configuration, or "".
func (h hooks) yaml() string {
	var b strings.Builder
	entries := func(indent, name string, list []string) {
		if item := "\n" + indent + "  - "; len(list) > 0 {
			b.WriteString(indent + name + ":" + item + strings.Join(list, item) + "\n")
		}
	}
	roles := func(indent, group string) {
		for _, hook := range roleHooks {
			if commands := h.roles[group][hook.name]; len(commands) == 1 {
				b.WriteString(indent + hook.name + ": " + commands[0] + "\n")
			} else {
				entries(indent, hook.name, commands)
			}
		}
	}
	roles("  ", "")
	heading := "  groups:\n"
	for _, group := range slices.Sorted(maps.Keys(h.roles)) {
		if group != "" {
			b.WriteString(heading + "    " + yamlText(group) + ":\n")
			roles("      ", group)
			heading = ""
		}
	}
	if b.Len() > 0 {
		b.WriteString("  standby_first: false\n")
	}
	entries("  ", "servers", h.servers)
	entries("  ", "services", h.services)
	entries("  ", "fifos", h.fifos)
	if b.Len() == 0 {
		return ""
	}
	return "hooks:\n" + b.String()
}
