package configs

import (
	"encoding"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/ipvs-ha/ipvs-ha/internal/text/typed"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// text reads a string. check may be nil.
func text(to *string, check func(string) error) reader {
	return scalar(func(s string) error {
		*to = s
		if check == nil {
			return nil
		}
		return check(s)
	})
}

// verbatim reads a string in which the newline at the end of a block counts.
func verbatim(to *string) reader {
	return func(f *file, path string, n *yaml.Node) {
		if text(to, nil)(f, path, n); n.Style&blockStyles != 0 {
			*to = n.Value
		}
	}
}

// prose reads a name or a comment. It joins the lines of a block.
func prose(to *string) reader {
	return func(f *file, path string, n *yaml.Node) {
		if text(to, nil)(f, path, n); n.Style&blockStyles != 0 && strings.ContainsAny(*to, "\n\t") {
			*to = strings.Join(strings.Fields(*to), " ")
		}
	}
}

// cased reads a word in any letter case. convert is strings.ToLower or strings.ToUpper.
func cased(to *string, convert func(string) string) reader {
	return scalar(func(s string) error {
		*to = convert(s)
		return nil
	})
}

// texts reads a list of strings.
func texts(to *[]string) reader {
	return list(func(int) reader {
		*to = append(*to, "")
		return verbatim(&(*to)[len(*to)-1])
	})
}

// unmarshal reads a value that implements encoding.TextUnmarshaler.
func unmarshal(to encoding.TextUnmarshaler) reader {
	return taking(formsOf(to), scalar(func(s string) error { return typed.Unmarshal(to, s) }))
}

// address reads an IP address. check may be nil.
func address(to *netip.Addr, check func(netip.Addr) error) reader {
	return scalar(func(s string) error {
		a, err := typed.Addr(s)
		if err != nil {
			return err
		}
		*to = a
		if check == nil {
			return nil
		}
		return check(a)
	})
}

// prefix reads ADDRESS or ADDRESS/LENGTH. check may be nil.
func prefix(to *netip.Prefix, check func(netip.Prefix) error) reader {
	return scalar(func(s string) (err error) {
		if *to, err = typed.Prefix(s); err != nil || check == nil {
			return err
		}
		return check(*to)
	})
}

// addressPort reads ADDRESS:PORT or localhost:PORT.
func addressPort(to *netip.AddrPort) reader {
	return taking(matching(`.+:[0-9]+`, "ADDRESS:PORT"), scalar(func(s string) (err error) {
		*to, err = typed.LocalAddrPort(s)
		return err
	}))
}

// likeVIP makes read take {address: ADDRESS} too, as get prints a VIP.
func likeVIP(read reader) reader {
	return func(f *file, path string, n *yaml.Node) {
		if n.Kind == yaml.MappingNode && (len(n.Content) > 0 || f.probes(n)) {
			f.keys(n, path, []key{{name: "address", read: read, standard: mandatory, secrecy: Public, meaning: "The VIP."}})
		} else {
			read(f, path, n)
		}
	}
}

// word reads one of the given words, in any letter case.
func word[T ~string](to *T, words ...T) reader {
	return taking(among(words...), scalar(func(s string) error {
		i := slices.IndexFunc(words, func(w T) bool { return strings.EqualFold(string(w), s) })
		if i < 0 {
			return fmt.Errorf("%q is not one of %v", s, words)
		}
		*to = words[i]
		return nil
	}))
}

// twoWords reads one of two words as false or true, in any letter case.
func twoWords(to *bool, no, yes string) reader {
	return func(f *file, path string, n *yaml.Node) {
		var chosen string
		switched(word(&chosen, no, yes), no, yes)(f, path, n)
		*to = chosen == yes
	}
}

// number reads a whole number from low to high.
func number[T ~int | ~int32 | ~uint8 | ~uint16 | ~uint32](to *T, low, high int64) reader {
	return taking(between(low, high), scalar(func(s string) error {
		s = strings.TrimSuffix(s, ".0") // as programs write a number that they hold as a float
		v, err := strconv.ParseInt(s, 10, 64)
		switch {
		case err != nil && !errors.Is(err, strconv.ErrRange):
			return fmt.Errorf("%q is not a whole number", s)
		case err != nil || v < low || v > high:
			return fmt.Errorf("%s is not from %d to %d", s, low, high)
		case s != strconv.FormatInt(v, 10):
			return fmt.Errorf("%q: leading zeros and signs are not allowed; write %d", s, v)
		}
		*to = T(v)
		return nil
	}))
}

// duration reads a number with a unit, from low to high.
func duration(to *time.Duration, low, high time.Duration) reader {
	return taking(durations, scalar(func(s string) error {
		d, err := typed.Duration(s)
		switch {
		case err != nil:
			return fmt.Errorf("%q is not a duration like 500ms, 10s or 5m", s)
		case d < low || d > high:
			return fmt.Errorf("%s is not from %s to %s", s, low, high)
		}
		*to = d
		return nil
	}))
}

// boolean reads true or false, or another word of typed.Bool.
func boolean(to *bool) reader {
	return taking(booleans, func(f *file, path string, n *yaml.Node) {
		value, ok := switchAt(n)
		if !ok {
			f.failAt(n, path, "want true or false, not "+kind(n))
			return
		}
		*to = value
	})
}

// negated reads true or false, and stores the opposite.
func negated(to *ipvs.Negated) reader {
	return func(f *file, path string, n *yaml.Node) {
		value := !bool(*to)
		boolean(&value)(f, path, n)
		*to = ipvs.Negated(!value)
	}
}

// scalar reads a single value as text, even if YAML gives it a different type.
func scalar(set func(string) error) reader {
	return func(f *file, path string, n *yaml.Node) {
		if !plain(n, yaml.ScalarNode) {
			f.failAt(n, path, "want a single value, not "+kind(n))
			return
		}
		if f.probes(n) {
			f.probe.single = true
		}
		if err := set(trimmed(n)); err != nil {
			f.failAt(n, path, err.Error())
		}
	}
}

const blockStyles = yaml.FoldedStyle | yaml.LiteralStyle

// trimmed returns the text of n without the newline that ends a block, and without no-break spaces around
// an unquoted value.
func trimmed(n *yaml.Node) string {
	switch {
	case n.Style&blockStyles != 0:
		return strings.TrimRight(n.Value, "\n")
	case n.Style == 0:
		return strings.TrimSpace(n.Value)
	}
	return n.Value
}

// kind describes n in an error.
func kind(n *yaml.Node) string {
	switch {
	case n.Style&yaml.TaggedStyle != 0:
		return "a value with the tag " + n.Tag
	case n.Tag == nullTag:
		return "nothing"
	case n.Kind == yaml.MappingNode:
		return "a mapping"
	case n.Kind == yaml.SequenceNode && n.Style&yaml.FlowStyle != 0:
		return "a list (" + quotesHint + ")"
	case n.Kind == yaml.SequenceNode:
		return "a list"
	}
	return fmt.Sprintf("%q", n.Value)
}
