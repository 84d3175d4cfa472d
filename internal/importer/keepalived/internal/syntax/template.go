package syntax

import (
	"fmt"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/text/lazy"
)

var (
	quotedText     = lazy.MustCompile(`"[^"]*"`)
	templateTag    = lazy.MustCompile(`\{\{.*?\}\}|\{%.*?%\}|<%.*?%>`)
	undefinedParam = lazy.MustCompile(`\$\{[A-Za-z_]\w*\}|(?:^|\s)\$[A-Za-z_]\w*`)
)

// noteTemplate looks for what another program was meant to replace. Text in double quotes may be a
// command, which can have anything.
func (r *reader) noteTemplate(l input) {
	if !strings.Contains(l.text, "{{") && !strings.ContainsAny(l.text, "%$") || strings.HasPrefix(l.text, "auth_pass") {
		return
	}
	text := quotedText().ReplaceAllString(l.text, "")
	if tag := templateTag().FindString(text); tag != "" {
		r.err = fmt.Errorf("%s has %.40s, so this is a template; import the file that is made from it, as it is on a keepalived host", r.placeOf(l.Line), tag)
	} else if name := strings.TrimSpace(undefinedParam().FindString(text)); name != "" && !strings.ContainsAny(text, `'~`) {
		r.notes.Omit(l.Line, name, "no line defines this parameter. If the file is a template, import the file that is made from it")
	}
}

// placeOf returns "line 3", with the name of the file if it is an included one.
func (r *reader) placeOf(l Line) string {
	if len(r.sources) > 0 && r.sources[0].file != l.File {
		return fmt.Sprintf("line %d of %s", l.Number, l.File)
	}
	return fmt.Sprintf("line %d", l.Number)
}
