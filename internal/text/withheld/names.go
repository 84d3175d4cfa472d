package withheld

import (
	"path"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/text/lazy"
	"github.com/ipvs-ha/ipvs-ha/internal/text/typed"
)

var (
	// These programs have no option that takes a password.
	takeNoPassword = []string{"systemctl", "service", "killall", "pgrep", "pidof", "pkill"}
	precedesValue  = lazy.MustCompile(`(?i)^-|pass|auth|secret|token|key`)
	unitName       = lazy.MustCompile(`^\w[\w.-]*$`)
)

// WithoutNames returns command without the arguments that are no secret: verbs such as start, the units after a verb of
// systemctl, and the names that the status shows anyway. What follows an option stays, because it may be a password that
// happens to be such a word.
func WithoutNames(command, names []string) []string {
	start := programIndex(command)
	rest, program := slices.Clone(command[:start+1]), path.Base(command[start])
	unitsFollow := false
	for i := start + 1; i < len(command); i++ {
		argument := command[i]
		if !unitName().MatchString(argument) && !strings.HasPrefix(argument, "-") {
			// Another command may follow by mistake, as after &&.
			program, unitsFollow = "", false
		}
		mayBeValue := i > start+1 && precedesValue().MatchString(command[i-1]) && !slices.Contains(takeNoPassword, program)
		switch {
		case mayBeValue:
			rest = append(rest, argument)
		case typed.IsVerb(argument):
			unitsFollow = program == "systemctl"
		case unitsFollow && unitName().MatchString(argument):
		case !slices.Contains(names, argument) && !slices.Contains(names, argument+".service"):
			rest = append(rest, argument)
		}
	}
	if start > 0 {
		return slices.Delete(rest, start, start+1)
	}
	return rest
}

// programIndex returns the place of the program that sudo runs, if that takes no password. Otherwise it returns 0.
func programIndex(command []string) int {
	if path.Base(command[0]) != "sudo" {
		return 0
	}
	for i := 1; i < len(command); i++ {
		switch argument := command[i]; {
		case argument == "-u", argument == "-g":
			i++
		case strings.HasPrefix(argument, "-"):
		case slices.Contains(takeNoPassword, path.Base(argument)) && !strings.Contains(argument, "="):
			return i
		default:
			return 0
		}
	}
	return 0
}
