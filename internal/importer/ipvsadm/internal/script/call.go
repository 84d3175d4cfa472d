package script

import (
	"path"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"

	"github.com/ipvs-ha/ipvs-ha/internal/text/lazy"
	"github.com/ipvs-ha/ipvs-ha/internal/text/source"
)

// call evaluates a simple command.
func call(s *shell, cmd *syntax.CallExpr) status {
	args := s.fields(cmd.Args...)
	if len(args.list) == 0 && args.unknown == nil {
		before := s.vars.forks
		for _, a := range cmd.Assigns {
			assign(s, a, func() {})
		}
		if s.vars.forks != before { // a command substitution
			return s.last
		}
		return status{}
	}
	for _, a := range cmd.Assigns { // for this command only
		name := a.Name.Value
		defer s.vars.put(name, s.vars.byName[name])
		assign(s, a, func() { s.vars.put(name, nil) })
	}
	if len(cmd.Args) > 0 && s.hidesCommand(cmd.Args[0].Lit()) {
		s.fail("the import does not evaluate aliases; make %s a function, or %s", short(cmd.Args[0].Lit()), importSaved)
	}
	if args.known > 0 && s.functions[args.list[0]] != nil {
		return s.callFunction(args.list[0], args.from(1))
	}
	return program(s, args)
}

func isIpvsadm(name string) bool {
	name = path.Base(name)
	return name == "ipvsadm" || name == "ipvsadm-restore"
}

// wrappers run the command in their arguments. The value lists their options that have an argument.
var wrappers = map[string]string{
	"sudo": "-u -g -p -C --user --group", "doas": "-u", "env": "-u", "nice": "-n", "nohup": "", "command": "", "builtin": "", "exec": "-a",
	"timeout": "-s -k",
}

// unwrap returns the command that a wrapper runs.
func unwrap(name string, args words) words {
	n := 0
	for n < args.known && (strings.HasPrefix(args.list[n], "-") || strings.Contains(args.list[n], "=")) {
		if slices.Contains(strings.Fields(wrappers[name]), args.list[n]) {
			n++
		}
		n++
	}
	if name == "timeout" {
		n++
	}
	return args.from(n)
}

// program evaluates a command that is not a function.
func program(s *shell, all words) status {
	if all.known == 0 {
		if all.unknown != nil {
			s.failUnknown("which program this is", all.unknown)
		}
		return status{}
	}
	name, args := path.Base(all.list[0]), all.from(1)
	_, wraps := wrappers[name]
	switch {
	case strings.HasPrefix(all.list[0], "-"): // a line of a rules file
		return ipvsadm(s, all)
	case name == "ipvsadm":
		return ipvsadm(s, args)
	case name == "ipvsadm-restore":
		return restore(s)
	case name == "which", name == "type", name == "hash", name == "command" && args.known > 0 && args.list[0] == "-v":
		return which(s, name, args)
	case s.waitsForever(name, args):
		s.hang()
		return status{}
	case wraps:
		inner := unwrap(name, args)
		if name == "timeout" && inner.known > 0 && s.waitsForever(path.Base(inner.list[0]), inner.from(1)) {
			return skip(s, name)
		}
		if s.depth++; s.depth > MaxDepth {
			s.fail("commands are nested deeper than the limit of %d", MaxDepth)
		}
		st := program(s, inner)
		s.depth--
		if name == "exec" && inner.known > 0 {
			s.jump = exits
		}
		return st
	}
	if st, ok := builtin(s, name, args); ok {
		return st
	}
	return other(s, name, args)
}

var (
	// query matches the first argument of an ipvsadm command that changes nothing.
	query = lazy.MustCompile(`^(-n?[LlSZhv]|--(list|save|zero|help|version)$)`)
	// removal matches the first argument of an ipvsadm command that does nothing to an empty table.
	removal = lazy.MustCompile(`^(-[CDd]|--(clear|delete-|stop-daemon))`)
	// startAsValue matches an argument that was made from the assumed argument of the script.
	startAsValue = lazy.MustCompile(`(^|[:.=\[])start($|[:\]])`)
	// cleanUp matches a command that removes what a script has set up.
	cleanUp = lazy.MustCompile(`ipvsadm +(-[CDd]|--clear|--delete-)`)
	// hidden matches a command that seems to run ipvsadm in a way that is not evaluated.
	hidden = lazy.MustCompile(`ipvsadm-restore|ipvsadm["']? +-(-?[ACDERade]|-(clear|restore|set|start))|(^| )-[Aa] -[tu] [0-9\[]|^(xargs|parallel|alias) .*ipvsadm`)
)

func ipvsadm(s *shell, args words) status {
	verb := "-L"
	if args.known > 0 {
		verb = args.list[0]
	} else if args.unknown != nil {
		s.failUnknown("what this ipvsadm command does", args.unknown)
	}
	s.spend(4)
	switch {
	case verb == "-R" || verb == "--restore":
		return restore(s)
	case query().MatchString(verb):
		st := skip(s, "ipvsadm "+verb)
		if args.unknown != nil || !slices.ContainsFunc(args.list, func(a string) bool { return a == "-t" || a == "-u" || a == "-f" }) || strings.Contains(verb, "Z") {
			return st
		}
	case !s.changed && removal().MatchString(verb) && (s.doubt() != nil || args.unknown != nil):
		return skip(s, "ipvsadm "+verb)
	case s.doubt() != nil:
		s.failUnknown("whether this ipvsadm command runs", s.doubt().cause)
	case args.unknown != nil:
		s.failUnknown("what this ipvsadm command does", args.unknown)
	default:
		s.changes++
		s.changed = s.changed || !removal().MatchString(verb)
	}
	if s.started && slices.ContainsFunc(args.list, func(a string) bool { return strings.Contains(a, "start") && startAsValue().MatchString(a) }) {
		s.failUnknown("what this ipvsadm command does", &cause{what: "the argument of the script"})
	}
	return result(s.table.Command(s.line(s.at), args.list))
}

func result(ok bool, err error) status {
	if err != nil {
		panic(abort{err})
	}
	return statusOf(ok)
}

func restore(s *shell) status {
	if d := s.doubt(); d != nil {
		s.failUnknown("whether this ipvsadm command runs", d.cause)
	}
	rules, unknown := s.readAll()
	if unknown != nil {
		s.failUnknown("which rules ipvsadm reads here", unknown)
	}
	s.spend(4*strings.Count(rules, "\n") + len(rules)/stepBytes)
	s.changed, s.changes = true, s.changes+1
	return result(s.table.Restore(rules, func(n int) int {
		if s.in.line == 0 {
			return s.line(s.at)
		}
		return s.in.line + n - 1
	}))
}

// which evaluates a search for a program. Only ipvsadm is known to exist.
func which(s *shell, name string, args words) status {
	if args.unknown != nil || len(args.list) == 0 || name == "type" && len(args.list) == 1 && s.out != nil {
		return skip(s, name)
	}
	wanted := args.list[len(args.list)-1]
	s.write(wanted+"\n", nil)
	if isIpvsadm(wanted) {
		return status{}
	}
	return status{unknown: &cause{s.at, "whether " + short(wanted) + " is installed"}}
}

// other evaluates a program that the import does not know.
func other(s *shell, name string, args words) status {
	line := strings.Join(strings.Fields(name+" "+strings.Join(args.list, " ")), " ")
	if slices.Contains([]string{"sh", "bash", "dash", "ssh", "su", "at"}, name) {
		line += " " + string(s.in.text)
	}
	s.spend(4 + len(line)/8)
	switch name {
	case "alias":
		alias(s, args)
	case "kill", "pkill", "killall": // wait may now return
		s.hungJobs = 0
	case "trap": // the table is that of the running script
		line = cleanUp().ReplaceAllString(line, "")
	}
	if name == "eval" || name != "logger" && !strings.HasPrefix(name, "log_") && hidden().MatchString(line) {
		s.fail("%+q may change the table, but the import does not evaluate it; call ipvsadm directly, or %s", short(name), importSaved)
	}
	if !setsUp(name, args.list) {
		return skip(s, name)
	}
	s.note("not imported: %s", short(name))
	if name == "sysctl" {
		s.write("", &cause{s.at, "the output of sysctl"})
	}
	return status{}
}

// skip notes a command whose output and status are unknown.
func skip(s *shell, name string) status {
	name = short(name)
	if char := source.Hidden(name); char != "" {
		s.note("not imported: %s; this name has %s", name, char)
	} else {
		s.note("not imported: %s", name)
	}
	s.write("", &cause{s.at, "the output of " + name})
	return status{unknown: &cause{s.at, "the result of " + name}}
}

// setsUp reports whether a command prepares the host, and so succeeds whenever the script works.
func setsUp(name string, args []string) bool {
	switch name {
	case "modprobe", "sleep", "touch", "mkdir", "logger", "cd":
		return true
	case "sysctl":
		return slices.Contains(args, "-p") || strings.Contains(strings.Join(args, ""), "=")
	case "ifconfig":
		return len(args) > 1 && !strings.HasPrefix(args[0], "-")
	case "ip", "route":
		return slices.Contains(args, "add") || slices.Contains(args, "replace") || slices.Contains(args, "set")
	}
	return false
}
