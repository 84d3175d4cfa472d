// Package syntax reads a configuration as keepalived does: includes, definitions and repetitions, then words and blocks.
// It knows where each keyword belongs, but not what it means.
package syntax

import (
	"errors"
	"fmt"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Notes receives what the author of a configuration should know about a keyword in a line.
type Notes interface {
	Ignored(l Line, keyword, format string, args ...any) // keepalived ignores it too
	Differs(l Line, keyword, format string, args ...any) // keepalived reads it differently
	Omit(l Line, keyword, format string, args ...any)    // it is left out, so the result is incomplete
	// Unknown is like Ignored, for a word that is no keyword. meant is the keyword that text suggests, or "".
	Unknown(l Line, word, meant, text string)
	Full() bool // there is no room for more of Ignored and Unknown
}

// includes is keepalived.Files.
type includes interface {
	Glob(pattern string) ([]string, error)
	Read(name string) ([]byte, error)
}

type noFiles struct{}

func (noFiles) Glob(string) ([]string, error) { return nil, nil }
func (noFiles) Read(string) ([]byte, error)   { return nil, nil }

// ErrSkipped is the error for an included file that keepalived does not read either.
var ErrSkipped = errors.New("keepalived skips it, because it is executable or not a regular file")

// Config holds the lines of a configuration, with those of its included files.
type Config struct {
	IDs      []string // hosts that lines with @ID name
	Includes bool     // it has an include line

	lines []input
	notes Notes
}

// Read reads data, whose file has that name, for the host with that id. files may be nil.
func Read(data []byte, name, id string, files includes, notes Notes) (*Config, error) {
	if files == nil {
		files = noFiles{}
	}
	r := &reader{files: files, id: id, notes: notes, defined: standard(id)}
	if err := r.open(name, data); err != nil {
		return nil, err
	}
	lines, err := r.all()
	if err != nil {
		return nil, err
	}
	return &Config{IDs: r.ids, Includes: r.included > 0, lines: lines, notes: notes}, checkSize(lines)
}

// Routers returns the statements that keepalived's VRRP process sees.
func (c *Config) Routers() *Statement {
	return (&parser{lines: c.lines, notes: c.notes, skip: checkerRoot}).parse(routerRoot)
}

// Services returns the statements that keepalived's process for real servers sees.
func (c *Config) Services() *Statement {
	return (&parser{lines: c.lines, notes: c.notes, skip: routerRoot, quiet: true}).parse(checkerRoot)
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
