package withheld

import (
	"path"
	"regexp"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/typed"
)

var (
	// These programs have no option that takes a password.
	takeNoPassword = []string{"systemctl", "service", "killall", "pgrep", "pidof", "pkill"}
	precedesValue  = regexp.MustCompile(`(?i)^-|pass|auth|secret|token|key`)
	unitName       = regexp.MustCompile(`^\w[\w.-]*$`)
)

// WithoutNames returns command without the arguments that are no secret: verbs such as start, the units after a verb of
// systemctl, and the names that the status shows anyway. What follows an option stays, because it may be a password that
// happens to be such a word.
func WithoutNames(command, names []string) []string {
	rest, program := []string{command[0]}, path.Base(command[0])
	unitsFollow := false
	for i, argument := range command[1:] {
		mayBeValue := i > 0 && precedesValue.MatchString(command[i]) && !slices.Contains(takeNoPassword, program)
		switch {
		case program == "sudo" && slices.Contains(takeNoPassword, path.Base(argument)):
			program = path.Base(argument)
		case mayBeValue:
			rest = append(rest, argument)
		case typed.IsVerb(argument):
			unitsFollow = program == "systemctl"
		case unitsFollow && unitName.MatchString(argument):
		case !slices.Contains(names, argument) && !slices.Contains(names, argument+".service"):
			rest = append(rest, argument)
		}
	}
	return rest
}
