package configs

import (
	"cmp"
	"slices"
	"strings"
	"sync"
	"unicode/utf8"

	"go.yaml.in/yaml/v4"

	"github.com/ipvs-ha/ipvs-ha/internal/text/lazy"
	"github.com/ipvs-ha/ipvs-ha/internal/text/source"
	"github.com/ipvs-ha/ipvs-ha/internal/text/typed"
)

// Errors reach journals and the logs of CI, and a mistake can move a password to any place in a file. An error therefore
// does not search for secrets. It has stars for every word of the file that is not known to be harmless.

// These also match addresses with the usual mistakes.
const (
	scheme   = `(tcp|udp|sctp|tcp\+udp|fwmark6?):/+`
	likeIPv4 = `(\d+\.){3}(\d+:\w+|[\d.:/-]+)`
	likeIPv6 = `([\da-f:]*::[\da-f.:/-]*|[23f][\da-f]{3}:[\da-f]*:[\w.:/-]*)(%[\w.-]+)?`
)

var (
	// These names get a secret by mistake, although no row with such a name is secret.
	riskyKeys = strings.Fields("key md5 password user")
	// Of other lists, only the first item is shown, because the rest may be the arguments of a command.
	listKeys = strings.Fields("allow alpn checks destinations events flags groups initial join prefer service services snat status to vips")
	// These are shown anywhere. The names of keys are not, because a word such as backup may be a password.
	syntaxWords = append(typed.Units(), strings.Fields("true false yes no on off null none auto - --- # // = ? | > << *a *b *defaults")...)

	addressWord  = lazy.MustCompile(`(?i)^(` + scheme + `[\w.*-]*(:[\d/-]*)?|(` + scheme + `)?(` + likeIPv4 + `|` + likeIPv6 + `))$`)
	riskyWord    = lazy.MustCompile(`[?=]|:.*[^\d:-]|^-\D|\.[a-z]+/|\\[nrt]`) // a URL, a login, an option or several lines
	harmlessWord = lazy.MustCompile(`^(-?\d\d?|/(etc|opt|usr|s?bin)/[\w./-]+)$`)
	harmlessHead = lazy.MustCompile(`^((https?|smtps?)://(((\d+\.){3}\d+|localhost)(:\d+)?(/|$))?|--?)`)
	unitWord     = lazy.MustCompile(`^\w[\w.-]*$`)
	likeKey      = lazy.MustCompile(`^([A-Za-z_.-]|[^ -~])*\d*$`)
	oddPath      = lazy.MustCompile(`[^.]*[ :=?@/].*`)
	namedValue   = lazy.MustCompile(`^(checks\.(commands|ca|sources)|vip\.networks)\.`)
	secretName   = lazy.MustCompile(`(?i)pass|pw|secret|token|key|auth|^(code|pins?)$`)

	// citation matches where a reason repeats the file: a value, a regular expression, an anchor or a tag.
	citation = lazy.MustCompile(`(?s)"(?:[^"\\]|\\.)*"|` + "`.*`" + `|\B'\S{2,}'|\B[!*]\S+`)
)

// longLine is the length in bytes from which a line is searched only once, since it can have a thousand mistakes.
const longLine = 4096

// hideSecrets masks the path, the line and the reason of a mistake in n, which may be nil.
func (f *file) hideSecrets(e *source.Error, n *yaml.Node) {
	if strings.HasPrefix(e.Path, "mail.pass") && len(e.Text) < longLine && misplacedPassword().MatchString(e.Text) {
		e.Reason = "put the password into a file of its own, and that file's absolute path into mail.password_file"
	}
	// A command in several lines may have lost the one with its program, and then begins with an argument.
	inLines := n != nil && n.Kind == yaml.SequenceNode && len(n.Content) > 0 && (n.Style&yaml.FlowStyle == 0 || n.Content[0].Line != n.Line)
	public := hasPublicValue(e.Path) && !inLines
	e.Path = oddPath().ReplaceAllStringFunc(e.Path, MaskLine)
	shown := strings.SplitN(index().ReplaceAllString(e.Path, ""), ".", 16)
	risky := public && n != nil && riskyWord().MatchString(n.Value)
	if public && n != nil && !risky {
		shown = append(shown, n.Value)
	}
	if f.masked == nil {
		f.masked = map[int]string{}
	}
	if len(e.Text) < longLine || f.masked[e.Line] == "" {
		f.masked[e.Line] = mask(e.Text, false, shown, f.meant)
	}
	e.Text = f.masked[e.Line]
	e.Reason = citation().ReplaceAllStringFunc(e.Reason, func(cited string) string {
		inner := strings.Trim(cited, `"'`)
		if len(e.Text) < longLine && strings.Contains(e.Text, inner) {
			return cited
		}
		laterPart := risky && !strings.HasPrefix(n.Value, inner) // the port of USER:PASSWORD, for example
		return mask(cited, public && !laterPart, shown, nil)
	})
}

// MaskLine returns a line of a configuration or a table as errors show it, with stars for what may be a secret.
func MaskLine(line string) string { return mask(line, false, nil, nil) }

// hasPublicValue reports whether an error may show the first word of the value at path.
func hasPublicValue(path string) bool {
	name, _, isItem := strings.Cut(path[strings.LastIndexByte(path, '.')+1:], "[")
	switch {
	case path == "cluster.expect":
		return true
	case strings.Contains(path, ".headers."), slices.Contains(secretKeys(), name):
		return false
	case namedValue().MatchString(path):
		return !isItem && !secretName().MatchString(name)
	case isItem:
		return slices.Contains(listKeys, name) && !strings.HasPrefix(path, "hooks.")
	}
	return isKnownWord(name)
}

// noteTypo remembers which of the keys an unknown one stands for, so that its value gets no more stars than with that key.
// The name must be close to exactly one, and must not suggest a secret.
func (f *file) noteTypo(name string, keys []string) {
	isNear := func(key string) bool { return typed.Edits(name, key) <= min(len(name)/4, 2) }
	near := slices.DeleteFunc(keys, func(key string) bool { return !isNear(key) })
	// A secret key may also have been put in the wrong place.
	if len(near) != 1 || secretName().MatchString(name) || slices.ContainsFunc(secretKeys(), isNear) {
		return
	}
	if f.meant == nil {
		f.meant = map[string]string{}
	}
	f.meant[name] = near[0]
}

// shownKey returns a key for the path of an error. YAML takes the part of a value after a comma for a key without a value.
func (f *file) shownKey(key, value *yaml.Node) string {
	name := resolve(key).Value
	if value.Tag == nullTag && value.Value == "" {
		if line := f.line(key.Line); len(line) >= longLine || !strings.Contains(line, name+":") {
			return MaskLine(name)
		}
	}
	return name
}

// mask returns text with stars for all but punctuation, known words, addresses, the words in shown, and the first word of a
// public value. public says that text begins with such a value. Each character keeps its column. meant is as in file.
func mask(text string, public bool, shown []string, meant map[string]string) string {
	var b strings.Builder
	var previous string
	var inList, afterAddress, inSystemctl bool
	var suspect bool // a secret may have begun, and what looks like a key may be a part of it
	for text != "" {
		size := strings.IndexAny(text, " \t,[]{}\"'`")
		if size == 0 {
			public = public && !strings.ContainsAny(text[:1], "]{}")
			inSystemctl = inSystemctl && !strings.ContainsAny(text[:1], "]{}")
			suspect = suspect || strings.HasPrefix(text, "'{") || strings.HasPrefix(text, `"{`)
			b.WriteByte(text[0])
			text = text[1:]
			continue
		} else if size < 0 {
			size = len(text)
		}
		word, rest := text[:size], text[size:]
		name := strings.ToLower(strings.Trim(word, ":"))
		isKey := strings.HasSuffix(word, ":") || strings.HasPrefix(rest, `":`)
		if isKey {
			name = cmp.Or(meant[name], name)
		}
		isPort := afterAddress && word[0] == ':' && strings.Trim(name, "0123456789") == ""
		afterAddress = strings.ContainsAny(name, ".:") && addressWord().MatchString(word)
		switch {
		case name == "", inSystemctl && (typed.IsVerb(word) || typed.IsVerb(previous) && unitWord().MatchString(word)):
		case isKey && (isKnownWord(name) || name == "password"):
			inString := strings.HasSuffix(word, ":") && strings.TrimRight(b.String(), `"'`) != b.String()
			suspect = suspect || inString || slices.Contains(secretKeys(), name)
			public, inList = !suspect, slices.Contains(listKeys, name)
		case afterAddress, isPort, harmlessWord().MatchString(word), slices.Contains(syntaxWords, name), !suspect && isKnownWord(name),
			public && !riskyWord().MatchString(strings.TrimPrefix(word, ":")):
			public = public && inList && !isKey && word[0] != '/' && word[0] != '#'
		case slices.Contains(shown, strings.TrimSuffix(word, ":")):
			public = false
		default:
			word, public, suspect = stars(word), false, true
		}
		b.WriteString(word)
		// The call ends with its unit, because another command may follow.
		inSystemctl = strings.HasSuffix(word, "/systemctl") || inSystemctl && (typed.IsVerb(word) || word[0] == '-')
		previous, text = word, rest
	}
	return b.String()
}

// stars masks a word, except for what shows its form: a scheme, dashes, a colon at its end, or a key that lacks its space.
func stars(word string) string {
	head := harmlessHead().FindString(word)
	if i := strings.IndexAny(word, ":="); head == "" && (i == 0 || i > 0 && (isKnownWord(word[:i]) || word[:i] == "password")) {
		head = word[:i+1]
	}
	hidden := strings.TrimSuffix(word[len(head):], ":")
	return head + strings.Repeat("*", utf8.RuneCountInString(hidden)) + word[len(head)+len(hidden):]
}

var known struct {
	sync.Once
	words      map[string]bool
	secretKeys []string
}

func learnKeys() {
	known.words = map[string]bool{}
	for _, word := range syntaxWords {
		known.words[word] = true
	}

	known.secretKeys = slices.Clone(riskyKeys)
	for _, k := range keysOfBothFiles() {
		known.words[k.name] = true
		// The key of a file may get the file's content by mistake.
		if isSection := k.read == nil; !isSection && (k.secrecy == Secret || k.secrecy == SecretFile) {
			known.secretKeys = append(known.secretKeys, k.name)
		}
	}
}

// isKnownWord reports whether word is a key of either file, a unit, or a word or sign of YAML.
func isKnownWord(word string) bool {
	known.Do(learnKeys)
	return known.words[word]
}

// secretKeys returns the names of the keys of whose values an error shows no part, wherever they stand.
func secretKeys() []string {
	known.Do(learnKeys)
	return known.secretKeys
}
