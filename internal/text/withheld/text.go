// Package withheld keeps what may be a secret out of the texts and tables that more people read than the files.
//
// The agent's own texts name a command by its Program, and a URL without its query. A secret can then only come back
// in a text that another program wrote. Each such text passes this package where it enters: the output of a command and
// the answer of a server pass Mask or Quotes, a mistake in the configuration Mistake, and what an older release wrote
// Older.
package withheld

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/ipvs-ha/ipvs-ha/internal/text/lazy"
	"github.com/ipvs-ha/ipvs-ha/internal/text/source"
)

const (
	mask   = "***"
	minRun = 4 // bytes that a text may not have in common with a secret

	quote = `"(?:[^"\\]|\\.?)*"?` // a limit may have cut off its end
)

var (
	word   = lazy.MustCompile(`[[:alnum:]]+(?:\.[[:alnum:]]+)*`) // also an address or a version
	option = lazy.MustCompile(`^--[a-z][a-z-]*(?:=|$)`)
	common = lazy.MustCompile(`^(?:\d\d?|[a-z][a-z]?)$`)
	quoted = lazy.MustCompile(quote)
)

// Mask returns text without what it has in common with the secrets. It compares short runs of bytes, so it also finds a
// secret that was cut, split or quoted. Ordinary messages share such runs with the name of an option, so that counts only
// in full. An argument such as 1, -a or up is no secret.
func Mask(text string, secrets []string) string {
	if len(secrets) == 0 {
		return text
	}
	var forms, short, whole []string
	for _, s := range secrets {
		name := option().FindString(s)
		if s = lower(s); name != "" {
			whole = append(whole, s)
		}
		if words := word().FindAllString(s, -1); len(words) > 0 && s != name { // as in --pin=42
			if last := words[len(words)-1]; !common().MatchString(last) || strings.HasSuffix(s, "="+last) {
				short = append(short, last)
			}
		}
		s = s[len(name):]
		decoded, _ := url.QueryUnescape(s) // otherwise it is empty
		forms = append(forms, s, decoded, url.QueryEscape(s), strconv.Quote(s), strconv.QuoteToASCII(s))
	}
	all, plain, hidden := lower(strings.Join(forms, "\x00")), lower(text), make([]bool, len(text))
	hide := func(from, to int) {
		for i := from; i < to; i++ {
			hidden[i] = true
		}
	}
	for i := 0; i+minRun <= len(plain); i++ {
		if strings.Contains(all, plain[i:i+minRun]) {
			hide(i, i+minRun)
		}
		for _, s := range whole {
			if strings.HasPrefix(plain[i:], s) {
				hide(i, i+len(s))
			}
		}
	}
	for _, at := range word().FindAllStringIndex(plain, -1) {
		if slices.Contains(short, plain[at[0]:at[1]]) {
			hide(at[0], at[1])
		}
	}
	var b strings.Builder
	for i := range len(text) {
		if !hidden[i] {
			b.WriteByte(text[i])
		} else if i == 0 || !hidden[i-1] {
			b.WriteString(mask)
		}
	}
	return b.String()
}

// lower is strings.ToLower for ASCII only, so that each byte keeps its place.
func lower(s string) string {
	b := []byte(s)
	for i, c := range b {
		if 'A' <= c && c <= 'Z' {
			b[i] = c - 'A' + 'a'
		}
	}
	return string(b)
}

// Quotes is Mask for a message that has all foreign text in double quotes.
func Quotes(message string, secrets []string) string {
	if len(secrets) == 0 {
		return message
	}
	return quoted().ReplaceAllStringFunc(message, func(q string) string {
		inner, closed := strings.CutSuffix(q[1:], `"`)
		if inner = `"` + Mask(inner, secrets); closed {
			inner += `"`
		}
		return inner
	})
}

// Program returns the name of a command for people, given its first item. That may hold the arguments by mistake.
func Program(path string) string {
	if i := strings.IndexFunc(path, endsProgram); i >= 0 {
		return path[:i] + " ..."
	}
	return path
}

func endsProgram(r rune) bool { return unicode.IsSpace(r) || r == ',' }

// Command returns the command that a configs.CommandName spells out. Any other name stands for itself.
func Command(name string) (command []string) {
	if json.Unmarshal([]byte(name), &command) != nil || len(command) == 0 {
		return []string{strings.Trim(name, "[]")}
	}
	return command
}

// Programs returns the names of commands, which may be spelled out, without their arguments and sorted.
func Programs(commands map[string][]string) (names []string) {
	for name := range commands {
		names = append(names, Program(Command(name)[0]))
	}
	slices.Sort(names)
	return names
}

// Arguments returns all of a command that Program leaves out.
func Arguments(command []string) []string {
	if i := strings.IndexFunc(command[0], endsProgram); i >= 0 {
		return append([]string{command[0][i+1:]}, command[1:]...)
	}
	return command[1:]
}

// Parameters is like Arguments, without what a command's useful messages have in common with it: the script of a shell,
// and the paths of files.
func Parameters(command []string) []string {
	arguments := slices.Clone(Arguments(command))
	if len(command) > 2 && shell().MatchString(command[0]) && command[1] == "-c" {
		arguments = arguments[2:]
	}
	return slices.DeleteFunc(arguments, filePath().MatchString)
}

var (
	shell    = lazy.MustCompile(`(^|/)(a|ba|da|k|z)?sh$`)
	filePath = lazy.MustCompile(`^(/[\w.-]+){2,}$`)
)

// OfURL returns the parts of a webhook's URL that may be secret.
func OfURL(u *url.URL) []string {
	password, _ := u.User.Password()
	secrets := []string{u.RawQuery, u.User.Username(), password}
	if u.User != nil {
		secrets = append(secrets, base64.StdEncoding.EncodeToString([]byte(u.User.Username()+":"+password)))
	}
	for part := range strings.SplitSeq(u.EscapedPath(), "/") {
		if !slices.Contains([]string{"api", "v2", "alerts", "services", "hook", "hooks", "webhook", "webhooks"}, part) {
			secrets = append(secrets, part)
		}
	}
	return secrets
}

var (
	values = lazy.MustCompile(quote + "|`[^`]*`?|\\B'[^']*'|\\B!\\S+") // also a YAML anchor or tag
	key    = lazy.MustCompile(`^[a-z][a-z0-9_-]*(\[\d+\])*$`)
)

// Mistake returns the first line of err. Of a mistake in the configuration it has the place and the rule, but no value.
func Mistake(err error) string {
	if found, ok := errors.AsType[*source.Error](err); ok {
		e := *found
		path := strings.Split(e.Path, ".")
		if i := slices.IndexFunc(path, func(s string) bool { return !key().MatchString(s) }); i >= 0 {
			path = path[:i]
		} else if last := len(path) - 1; strings.HasPrefix(e.Reason, "unknown key") && !strings.Contains(e.Text, path[last]+":") {
			path = path[:last] // a comma has split a value
		}
		e.Path, e.Reason = strings.Join(path, "."), values().ReplaceAllString(e.Reason, `"..."`)
		err = &e
	}
	line, _, _ := strings.Cut(err.Error(), "\n")
	return Older(line) // the checker may have quoted a mistake
}
