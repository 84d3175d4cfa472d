package tracked

import (
	"encoding/json"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// beforeGroup is in no name of a check.
const beforeGroup = "\x00"

// Declare returns the two texts that d sends to the other members. Releases up to 0.4.0 read only requires, which has a
// line for each primary check: its name, and then its groups.
func (d Director) Declare() (declares, requires string) {
	if len(d.Checks) == 0 {
		return "", ""
	}
	var lines []string
	for _, c := range d.Checks {
		if c.Primary {
			lines = append(lines, strings.Join(append([]string{c.Name}, c.Groups.List()...), beforeGroup))
		}
	}
	text, _ := json.Marshal(d.Checks) // only strings and flags
	return string(text), strings.Join(lines, "\n")
}

// Declared is the opposite of Declare.
func Declared(name, declares, requires string) Director {
	if d := (Director{Name: name}); json.Unmarshal([]byte(declares), &d.Checks) == nil {
		return d
	}
	d := Director{Name: name, Older: true}
	for line := range strings.SplitSeq(requires, "\n") {
		if words := strings.Split(line, beforeGroup); line != "" {
			d.Checks = append(d.Checks, Check{Name: words[0], Primary: true, Groups: ipvs.GroupNamesOf(words[1:]...)})
		}
	}
	return d
}
