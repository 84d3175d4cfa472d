package nodefiles

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/ipvs-ha/ipvs-ha/internal/text/lazy"
	"github.com/ipvs-ha/ipvs-ha/internal/text/typed"
)

// plainUnit matches the names that YAML needs no quotes for.
var plainUnit = lazy.MustCompile(`^[\w.@-]+$`)

// ProgramUnits returns the systemd units of programs, each once. "none" stands for no program.
func ProgramUnits(names []string) (units []string, err error) {
	if slices.Equal(names, []string{"none"}) {
		return nil, nil
	}
	for _, name := range names {
		unit, err := unitOf(name)
		if err != nil {
			return nil, err
		}
		if !slices.Contains(units, unit) {
			units = append(units, unit)
		}
	}
	return units, nil
}

// unitOf completes a name as systemctl does: without the suffix of a unit, it is a service.
func unitOf(name string) (string, error) {
	const remedy = "name a systemd unit, such as haproxy or haproxy.service"
	switch {
	case strings.TrimSpace(name) == "":
		return "", errors.New("the name is empty; " + remedy)
	case name == "none":
		return "", errors.New("none contradicts the other programs; leave it out")
	case strings.ContainsAny(name, "={"): // not quoted, because an entry may have a password
		return "", errors.New("the value is an entry of track, not a name; give it to --track")
	case strings.ContainsAny(name, ", ") && !strings.Contains(name, "/"):
		return "", fmt.Errorf("%q is not one name; %s, and repeat the flag for each further program", name, remedy)
	}
	unit, err := typed.Unit(name)
	if err = cmp.Or(err, typed.CheckUnit(name)); err != nil {
		return "", err
	}
	return unit, nil
}

// ProgramEntry returns the recommended entry of "track" for a unit.
func ProgramEntry(unit string) string {
	if !plainUnit().MatchString(unit) {
		unit = strconv.Quote(unit)
	}
	return "{unit: " + unit + ", at_once: true, on_crash: move}"
}

// programOf returns the name for which --program writes that entry, in whatever layout, or "".
func programOf(entry string) string {
	var has, want map[string]any
	if yaml.Unmarshal([]byte(entry), &has) != nil {
		return ""
	}
	unit, _ := has["unit"].(string)
	if yaml.Unmarshal([]byte(ProgramEntry(unit)), &want) != nil || !reflect.DeepEqual(has, want) {
		return ""
	}
	for _, name := range []string{strings.TrimSuffix(unit, ".service"), unit} {
		if completed, _ := unitOf(name); completed == unit {
			return name
		}
	}
	return ""
}

// trackFlags returns the flags that give another node these entries. Only with --program does setup examine that node's
// units. It writes them first, so a later one stays with --track, which keeps the order.
func trackFlags(entries []string) (flags string) {
	for ; len(entries) > 0 && programOf(entries[0]) != ""; entries = entries[1:] {
		flags += " --program " + Quote(programOf(entries[0]))
	}
	for _, entry := range entries {
		flags += " --track " + Quote(entry)
	}
	return flags
}

// plainEntry matches an entry with one key, which has no password.
var plainEntry = lazy.MustCompile(`^\{(process|unit|interface|file|gateway|tcp): [^,*]+\}$`)

// PlainEntries returns the entries that --program or a KEY=VALUE of --track can have written. The others may be one host's own.
func PlainEntries(entries []string) []string {
	return slices.DeleteFunc(slices.Clone(entries), func(entry string) bool {
		return programOf(entry) == "" && !plainEntry().MatchString(entry)
	})
}
