package configs

import (
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/source"
)

// A maskedLine is a line of a configuration without its secrets.
type maskedLine struct {
	text     string
	urls     *strings.Replacer
	password bool
}

type maskKey struct {
	line   int
	notify bool // the path of the mistake has that key
}

// hideSecrets masks URLs under notify and passwords in a mistake, because the agent's errors go to the journal. It
// searches a line only once, since a long one can have a thousand mistakes.
func (f *file) hideSecrets(e *source.Error) {
	key := maskKey{e.Line, strings.Contains(e.Path, "notif")} // also a misspelt key
	m, known := f.masked[key]
	if !known {
		m.urls = strings.NewReplacer()
		if key.notify || strings.Contains(f.section(e.Line)+e.Text, "notif") {
			m.urls = urlMasks(e.Text)
		}
		m.text, m.password = hidePassword(m.urls.Replace(e.Text))
		if f.masked == nil {
			f.masked = map[maskKey]maskedLine{}
		}
		f.masked[key] = m
	}
	e.Text, e.Path, e.Reason = m.text, m.urls.Replace(e.Path), m.urls.Replace(e.Reason)
	if m.password && strings.HasPrefix(e.Path, "mail.pass") {
		e.Path = e.Path[:strings.IndexAny(e.Path+":", ":=")] // without a space after it, the password is a part of the key
		e.Reason = "put the password into a file of its own, and that file's absolute path into mail.password_file"
	}
}

// section returns the line with the top-level key to which a line belongs.
func (f *file) section(line int) (text string) {
	for i := min(line, len(f.lines)) - 1; i >= 0; i-- {
		if text = f.lines[i]; text != "" && !strings.ContainsAny(text[:1], " \t\r-#") {
			break
		}
	}
	return text
}
