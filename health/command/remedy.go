package command

import (
	"errors"
	"os"
	"regexp"

	"golang.org/x/sys/unix"
)

// limitedHeader marks the responses of a checker that lacks some of root's rights.
const limitedHeader = "Ipvs-Ha-Limited"

// limited reports whether commands lack some of root's rights. The unit's sandbox forbids new privileges even to root.
func limited() bool {
	forbidden, _ := unix.PrctlRetInt(unix.PR_GET_NO_NEW_PRIVS, 0, 0, 0, 0)
	return os.Geteuid() != 0 || forbidden == 1
}

// denied matches the C library's words for missing rights. The checker sets no locale.
var denied = regexp.MustCompile(`Permission denied|Read-only file system|Operation not permitted`)

// limitedError is a failure that the checker's limits may have caused.
type limitedError struct{ error }

// Unwrap returns the failure.
func (e limitedError) Unwrap() error { return e.error }

// Remedy returns advice if the checker's limits may have caused an error of a Client, or else "". That is so if the
// command has never passed within those limits, or complains of missing rights.
func Remedy(err error) string {
	if !errors.As(err, new(limitedError)) {
		return ""
	}
	return "the command may lack rights: by default it cannot write files, start services, or see /home, /root, /tmp and others' processes, " +
		"and ping needs the sysctl net.ipv4.ping_group_range; repair it, or run there: ipvs-ha checker privileges root"
}
