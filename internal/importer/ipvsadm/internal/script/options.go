package script

import (
	"maps"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/text/lazy"
)

// options are those of set and shopt that the script has changed, by their long names. A change copies the map.
type options map[string]option

type option struct {
	on    bool
	under *doubt
}

// letters are the short options of set that can change the table.
var letters = map[rune]string{'e': "errexit", 'f': "noglob", 'u': "nounset", 'n': "noexec", 't': "onecmd", 'k': "keyword", 'B': "braceexpand"}

// ignored holds the options that are not evaluated although they change what a few scripts mean, with the value that does so.
var ignored = map[string]bool{
	"noexec": true, "onecmd": true, "keyword": true, "localvar_inherit": true, "localvar_unset": true, "extdebug": true,
	"extquote": false, "patsub_replacement": false,
}

// option succeeds if the option is on.
func (s *shell) option(name string) status {
	o := s.options[name]
	if o.under != nil && o.under.closed {
		return status{unknown: o.under.cause}
	}
	return statusOf(o.on)
}

// either returns the status of code with the option on or off, or else why the option is unknown.
func (s *shell) either(name string, code func(on bool) status) status {
	st := s.option(name)
	if st.unknown == nil {
		return code(st.ok())
	}
	if on := code(true); on == code(false) {
		return on
	}
	return st
}

func (s *shell) setOption(name string, on bool) {
	ends := on && (name == "noexec" || name == "onecmd") && s.doubt() == nil
	switch value, found := ignored[name]; {
	case ends && !s.changed && s.subshells == 0:
		s.fail("the option %s ends the script before it adds anything; remove it from a copy of the script", name)
	case ends:
		s.note("the import skips what follows the option %s", name)
		s.jump = exits
	case found && value == on, on && strings.HasPrefix(name, "compat"):
		s.note("the import assumes that this change of the option %s does not affect the table", short(name))
	}
	s.spend(len(s.options) / 4)
	s.options = maps.Clone(s.options)
	s.options[name] = option{on, s.doubt()}
}

// setOptions applies the options at the start of args, and returns their number of words.
func setOptions(s *shell, args words) (i int) {
	for ; i < args.known && args.list[i] != "--" && strings.IndexAny(args.list[i], "-+") == 0; i++ {
		arg := args.list[i]
		for _, letter := range arg {
			if name := letters[letter]; name != "" {
				s.setOption(name, arg[0] == '-')
			} else if (letter == 'o' || letter == 'O') && i+1 < args.known {
				i++
				s.setOption(args.list[i], arg[0] == '-')
			}
		}
	}
	return i
}

func set(s *shell, args words) {
	i := setOptions(s, args)
	switch {
	case i < args.known:
		if args.list[i] == "--" {
			i++
		}
		setArguments(s, args.from(i))
		s.frame.ofScript = false
	case args.unknown != nil:
		setArguments(s, words{unknown: args.unknown})
	}
}

func shopt(s *shell, args words) status {
	flags, names := "", args.list
	for ; len(names) > 0 && strings.HasPrefix(names[0], "-"); names = names[1:] {
		flags += names[0]
	}
	if args.unknown != nil || !strings.ContainsAny(flags, "su") || len(names) == 0 {
		return skip(s, "shopt")
	}
	for _, name := range names {
		s.setOption(name, strings.Contains(flags, "s"))
	}
	return status{}
}

var interpreter = lazy.MustCompile(`^#!.*?([a-z]*sh)\b(.*)`)

// readInterpreter applies the first line of the script.
func (s *shell) readInterpreter() {
	if m := interpreter().FindStringSubmatch(s.text); m != nil {
		s.setOption("expand_aliases", m[1] != "bash")
		list := slices.DeleteFunc(strings.Fields(m[2]), func(word string) bool { return strings.HasPrefix(word, "--") })
		setOptions(s, words{list: list, known: len(list)})
	}
}

// alias notes the names that the shell would replace with another command, and their values.
func alias(s *shell, args words) {
	for _, arg := range args.list {
		if name, value, found := strings.Cut(arg, "="); found && !strings.HasPrefix(value+" ", name+" ") {
			s.aliases[name] = value
		}
	}
}

// variableCommand matches a command whose name comes from an expansion.
var variableCommand = lazy.MustCompile("(^|[;&|({]|sudo )\\s*\"?[$`]")

// hidesCommand reports whether name is an alias that may run ipvsadm without naming it.
func (s *shell) hidesCommand(name string) bool {
	value, found := s.aliases[name]
	if !found || s.option("expand_aliases").failed() {
		return false
	}
	s.spend(4 + len(value)/8)
	return variableCommand().MatchString(value) || slices.ContainsFunc(strings.Fields(value), func(word string) bool {
		_, nested := s.aliases[word]
		return nested || s.functions[word] != nil
	})
}
