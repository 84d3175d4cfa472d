package script

import (
	"maps"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/expand"
	"mvdan.cc/sh/v3/syntax"
)

type variable struct {
	expand.Variable
	unknown *cause
	integer bool   // declare -i
	under   *doubt // of the last assignment
	sourced *cause // variables.sourced at the last assignment
	fork    int    // the subshell that may change the variable in place
	size    int    // at least the bytes of all elements
	longest int    // at least the bytes of the longest element
}

// variables are the shell's variables. A subshell records what it replaces, so that it need not copy all.
type variables struct {
	report   *report
	byName   map[string]*variable
	replaced map[string]*variable // nil outside subshells
	forks    int
	current  int
	sourced  *cause // the last sourced file, which may have changed any variable
}

func newVariables(r *report) variables {
	ifs := &variable{Variable: expand.Variable{Set: true, Kind: expand.String, Str: " \t\n"}}
	return variables{report: r, byName: map[string]*variable{"IFS": ifs}}
}

// put replaces a variable. A nil v is one that the script has not set.
func (vs *variables) put(name string, v *variable) {
	if _, saved := vs.replaced[name]; !saved && vs.replaced != nil {
		vs.replaced[name] = vs.byName[name]
	}
	vs.byName[name] = v
}

func (vs *variables) fork() (undo func()) {
	replaced, current, sourced := vs.replaced, vs.current, vs.sourced
	vs.forks++
	vs.replaced, vs.current = map[string]*variable{}, vs.forks
	return func() {
		maps.Copy(vs.byName, vs.replaced)
		vs.replaced, vs.current, vs.sourced = replaced, current, sourced
	}
}

// whyUnknown returns why a variable that the script has set is unknown, or nil.
func (vs *variables) whyUnknown(name string, v *variable) *cause {
	switch {
	case v.unknown != nil:
		return v.unknown
	case v.under != nil && v.under.closed:
		return v.under.cause
	case v.sourced != vs.sourced && !v.ReadOnly && name != "IFS" && !isIpvsadm(v.Str):
		return vs.sourced
	}
	return nil
}

// known counts the known variables.
func (vs *variables) known() (n int) {
	vs.report.spend(1 + len(vs.byName)/4)
	for name, v := range vs.byName {
		if v != nil && vs.whyUnknown(name, v) == nil {
			n++
		}
	}
	return n
}

// edit returns a variable for a change in place, under the doubt d.
func (vs *variables) edit(name string, d *doubt) *variable {
	v := vs.byName[name]
	switch {
	case v == nil:
		v = &variable{unknown: vs.sourced, sourced: vs.sourced}
	case v.ReadOnly:
		vs.report.fail("%s is read-only, so the shell refuses this assignment", short(name))
	case v.fork != vs.current:
		vs.report.spend((len(v.List) + 8*len(v.Map)) / 8)
		clone := *v
		clone.List, clone.Indexes, clone.Map = slices.Clone(v.List), slices.Clone(v.Indexes), maps.Clone(v.Map)
		v = &clone
	}
	v.unknown = vs.whyUnknown(name, v)
	v.under, v.sourced, v.fork = d, vs.sourced, vs.current
	vs.put(name, v)
	return v
}

func (v *variable) grow(value string) {
	v.Set, v.size, v.longest = true, v.size+len(value)+stepBytes/4, max(v.longest, len(value))
}

// toArray makes v an indexed array, whose Indexes are complete.
func (v *variable) toArray() {
	if v.Kind == expand.String && v.Set {
		v.List, v.Str = []string{v.Str}, ""
	}
	v.Kind = expand.Indexed
	for i := len(v.Indexes); i < len(v.List); i++ {
		v.Indexes = append(v.Indexes, i)
	}
}

// end returns the index after the last element.
func (v *variable) end() int {
	if len(v.Indexes) == 0 {
		return 0
	}
	return v.Indexes[len(v.Indexes)-1] + 1
}

func (vs *variables) setElement(v *variable, index int, value string) {
	if index < 0 {
		vs.report.fail("the import does not evaluate an assignment to a negative index")
	}
	v.grow(value)
	at, found := slices.BinarySearch(v.Indexes, index)
	if found {
		v.List[at] = value
		return
	}
	vs.report.spend((len(v.List) - at) / 64)
	v.List, v.Indexes = slices.Insert(v.List, at, value), slices.Insert(v.Indexes, at, index)
}

// set assigns a string, or an unknown value.
func (s *shell) set(name, value string, unknown *cause) {
	v := s.vars.edit(name, s.doubt())
	switch v.Kind {
	case expand.Indexed, expand.Associative:
		v.unknown = first(unknown, v.unknown)
		if v.Kind == expand.Indexed {
			s.vars.setElement(v, 0, value)
		}
	default:
		v.Set, v.Kind, v.Str, v.unknown, v.size, v.longest = true, expand.String, value, unknown, len(value), len(value)
	}
}

// first returns the first cause that is not nil.
func first(a, b *cause) *cause {
	if a != nil {
		return a
	}
	return b
}

// assign evaluates an assignment. prepare runs after a plain value or the elements of a list are expanded.
func assign(s *shell, a *syntax.Assign, prepare func()) {
	name := a.Name.Value
	if a.Array != nil {
		assignList(s, a, prepare)
		return
	}
	var value string
	unknown := s.expand(a.Value, func(c *expand.Config) (err error) {
		value, err = expand.AssignValue(c, a.Value)
		return err
	})
	s.spend(len(value) / stepBytes)
	prepare()
	old := s.vars.byName[name]
	switch {
	case a.Index != nil && a.Append:
		s.set(name, "", &cause{s.at, "+= on an element, which the import does not evaluate"})
	case a.Index != nil:
		assignElement(s, name, a.Index, value, unknown)
	case a.Append && old == nil:
		s.set(name, value, first(unknown, s.vars.sourced))
	case a.Append:
		s.spend(old.longest / stepBytes)
		if old.integer {
			unknown = &cause{s.at, "+= on an integer, which the import does not evaluate"}
		}
		s.set(name, old.String()+value, first(unknown, s.vars.whyUnknown(name, old)))
	default:
		if old != nil && old.integer && strings.Trim(value, "0123456789") != "" {
			unknown = &cause{s.at, "an expression for an integer, which the import evaluates only in $(( ))"}
		}
		s.set(name, value, unknown)
	}
}

func assignElement(s *shell, name string, index syntax.ArithmExpr, value string, unknown *cause) {
	if old := s.vars.byName[name]; old != nil && old.Kind == expand.Associative {
		word, ok := index.(*syntax.Word)
		key, why := "", &cause{s.at, "a key without quotes, which the import does not evaluate"}
		if ok {
			key, why = s.literal(word)
		}
		v := s.vars.edit(name, s.doubt())
		v.grow(key + value)
		v.Map[key], v.unknown = value, first(v.unknown, first(unknown, why))
		return
	}
	i, why := s.arithmetic(index)
	v := s.vars.edit(name, s.doubt())
	v.toArray()
	v.unknown = first(v.unknown, first(unknown, why))
	s.vars.setElement(v, i, value)
}

func assignList(s *shell, a *syntax.Assign, prepare func()) {
	values := make([]words, len(a.Array.Elems))
	for i, e := range a.Array.Elems {
		if e.Index == nil {
			values[i] = s.fields(e.Value)
			continue
		}
		value, unknown := s.literal(e.Value)
		values[i] = words{list: []string{value}, unknown: unknown}
	}
	prepare()
	name := a.Name.Value
	v := s.vars.edit(name, s.doubt())
	if !a.Append {
		v.Set, v.Str, v.List, v.Indexes, v.unknown, v.size, v.longest = false, "", nil, nil, nil, 0, 0
		clear(v.Map)
	}
	if v.Kind != expand.Associative {
		v.toArray()
	}
	v.Set = true
	for i, e := range a.Array.Elems {
		switch {
		case e.Index != nil:
			assignElement(s, name, e.Index, values[i].list[0], values[i].unknown)
		case v.Kind == expand.Associative:
			v.unknown = &cause{s.at, "an element without a key"}
		default:
			v.unknown = first(v.unknown, values[i].unknown)
			for _, value := range values[i].list {
				s.vars.setElement(v, v.end(), value)
			}
		}
	}
}

// declare evaluates declare, local, export and readonly.
func declare(s *shell, cmd *syntax.DeclClause) {
	variant, flags := cmd.Variant.Value, ""
	for _, a := range cmd.Args {
		s.spend(1)
		if a.Name == nil {
			flag, _ := s.literal(a.Value)
			if flags += flag; !strings.HasPrefix(flag, "-") || strings.Trim(flag, "-aAgirxfp") != "" || len(flags) > 32 {
				s.fail("the import does not evaluate this form of %s; %s", variant, importSaved)
			}
			if flag == "-" && s.frame.options == nil {
				s.frame.options = s.options
			}
			continue
		}
		if strings.ContainsAny(flags, "fp") {
			continue
		}
		name := a.Name.Value
		prepare := func() {
			_, hidden := s.frame.locals[name]
			if s.frame.name != "" && !hidden && variant != "export" && variant != "readonly" && !strings.Contains(flags, "g") {
				s.frame.locals[name] = s.vars.byName[name]
				s.vars.put(name, &variable{under: s.doubt(), sourced: s.vars.sourced, fork: s.vars.current})
			}
			if strings.ContainsAny(flags, "aAi") {
				v := s.vars.edit(name, s.doubt())
				switch {
				case strings.Contains(flags, "A") && v.Kind != expand.Associative:
					v.Kind, v.Map = expand.Associative, map[string]string{}
				case strings.Contains(flags, "a"):
					v.toArray()
				}
				v.integer = strings.Contains(flags, "i")
			}
		}
		if a.Naked {
			prepare()
		} else {
			assign(s, a, prepare)
		}
		if v := s.vars.byName[name]; v != nil && !v.ReadOnly && s.doubt() == nil && (variant == "readonly" || strings.Contains(flags, "r")) {
			s.vars.edit(name, nil).ReadOnly = true
		}
	}
}
