package keepalived

import (
	"path"
	"strconv"
	"strings"
	"time"
)

const defaultRetryAfter = time.Second

// execSetting reads a setting of MISC_CHECK.
func (c checks) execSetting(p *probe, s *statement) bool {
	switch s.keyword() {
	case "misc_path":
		args, rest := s.command()
		if len(rest) > 0 {
			c.notes.add(Ignored, s.line, "misc_path", "keepalived runs the command without arguments, because the line has no quotes around the whole command")
		}
		p.Exec.Args = args
	case "misc_timeout":
		if d, ok := c.seconds(s); ok {
			p.timings.timeout = &d
		}
	case "misc_dynamic":
		c.notes.add(Todo, s.line, "misc_dynamic", "let the script print weight=N%% as its first line, and exit with status 0 instead of N+2; N is a percentage of the weight in the table")
	case "user":
		c.notes.add(Differs, s.line, "user", "all commands of checks run as one user")
	default:
		return false
	}
	return true
}

// completeExec names the command of a MISC_CHECK, which the agents' configuration defines. It returns
// false if there is no command.
func (c checks) completeExec(r *server, s *statement, p *probe) bool {
	args := p.Exec.Args
	if len(args) == 0 {
		c.notes.add(Ignored, s.line, "MISC_CHECK", "keepalived ignores this check, because it has no command")
		return false
	}
	p.Exec.Args = nil
	args, shared := withVariables(args, r)
	text := strings.Join(args, "\x00")
	name := c.commands[text]
	if name == "" {
		base := commandName(args, shared)
		name = base
		for n := 2; c.commandNames[name]; n++ {
			name = base + "-" + strconv.Itoa(n)
		}
		c.commands[text], c.commandNames[name] = name, true
		c.notes.addYAML(Todo, s.line, "MISC_CHECK", commandYAML(name, args), "the table only names the command %s; define the command on each director. Its environment has only PATH, and the real server in IPVS_HA_ADDRESS and IPVS_HA_PORT", name)
	}
	p.Exec.Run, p.name = name, name
	return true
}

// withVariables replaces the address and port of r in args by variables, so that all real servers
// share one command. The variables need a shell.
func withVariables(args []string, r *server) ([]string, bool) {
	shared := false
	words := make([]string, len(args))
	for i, arg := range args {
		words[i] = shellQuote(arg)
		if i > 0 && arg == r.addr.Addr().String() {
			words[i], shared = `"$IPVS_HA_ADDRESS"`, true
		}
	}
	if !shared {
		return args, false
	}
	for i, arg := range args {
		if i > 0 && r.addr.Port() != 0 && arg == strconv.Itoa(int(r.addr.Port())) {
			words[i] = `"$IPVS_HA_PORT"`
		}
	}
	return []string{"/bin/sh", "-c", "exec " + strings.Join(words, " ")}, true
}

func shellQuote(arg string) string {
	if arg != "" && strings.Trim(arg, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789/._-:=,@%+") == "" {
		return arg
	}
	return "'" + strings.ReplaceAll(arg, "'", `'\''`) + "'"
}

// commandName returns a name for a command, from the file name of its program.
func commandName(args []string, shell bool) string {
	program := args[0]
	if shell {
		program, _, _ = strings.Cut(strings.TrimPrefix(args[2], "exec "), " ")
	}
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

// commandYAML returns the part of the agent's configuration that defines a command of exec checks.
func commandYAML(name string, args []string) string {
	return "commands: {" + name + ": " + yamlList(args) + "}"
}
