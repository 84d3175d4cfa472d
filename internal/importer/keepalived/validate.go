package keepalived

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/text/lazy"
	"github.com/ipvs-ha/ipvs-ha/internal/text/source"
)

// validate returns an error if apply would refuse the table, or an agent its configuration.
func (im *Import) validate() error {
	if _, err := im.Document.Table(); err != nil {
		return fmt.Errorf("the result is not a valid table: %w", err)
	}
	for _, n := range im.Nodes {
		if err := checkConfig(n.YAML); err != nil {
			return fmt.Errorf("the result is not a valid configuration of the %s: %w", n.Title, err)
		}
	}
	return nil
}

var placeholder = lazy.MustCompile(`ADDRESS-OF-[\w.-]+`)

// checkConfig parses a configuration as an agent does, with addresses in place of the placeholders.
func checkConfig(text string) error {
	next, known := netip.MustParseAddr("192.0.2.0"), map[string]string{}
	for line := range strings.Lines(text) {
		if strings.HasPrefix(line, "cluster:") && strings.Contains(line, `"`) { // only IPv6 needs quotes
			next = netip.MustParseAddr("2001:db8::")
		}
	}
	text = placeholder().ReplaceAllStringFunc(text, func(name string) string {
		for known[name] == "" {
			if next = next.Next(); !strings.Contains(text, next.String()) {
				known[name] = next.String()
			}
		}
		return known[name]
	})
	_, err := configs.Parse([]byte(text+"node: imported\n"), "config.yaml") // the name of this host does not matter
	return err
}

// accepted returns the settings of a director without those that an agent would refuse, and adds a note
// for each of those. cluster is the one line before the settings.
func (c *converter) accepted(at line, cluster, settings string) string {
	lines := slices.Collect(strings.Lines(settings))
	first := strings.Count(cluster, "\n") + 1 // the number of lines[0]
	for range maxRefusals {
		var refusal *source.Error
		if !errors.As(checkConfig(cluster+strings.Join(lines, "")), &refusal) || refusal.Line < first || refusal.Line-first >= len(lines) {
			break
		}
		from, to := entryAround(lines, refusal.Line-first)
		c.notes.Omit(at, "", "this is left out of the agents' configuration, which refuses it (%s: %s): %.300s", refusal.Path, refusal.Reason, strings.Join(strings.Fields(strings.Join(lines[from:to], "")), " "))
		lines = slices.Delete(lines, from, to)
	}
	return strings.Join(lines, "")
}

// maxRefusals limits the work of accepted.
const maxRefusals = 200

// entryAround returns the range of the line with index i and of those indented below it. It includes the
// keys that would be left without a value.
func entryAround(lines []string, i int) (from, to int) {
	indent := func(i int) int {
		if i == len(lines) {
			return 0
		}
		return len(lines[i]) - len(strings.TrimLeft(lines[i], " "))
	}
	for from, to = i, i+1; indent(to) > indent(i); {
		to++
	}
	for from > 0 && indent(from-1) < indent(from) && indent(to) < indent(from) {
		from--
	}
	return from, to
}

// incomplete returns the value of Import.Incomplete.
func (c *converter) incomplete() error {
	if first := c.notes.omitted; first != nil {
		return fmt.Errorf("the result is incomplete: %w", first)
	}
	// An instance without addresses still has a purpose if it runs commands.
	useful := func(i *instance) bool {
		return slices.ContainsFunc(i.Body, func(s *statement) bool {
			return strings.HasPrefix(s.Keyword(), "notify") || s.Keyword() == "no_virtual_ipaddress"
		})
	}
	if len(c.doc.Services)+len(c.doc.Groups)+len(c.router.vips) == 0 && !slices.ContainsFunc(c.router.instances, useful) {
		return fmt.Errorf("%s: the import found no service and no VIP that it can use; the notes say why", source.Escape(c.start.File))
	}
	return nil
}
