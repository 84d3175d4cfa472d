package script

import (
	"maps"
	"regexp"
	"slices"
	"strings"
)

// options are those of set and shopt that the script has changed, by their long names. A change copies the map.
type options map[string]option

type option struct {
	on    bool
	under *doubt
}

// letters are the short options of set that can change the table.
var letters = map[rune]string{'e': "errexit", 'f': "noglob", 'u': "nounset", 'n': "noexec", 't': "onecmd", 'k': "keyword", 'B': "braceexpand"}

// refused holds the options that change what a script means and are not evaluated, with the value that does so.
var refused = map[string]bool{
	"noexec": true, "onecmd": true, "keyword": true, "localvar_inherit": true, "localvar_unset": true, "extdebug": true,
	"braceexpand": false, "extquote": false, "patsub_replacement": false,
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
	if value, found := refused[name]; found && value == on || on && strings.HasPrefix(name, "compat") {
		s.fail("the import does not evaluate this change of the option %s; edit a copy of the script, or %s", short(name), importSaved)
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
	if args.unknown != nil {
		s.failUnknown("which options this changes", args.unknown)
	}
	flags, names := "", args.list
	for ; len(names) > 0 && strings.HasPrefix(names[0], "-"); names = names[1:] {
		flags += names[0]
	}
	if !strings.ContainsAny(flags, "su") || len(names) == 0 {
		return skip(s, "shopt")
	}
	for _, name := range names {
		s.setOption(name, strings.Contains(flags, "s"))
	}
	return status{}
}

var interpreter = regexp.MustCompile(`^#!.*?([a-z]*sh)\b(.*)`)

// readInterpreter applies the first line of the script.
func (s *shell) readInterpreter() {
	if m := interpreter.FindStringSubmatch(s.text); m != nil {
		s.setOption("expand_aliases", m[1] != "bash")
		list := slices.DeleteFunc(strings.Fields(m[2]), func(word string) bool { return strings.HasPrefix(word, "--") })
		setOptions(s, words{list: list, known: len(list)})
	}
}

// alias notes the names that the shell would replace with another command.
func alias(s *shell, args words) {
	for _, arg := range args.list {
		if name, value, found := strings.Cut(arg, "="); found && !strings.HasPrefix(value+" ", name+" ") {
			s.aliases[name] = true
		}
	}
}
