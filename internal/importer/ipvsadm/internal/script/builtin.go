package script

import (
	"bytes"
	"path"
	"slices"
	"strconv"
	"strings"

	"mvdan.cc/sh/v3/expand"
	"mvdan.cc/sh/v3/syntax"

	"github.com/ipvs-ha/ipvs-ha/internal/text/lazy"
)

// builtin evaluates the commands that steer the shell or produce text. It returns false for all others.
func builtin(s *shell, name string, args words) (st status, ok bool) {
	switch name {
	case ":", "true":
	case "false":
		st.code = 1
	case "[", "test":
		st = testCommand(s, name, args)
	case "exit", "return":
		st = leave(s, name, args)
	case "break", "continue":
		leaveLoop(s, name, args)
	case "set":
		set(s, args)
	case "shopt":
		st = shopt(s, args)
	case "shift":
		st = shift(s, args)
	case "unset":
		unset(s, args)
	case ".", "source":
		st = sourceFile(s, args)
	case "echo":
		echo(s, args)
	case "printf":
		printf(s, args)
	case "seq":
		return st, seq(s, args)
	case "cat":
		if args.unknown != nil || len(args.list) > 0 && args.list[0] != "-" || len(args.list) > 1 {
			return st, false
		}
		s.write(s.readAll())
	case "read":
		st = read(s, args)
	case "getopts", "mapfile", "readarray":
		st = skip(s, name)
		forget(s, args.list, st.unknown)
	default:
		return st, false
	}
	return st, true
}

// forget makes the variables among names unknown.
func forget(s *shell, names []string, why *cause) {
	for _, name := range names {
		if name, _, _ = strings.Cut(name, "["); syntax.ValidName(name) {
			s.set(name, "", why)
		}
	}
}

// leave evaluates exit and return. In doubt, a guard is not taken: an exit that reports a failure, or an
// exit or a return from the start function before any change.
func leave(s *shell, name string, args words) status {
	st := s.last
	if args.unknown != nil {
		st = status{unknown: args.unknown}
	} else if len(args.list) > 0 {
		code, _ := strconv.Atoi(args.list[0])
		st = status{code: code & 255}
	}
	whole := s.subshells == 0 && (name == "exit" || s.frame.name == "" || strings.Contains(s.frame.name, "start"))
	switch d := s.doubt(); {
	case whole && d != nil && d.after == noJump && (!s.changed && s.loops == 0 || name == "exit" && st.failed()):
		s.note("the import assumes that the script does not end here")
		return st
	case whole && d == nil && name == "exit" && st.failed():
		s.note("the script ends here with status %d", st.code)
	}
	if s.jump = exits; name == "return" {
		s.jump = returns
	}
	return st
}

// count returns the optional number of break, continue and shift.
func count(s *shell, args words) int {
	if args.unknown != nil {
		s.failUnknown("how the script continues", args.unknown)
	}
	if len(args.list) == 0 {
		return 1
	}
	n, err := strconv.Atoi(args.list[0])
	if err != nil || n < 0 {
		s.fail("%q is not a count", short(args.list[0]))
	}
	return n
}

func leaveLoop(s *shell, name string, args words) {
	if s.levels = min(count(s, args), s.loops); s.levels == 0 {
		return
	}
	if s.jump = breaks; name == "continue" {
		s.jump = continues
	}
}

func setArguments(s *shell, args words) {
	if d := s.doubt(); d != nil {
		args = words{unknown: d.cause}
	}
	s.frame.args = args
}

func shift(s *shell, args words) status {
	n, have := count(s, args), s.arguments()
	if n > have.known && have.unknown == nil {
		return statusOf(false)
	}
	setArguments(s, have.from(n))
	return status{}
}

func unset(s *shell, args words) {
	if args.unknown != nil {
		s.failUnknown("which variables this removes", args.unknown)
	}
	for _, name := range args.list {
		switch {
		case args.list[0] == "-f" && s.doubt() == nil:
			delete(s.functions, name)
		case syntax.ValidName(name):
			v := s.vars.edit(name, s.doubt())
			v.Variable, v.unknown, v.integer = expand.Variable{}, nil, false
		default:
			forget(s, []string{name}, &cause{s.at, "unset of an element, which the import does not evaluate"})
		}
	}
}

// libraries are the files of distributions that start scripts source. They do not set a script's own variables.
var libraries = []string{
	"/etc/init.d/functions", "/etc/rc.d/init.d/functions", "/lib/lsb/init-functions", "/lib/init/vars.sh", "/etc/rc.status",
	"/etc/sysconfig/network", "/etc/profile",
}

func sourceFile(s *shell, args words) status {
	file := "a sourced file"
	if args.known > 0 {
		file = short(args.list[0])
	}
	s.note("not read: %s; any ipvsadm commands in it are missing", file)
	if slices.Contains(libraries, path.Clean(file)) {
		return status{}
	}
	s.vars.sourced = &cause{s.at, file + ", which the import does not read"}
	return status{unknown: s.vars.sourced}
}

func echo(s *shell, args words) {
	list, end, escapes := args.list, "\n", false
	for ; len(list) > 0 && len(list[0]) > 1 && list[0][0] == '-' && strings.Trim(list[0][1:], "neE") == ""; list = list[1:] {
		if strings.Contains(list[0], "n") {
			end = ""
		}
		escapes = escapes || strings.Contains(list[0], "e")
	}
	text := strings.Join(list, " ")
	if escapes || s.option("xpg_echo").ok() && !slices.Contains(args.list, "-E") {
		text, _, _ = expand.Format(nil, "%b", []string{text})
	} else if strings.Contains(text, `\`) {
		args.unknown = first(args.unknown, &cause{s.at, `the shell, because only some translate \ in echo without -e`})
	}
	s.write(text+end, args.unknown)
}

// wide matches a format that can produce much text from little.
var wide = lazy.MustCompile(`%[-+ #.0-9]*([0-9]{3}|\*)`)

func printf(s *shell, args words) {
	target := ""
	if args.known > 1 && args.list[0] == "-v" {
		target, args = args.list[1], args.from(2)
	}
	if args.known > 0 && args.list[0] == "--" {
		args = args.from(1)
	}
	var b strings.Builder
	unknown := args.unknown
	for rest := args.from(1).list; unknown == nil && args.known > 0; {
		format := args.list[0]
		s.spend(2 + len(format)/4)
		text, used, err := "", 0, error(nil)
		if !wide().MatchString(format) {
			text, used, err = expand.Format(nil, format, rest)
		}
		if err != nil || text == "" && used == 0 && format != "" {
			unknown = &cause{s.at, "a format that the import does not evaluate"}
		}
		s.spend(len(text) / stepBytes)
		b.WriteString(text)
		if rest = rest[used:]; used == 0 || len(rest) == 0 {
			break
		}
	}
	switch {
	case target == "":
		s.write(b.String(), unknown)
	case syntax.ValidName(target):
		s.set(target, b.String(), unknown)
	default:
		forget(s, []string{target}, &cause{s.at, "printf to an element, which the import does not evaluate"})
	}
}

// seq evaluates seq with integers and without options.
func seq(s *shell, args words) bool {
	if args.unknown != nil {
		s.write("", args.unknown)
		return true
	}
	var n []int64
	for _, arg := range args.list {
		i, err := strconv.ParseInt(arg, 10, 32)
		if err != nil {
			return false
		}
		n = append(n, i)
	}
	switch len(n) {
	case 1:
		n = []int64{1, 1, n[0]}
	case 2:
		n = []int64{n[0], 1, n[1]}
	}
	if len(n) != 3 || n[1] == 0 {
		return false
	}
	for i := n[0]; n[1] > 0 && i <= n[2] || n[1] < 0 && i >= n[2]; i += n[1] {
		s.spend(1)
		s.write(strconv.FormatInt(i, 10)+"\n", nil)
	}
	return true
}

func read(s *shell, args words) status {
	if args.unknown != nil {
		s.failUnknown("which variables this sets", args.unknown)
	}
	names := args.list
	raw := len(names) > 0 && names[0] == "-r"
	if raw {
		names = names[1:]
	}
	if len(names) == 0 {
		names = []string{"REPLY"}
	}
	s.in.use(s)
	line, rest, complete := bytes.Cut(s.in.text, []byte("\n"))
	if slices.ContainsFunc(names, func(n string) bool { return !syntax.ValidName(n) }) || !raw && bytes.HasSuffix(line, []byte(`\`)) {
		s.in.unknown = first(s.in.unknown, &cause{s.at, "a form of read that the import does not evaluate"})
	}
	if s.in.unknown != nil {
		forget(s, names, s.in.unknown)
		return status{unknown: s.in.unknown}
	}
	s.in.text = rest
	s.spend(len(line) / 4)
	var values []string
	unknown := s.expand(&syntax.Word{}, func(c *expand.Config) error {
		values = expand.ReadFields(c, string(line), len(names), raw)
		return nil
	})
	values = append(values, make([]string, len(names))...)
	for i, name := range names {
		s.set(name, values[i], unknown)
	}
	return statusOf(complete)
}
