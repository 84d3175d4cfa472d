package keepalived

import (
	"errors"
	"fmt"

	"github.com/ipvs-ha/ipvs-ha/internal/text/lazy"
	"github.com/ipvs-ha/ipvs-ha/internal/text/source"
	"github.com/ipvs-ha/ipvs-ha/internal/text/textfile"
)

// otherFormats are files that people give to the import by mistake.
var otherFormats = []struct {
	sign lazy.Regexp
	text string
}{
	{lazy.MustCompile(`(?m)^(services|vips):|^\s*\{?\s*"services"\s*:`), "it looks like a table of ipvs-ha, which needs no import; use ipvs-ha apply -f"},
	{lazy.MustCompile(`(?m)^cluster:`), "it looks like the configuration of an agent, which needs no import"},
	{lazy.MustCompile(`(?m)^-A -[tuf] |ipvsadm +-`), "it looks like rules of ipvsadm; use ipvs-ha import ipvsadm"},
	{lazy.MustCompile(`(?m)^IP Virtual Server version`), "it looks like the output of ipvsadm -L; use ipvsadm -Sn | ipvs-ha import ipvsadm -"},
	{source.Ldirectord, source.LdirectordAdvice},
	{lazy.MustCompile(`(?m)^(frontend|backend|listen) `), "it looks like a configuration of HAProxy"},
	{lazy.MustCompile(`(?m)^\s*real_server\s`), "it looks like a part that another file includes; import that file"},
}

// nothingToConvert returns the error for a file without services and instances, with the likely cause.
func (c *converter) nothingToConvert(data []byte, includes bool) error {
	const nothing = "there is no virtual_server and no vrrp_instance"
	if first := c.notes.omitted; first != nil && includes {
		return fmt.Errorf("%s: %w", nothing, first)
	}
	if len(c.ids) > 0 {
		return fmt.Errorf("%s for this host; choose one of %s with --config-id", nothing, joinWords(c.ids))
	}
	text, _ := textfile.Decode(data) // the parser has accepted it
	head := text[:min(len(text), 64<<10)]
	for _, format := range otherFormats {
		if format.sign().Match(head) {
			return fmt.Errorf("%s: %s", nothing, format.text)
		}
	}
	if n := c.notes.misspelt; n != nil {
		return fmt.Errorf("%s: line %d, %s: %s", nothing, n.Line, n.Path, n.Reason)
	}
	return errors.New(nothing + "; is this a keepalived configuration?")
}
