package host

import (
	"os"
	"slices"
	"strings"
)

// Unprivileged reports whether this process is in another user namespace than the initial one, as in an
// unprivileged container. Not even root may use IPVS there.
func Unprivileged() bool {
	ids, err := os.ReadFile("/proc/self/uid_map")
	return err == nil && !slices.Equal(strings.Fields(string(ids)), []string{"0", "0", "4294967295"})
}
