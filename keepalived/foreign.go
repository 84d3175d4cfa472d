package keepalived

import (
	"bytes"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/source"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// decode returns the text of a file. It reads what an editor has made unreadable for keepalived, and says so.
func (r *reader) decode(name string, data []byte) string {
	text := source.Decode(data)
	if !bytes.Equal(text, data) {
		r.notes.add(Differs, line{file: name, number: 1}, "", "keepalived misreads this file, because it has a byte order mark, UTF-16, or lines that end with CR alone; the import reads it as it was meant")
	}
	return string(text)
}

var (
	quotedText     = regexp.MustCompile(`"[^"]*"`)
	templateTag    = regexp.MustCompile(`\{\{.*?\}\}|\{%.*?%\}|<%.*?%>`)
	undefinedParam = regexp.MustCompile(`\$\{[A-Za-z_]\w*\}|(?:^|\s)\$[A-Za-z_]\w*`)
)

// noteTemplate looks for what another program was meant to replace. Text in double quotes may be a
// command, which can have anything.
func (r *reader) noteTemplate(l input) {
	if !strings.Contains(l.text, "{{") && !strings.ContainsAny(l.text, "%$") || strings.HasPrefix(l.text, "auth_pass") {
		return
	}
	text := quotedText.ReplaceAllString(l.text, "")
	if tag := templateTag.FindString(text); tag != "" {
		r.err = fmt.Errorf("%s has %.40s, so this is a template; import the file that is made from it, as it is on a keepalived host", r.placeOf(l.line), tag)
	} else if name := strings.TrimSpace(undefinedParam.FindString(text)); name != "" && !strings.ContainsAny(text, `'~`) {
		r.notes.omit(l.line, name, "no line defines this parameter. If the file is a template, import the file that is made from it")
	}
}

// placeOf returns "line 3", with the name of the file if it is an included one.
func (r *reader) placeOf(l line) string {
	if len(r.sources) > 0 && r.sources[0].file != l.file {
		return fmt.Sprintf("line %d of %s", l.number, l.file)
	}
	return fmt.Sprintf("line %d", l.number)
}

// checkSize refuses a configuration that cannot fit a table, before the work of converting it.
func checkSize(lines []input) error {
	services, servers := 0, 0
	for _, l := range lines {
		switch word, _, _ := strings.Cut(l.text, " "); word {
		case "virtual_server":
			services++
		case "real_server":
			servers++
		}
	}
	if services > ipvs.MaxServices || servers > ipvs.MaxDestinations {
		return fmt.Errorf("the configuration has %d virtual servers and %d real servers; the limits of a table are %d and %d", services, servers, ipvs.MaxServices, ipvs.MaxDestinations)
	}
	return nil
}

// otherFormats are files that people give to the import by mistake.
var otherFormats = []struct {
	sign *regexp.Regexp
	text string
}{
	{regexp.MustCompile(`^\x1f\x8b|^PK\x03\x04`), "it is compressed; unpack it first"},
	{regexp.MustCompile(`(?m)^(services|vips):|^\s*\{?\s*"services"\s*:`), "it looks like a table of ipvs-ha, which needs no import; use ipvs-ha apply -f"},
	{regexp.MustCompile(`(?m)^cluster:`), "it looks like the configuration of an agent, which needs no import"},
	{regexp.MustCompile(`(?m)^-A -[tuf] |ipvsadm +-`), "it looks like rules of ipvsadm; use ipvs-ha import ipvsadm"},
	{regexp.MustCompile(`(?m)^IP Virtual Server version`), "it looks like the output of ipvsadm -L; use ipvsadm -Sn | ipvs-ha import ipvsadm -"},
	{regexp.MustCompile(`(?m)^virtual6? *=`), "it looks like a configuration of ldirectord; use ipvsadm -Sn | ipvs-ha import ipvsadm -"},
	{regexp.MustCompile(`(?m)^(frontend|backend|listen) `), "it looks like a configuration of HAProxy"},
	{regexp.MustCompile(`(?m)^\s*real_server\s`), "it looks like a part that another file includes; import that file"},
}

// nothingToConvert returns the error for a file without services and instances, with the likely cause.
func (c *converter) nothingToConvert(data []byte, r *reader) error {
	const nothing = "there is no virtual_server and no vrrp_instance"
	if first := c.notes.omitted; first != nil && r.included > 0 {
		return fmt.Errorf("%s: %w", nothing, first)
	}
	if len(r.ids) > 0 {
		return fmt.Errorf("%s for this host; choose one of %s with --config-id", nothing, joinWords(r.ids))
	}
	head := bytes.ToValidUTF8(data[:min(len(data), 64<<10)], []byte("\u008b")) // as the sign of gzip has it
	for _, format := range otherFormats {
		if format.sign.Match(head) {
			return fmt.Errorf("%s: %s", nothing, format.text)
		}
	}
	if bytes.IndexByte(head, 0) >= 0 {
		return errors.New(nothing + ": it is not a text in UTF-8")
	}
	for _, n := range c.notes.list {
		if strings.Contains(n.Reason, "did you mean v") {
			return fmt.Errorf("%s: line %d, %s: %s", nothing, n.Line, n.Path, n.Reason)
		}
	}
	return errors.New(nothing + "; is this a keepalived configuration?")
}
