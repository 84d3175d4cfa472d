package keepalived

import (
	"fmt"
	"slices"
	"strings"
)

// hooks are the commands for role changes.
type hooks struct {
	active, standby [][]string
	other           []command      // for a fault or a stop, after which a director is standby too
	notify          []notifyScript // those in active and standby that get keepalived's arguments
	lines           []line
}

type command struct {
	at   *statement
	args []string
}

// notifyScript is a command to which keepalived adds four arguments.
type notifyScript struct {
	args   []string
	object []string // type and name, the first two
}

// notifications converts notify_master and the like.
func (c agents) notifications(root *statement) {
	for _, owner := range root.all("vrrp_instance", "vrrp_sync_group") {
		for _, s := range owner.all("notify_master", "notify_backup", "notify_fault", "notify_stop", "notify", "notify_deleted", "notify_master_rx_lower_pri") {
			args, _ := s.command()
			if len(args) == 0 {
				c.notes.add(Ignored, s.line, s.keyword(), "keepalived ignores this line, because it has no command")
				continue
			}
			c.notification(owner, s, args)
		}
	}
	c.noteHooks()
}

// notification adds the command args of s, in an instance or group, to the hooks.
func (c agents) notification(owner, s *statement, args []string) {
	h := &c.router.hooks
	if stopsKeepalived(strings.Join(args, " ")) {
		c.notes.add(Todo, s.line, s.keyword(), "the command stops keepalived, which has no effect on ipvs-ha; to move the VIPs away, run: ipvs-ha drain $(hostname)")
		return
	}
	add := func(to *[][]string, args ...string) {
		if !slices.ContainsFunc(*to, func(o []string) bool { return slices.Equal(o, args) }) {
			*to = append(*to, args)
		}
	}
	switch s.keyword() {
	case "notify_master":
		add(&h.active, args...)
	case "notify_backup":
		add(&h.standby, args...)
	case "notify_fault", "notify_stop":
		h.other = append(h.other, command{s, args})
		return
	case "notify": // keepalived adds four arguments
		kind := "INSTANCE"
		if owner.keyword() == "vrrp_sync_group" {
			kind = "GROUP"
		}
		priority := "100"
		if p := owner.last("priority"); p != nil {
			priority = p.arg(1)
		}
		h.notify = append(h.notify, notifyScript{args, []string{kind, owner.arg(1)}})
		add(&h.active, append(slices.Clone(args), kind, owner.arg(1), "MASTER", priority)...)
		add(&h.standby, append(slices.Clone(args), kind, owner.arg(1), "BACKUP", priority)...)
	default:
		c.notes.add(Lost, s.line, s.keyword(), "there is no such event; ipvs-ha events lists the events that there are")
		return
	}
	h.lines = append(h.lines, s.line)
}

// otherHooks uses the commands for a fault or a stop as the commands for standby. If standby already
// has commands, it adds a note instead.
func (c agents) otherHooks() {
	h := &c.router.hooks
	for _, one := range h.other {
		switch {
		case len(h.standby) == 0:
			h.standby = append(h.standby, one.args)
			h.lines = append(h.lines, one.at.line)
		case !slices.ContainsFunc(h.standby, func(o []string) bool { return slices.Equal(o, one.args) }):
			c.notes.add(Differs, one.at.line, one.at.keyword(), "ipvs-ha has no command for this event; the command for standby runs instead")
		}
	}
}

// noteHooks notes what the hooks need, or drops them if the agent's configuration does not accept them.
func (c agents) noteHooks() {
	c.otherHooks()
	h := &c.router.hooks
	if len(h.active)+len(h.standby) == 0 {
		return
	}
	if _, ok := h.yaml(); !ok {
		for _, l := range h.lines {
			c.notes.add(Todo, l, "notify", "the commands are too long for the agent's configuration; write a script that runs them, and add it to hooks: {active: [/path, active], standby: [/path, standby]}")
		}
		*h = hooks{}
		return
	}
	c.noteChecker(h.lines[0])
}

// yaml returns the hooks for the agent's configuration. ok is false if the configuration cannot hold them.
func (h hooks) yaml() (text string, ok bool) {
	if len(h.notify) == 1 && len(h.active) == 1 && len(h.standby) == 1 {
		command, ok := commandOf(h.notify[0].args)
		return fmt.Sprintf("hooks: {active: %s, standby: %[1]s, keepalived_arguments: %s}", command, yamlList(h.notify[0].object)), ok
	}
	var parts []string
	for _, one := range []struct {
		name     string
		commands [][]string
	}{{"active", h.active}, {"standby", h.standby}} {
		if len(one.commands) == 0 {
			continue
		}
		command, ok := commandOf(joined(one.commands))
		if !ok {
			return "", false
		}
		parts = append(parts, one.name+": "+command)
	}
	return "hooks: {" + strings.Join(parts, ", ") + "}", true
}

// joined returns one command that runs all commands.
func joined(commands [][]string) []string {
	if len(commands) == 1 {
		return commands[0]
	}
	var script []string
	for _, args := range commands {
		var quoted []string
		for _, arg := range args {
			quoted = append(quoted, shellQuote(arg))
		}
		script = append(script, strings.Join(quoted, " "))
	}
	return []string{"/bin/sh", "-c", strings.Join(script, "; ")}
}
