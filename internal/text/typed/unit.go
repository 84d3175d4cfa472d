package typed

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/text/lazy"
	"github.com/ipvs-ha/ipvs-ha/internal/text/limits"
)

const unitRemedy = "name a systemd unit, such as haproxy or haproxy.service"

var (
	unitTypes = []string{".service", ".socket", ".target", ".mount", ".timer", ".path", ".scope", ".slice", ".swap", ".automount", ".device"}
	// shortUnit matches what systemd accepts, except a first character that suggests a flag or a forgotten name.
	shortUnit = lazy.MustCompile(`^[\w\\][\w:.@\\-]*$`)
)

// HasUnitType reports whether name ends like the full name of a systemd unit.
func HasUnitType(name string) bool {
	return slices.Contains(unitTypes, path.Ext(name)) && name != path.Ext(name)
}

// Unit returns the full name of a systemd unit. As in systemctl, a name without the type of a unit is a service.
// Unlike systemctl, it refuses a path, because that of a program would become a mount that is never active.
func Unit(name string) (string, error) {
	unit := name
	if !HasUnitType(name) {
		unit += ".service"
	}
	switch {
	case strings.Contains(name, "/"):
		return "", fmt.Errorf("%q is a path; %s, or for a mount what systemd-escape --mangle prints", name, unitRemedy)
	case len(unit) > limits.UnixName:
		return "", fmt.Errorf("the unit's name has %d bytes, but systemd allows %d; %s", len(unit), limits.UnixName, unitRemedy)
	case unit == name && !strings.Contains(name, " "):
		// Older releases accept any such name.
		return unit, nil
	}
	return unit, CheckUnit(name)
}

// CheckUnit returns an error if no unit with that short or full name could run.
func CheckUnit(name string) error {
	template := name
	if HasUnitType(name) {
		template = strings.TrimSuffix(name, path.Ext(name))
	}
	switch {
	case !shortUnit().MatchString(name):
		return fmt.Errorf("%q is not the name of a program; %s", name, unitRemedy)
	case strings.HasSuffix(template, "@"):
		return fmt.Errorf("%q is a template, which cannot run; name its instance, as in %sNAME", name, template)
	}
	return nil
}
