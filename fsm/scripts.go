package fsm

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// escape matches each escape of a regular expression. Its group is the name in one such as \p{Greek}.
var escape = regexp.MustCompile(`(?s)\\Q.*?(?:\\E|$)|\\[pP]\{\^?([^}]*)\}|\\.`)

// checkScripts refuses a new pattern that names a Unicode script which members built with Go 1.26 cannot compile.
// They would reject the entry. Applying an entry must not call it: a release built with a newer Go may have stored one.
func checkScripts(before, after ipvs.Checks) error {
	var stored []string
	for _, check := range before {
		stored = append(stored, patternsOf(check)...)
	}

	for _, check := range after {
		for _, pattern := range patternsOf(check) {
			for _, match := range escape.FindAllStringSubmatch(pattern, -1) {
				if isNewScript(match[1]) && !slices.Contains(stored, pattern) {
					return fmt.Errorf("checks.%s: older releases cannot read %s; write a range of characters instead", check.Name, match[0])
				}
			}
		}
	}
	return nil
}

func patternsOf(c ipvs.Check) []string {
	switch {
	case c.TCP != nil:
		return []string{c.TCP.Expect}
	case c.UDP != nil:
		return []string{c.UDP.Expect}
	case c.HTTP != nil:
		return []string{c.HTTP.Body, c.HTTP.NotBody}
	}
	return nil
}

// separators do not count in the name of a script.
var separators = strings.NewReplacer("_", "", "-", "", " ", "")

// isNewScript is also true for an old script with a second capital in its name, because Go 1.26 does not find those.
func isNewScript(name string) bool {
	if name == "" {
		return false
	}

	name = separators.Replace(name)
	for script, table := range unicode.Scripts {
		if strings.EqualFold(separators.Replace(script), name) {
			return strings.ContainsFunc(script[1:], unicode.IsUpper) || !unicode.Is(knownToAll, firstOf(table))
		}
	}
	return false
}

func firstOf(table *unicode.RangeTable) rune {
	if len(table.R16) > 0 {
		return rune(table.R16[0].Lo)
	}
	return rune(table.R32[0].Lo)
}
