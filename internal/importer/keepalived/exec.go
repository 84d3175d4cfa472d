package keepalived

import (
	"fmt"
	"net/netip"
	"path"
	"strconv"
	"strings"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/text/limits"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// miscCheck reads MISC_CHECK. It returns nothing if keepalived ignores the check.
func (c *converter) miscCheck(check *statement, p probe) []probe {
	p.retries = 0
	c.connections(&p, check)
	for _, s := range check.All("misc_path") {
		var rest []string
		if p.command, rest = s.Command(); len(rest) > 0 {
			c.notes.add(Ignored, s.Line, "misc_path", "keepalived does not pass %q to the command, because it is not inside the quotes around the command", strings.Join(rest, " "))
		}
		p.at = s.Line
	}
	if len(p.command) == 0 || needsShell(p.command) {
		c.notes.add(Ignored, check.Line, "MISC_CHECK", "keepalived ignores this check, because misc_path names no program; it uses no shell")
		check.MarkAll()
		return nil
	}
	c.noteCommand(p.at, "misc_path", p.command)
	c.noteTakenJobs(p.at, "misc_path", p.command, byFailing+", which takes only the server out")
	for _, s := range check.All("misc_timeout") {
		if n, ok := c.number(s, 0, 4294, false); ok && n > 0 {
			p.timings.timeout = new(time.Duration(n) * time.Second)
		}
	}
	for _, s := range check.All("misc_dynamic") {
		p.dynamic = true
		c.notes.add(Differs, s.Line, "misc_dynamic", "the exit status still sets the weight, but status 2 fails the check. A quorum counts the weights in the table, and a server of weight 0 there stays unused")
	}
	for _, s := range check.All("user") {
		c.notes.add(Differs, s.Line, "user", "the command runs as the checker's user, not as %s", s.Rest())
	}
	return []probe{p}
}

// ownCommands is the number of commands with their arguments in the agents' configurations. Further ones
// share a command for each program, and have their arguments in the table, where more people can read them.
const ownCommands = limits.Items * 3 / 4

// exec returns the check that runs the command of p for d, and defines the command. It returns nil if
// there can be none.
func (c *converter) exec(p probe, d ipvs.Destination) *ipvs.ExecCheck {
	l, check := &c.local, &ipvs.ExecCheck{AbsoluteWeight: p.dynamic && !opensFile(p.command)}
	yaml, ok := commandOf(commandFor(p, d))
	if l.commands[yaml] == "" && len(l.commands) >= ownCommands && !p.dynamic && !opensFile(p.command) {
		yaml, ok = commandOf(p.command[:1])
		check.Args = p.command[1:]
	}
	if l.commands[yaml] == "" {
		if !ok || len(l.commands) == limits.Items {
			c.notes.Omit(p.at, "MISC_CHECK", "the check is left out, and its server counts as up, because the command is too long, or because an agent has at most %d commands", limits.Items)
			return nil
		}
		if l.commands == nil {
			l.commands = map[string]string{}
			c.noteChecker(p.at)
		}
		name := l.commandNames.next(commandName(p.command[0]))
		l.commands[yaml] = name
		c.notes.addYAML(Todo, p.at, "MISC_CHECK", "checks: {commands: {"+yamlText(name)+": "+yaml+"}}",
			"the table only names the command %s, so each director must define it. The imported configurations do", name)
	}
	check.Run = l.commands[yaml]
	return check
}

// commandFor returns the command of p for d. Where it can, it takes the server from the environment, so
// that the servers share one command; that needs a shell.
func commandFor(p probe, d ipvs.Destination) []string {
	script, shared := withVariables(p.command, d.Addr)
	switch {
	case opensFile(p.command):
	case p.dynamic: // a status from 2 is the weight plus 2
		return []string{"/bin/sh", "-c", fmt.Sprintf(`(exec %s) >/dev/null 2>&1; s=$?; [ $s -lt 2 ] && exit $s; echo weight=$((s - 2))`, script)}
	case shared:
		return []string{"/bin/sh", "-c", "exec " + script}
	}
	return p.command
}

// withVariables returns args as a line for sh, with variables for the server if args have its address.
func withVariables(args []string, server netip.AddrPort) (script string, shared bool) {
	words := make([]string, len(args))
	for i, arg := range args {
		words[i] = shellQuote(arg)
		if i > 0 && arg == server.Addr().String() {
			words[i], shared = `"$IPVS_HA_ADDRESS"`, true
		}
	}
	for i, arg := range args {
		if shared && i > 0 && server.Port() != 0 && arg == strconv.Itoa(int(server.Port())) {
			words[i] = `"$IPVS_HA_PORT"`
		}
	}
	return strings.Join(words, " "), shared
}

func shellQuote(arg string) string {
	if arg != "" && strings.Trim(arg, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789/._-:=,@%+") == "" {
		return arg
	}
	return "'" + strings.ReplaceAll(arg, "'", `'\''`) + "'"
}

// commandName returns a name for a command, from the file name of its program.
func commandName(program string) string {
	name := strings.ToLower(path.Base(program))
	name = strings.TrimSuffix(name, path.Ext(name))
	name = strings.Trim(strings.Map(func(r rune) rune {
		if strings.ContainsRune("abcdefghijklmnopqrstuvwxyz0123456789._-", r) {
			return r
		}
		return '-'
	}, name), "-.")
	if name == "" || len(name) > 40 {
		return "command"
	}
	return name
}
