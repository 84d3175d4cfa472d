package syntax

import (
	"strconv"
	"strings"
)

// repetition repeats a text with different parameter values: ~SEQ(NAME, FROM, STEP, TO) text, or
// ~LST({NAMES}, {VALUES}, ...) text.
type repetition struct {
	names  []string
	text   string
	values [][]string // of ~LST

	next, by, last int64 // of ~SEQ
	base           int   // of its numbers
}

// step sets the parameters and returns the text, and whether there are more steps.
func (p *repetition) step(defined definitions) (string, bool) {
	if p.values == nil {
		defined[p.names[0]] = &definition{lines: []string{strconv.FormatInt(p.next, p.base)}}
		p.next += p.by
		return p.text, p.by > 0 && p.next <= p.last || p.by < 0 && p.next >= p.last
	}
	for i, name := range p.names {
		value := ""
		if i < len(p.values[0]) {
			value = p.values[0][i]
		}
		defined[name] = &definition{lines: []string{value}}
	}
	p.values = p.values[1:]
	return p.text, len(p.values) > 0
}

// startRepetition handles ~SEQ and ~LST. It returns false for other lines.
func (r *reader) startRepetition(l input) bool {
	var p *repetition
	rest, isSequence := strings.CutPrefix(l.text, "~SEQ")
	if isSequence {
		p = r.sequence(l, rest)
	} else {
		var isList bool
		if rest, isList = strings.CutPrefix(l.text, "~LST"); !isList {
			return false
		}
		p = valueList(rest)
	}
	if p == nil {
		r.notes.Ignored(l.Line, l.text[:4], "keepalived ignores this line, because its arguments are not valid")
		return true
	}
	r.sources = append(r.sources, &lines{at: l, repeat: p})
	return true
}

// arguments splits "(arguments) text".
func arguments(text string) (inner, rest string, ok bool) {
	text = strings.TrimLeft(text, " \t")
	end := strings.IndexByte(text, ')')
	if !strings.HasPrefix(text, "(") || end < 0 {
		return "", "", false
	}
	return text[1:end], strings.TrimLeft(text[end+1:], " \t"), true
}

func (r *reader) sequence(l input, text string) *repetition {
	p := &repetition{base: 10, by: 1}
	if hex, ok := strings.CutPrefix(text, "x"); ok {
		text, p.base = hex, 16
	}
	inner, rest, ok := arguments(text)
	name, bounds, hasBounds := strings.Cut(inner, ",")
	if !ok || !hasBounds || strings.TrimSpace(name) == "" {
		return nil
	}
	p.names, p.text = []string{strings.TrimSpace(name)}, rest
	l.text = strings.ReplaceAll(bounds, ",", " , ")
	r.substitute(&l)
	var numbers []int64
	for word := range strings.SplitSeq(l.text, ",") {
		n, err := strconv.ParseInt(strings.TrimSpace(word), 0, 48)
		if err != nil {
			return nil
		}
		numbers = append(numbers, n)
	}
	switch len(numbers) {
	case 1:
		p.next, p.last = 1, numbers[0]
		if p.last < 0 {
			p.next = -1
		}
	case 2:
		p.next, p.last = numbers[0], numbers[1]
	case 3:
		p.next, p.by, p.last = numbers[0], numbers[1], numbers[2]
		if p.by == 0 || p.next < p.last && p.by < 0 || p.next > p.last && p.by > 0 {
			return nil
		}
	default:
		return nil
	}
	if len(numbers) < 3 && p.next > p.last {
		p.by = -1
	}
	if p.base == 16 && min(p.next, p.last) < 0 {
		return nil
	}
	return p
}

func valueList(text string) *repetition {
	inner, rest, ok := arguments(text)
	if !ok {
		return nil
	}
	groups := splitGroups(inner)
	if len(groups) < 2 {
		return nil
	}
	p := &repetition{names: groups[0], values: groups[1:], text: rest}
	for _, values := range p.values {
		if len(values) > len(p.names) {
			return nil
		}
	}
	return p
}

// splitGroups splits "{a, b}, {1, 2}, 3" into its groups.
func splitGroups(text string) (groups [][]string) {
	for text = strings.TrimSpace(text); text != ""; {
		var group string
		if inner, braces := strings.CutPrefix(text, "{"); braces {
			group, text, _ = strings.Cut(inner, "}")
			_, text, _ = strings.Cut(text, ",")
		} else {
			group, text, _ = strings.Cut(text, ",")
		}
		var words []string
		for word := range strings.SplitSeq(group, ",") {
			words = append(words, strings.TrimSpace(word))
		}
		groups = append(groups, words)
		text = strings.TrimSpace(text)
	}
	return groups
}
