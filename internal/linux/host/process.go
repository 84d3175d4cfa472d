package host

import (
	"fmt"

	"golang.org/x/sys/unix"
)

// Unprivileged reports whether this process is in another user namespace than the initial one, as in an
// unprivileged container. Not even root may use IPVS or BPF there.
func Unprivileged() bool {
	const initial = 0xEFFFFFFD // PROC_USER_INIT_INO
	var namespace unix.Stat_t
	return unix.Stat("/proc/self/ns/user", &namespace) == nil && namespace.Ino != initial
}

// Capabilities has one bit for each capability.
type Capabilities uint64

// OwnCapabilities returns the effective capabilities of the calling thread.
func OwnCapabilities() Capabilities {
	var sets [2]unix.CapUserData
	_ = unix.Capget(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &sets[0])
	return Capabilities(sets[1].Effective)<<32 | Capabilities(sets[0].Effective)
}

// Has reports whether c contains a capability, such as unix.CAP_BPF.
func (c Capabilities) Has(capability uint) bool { return c&(1<<capability) != 0 }

// A Release names a version of Linux, as "uname -r" does.
type Release string

// Linux returns the release of the running kernel.
func Linux() Release {
	var name unix.Utsname
	_ = unix.Uname(&name)
	return Release(unix.ByteSliceToString(name.Release[:]))
}

// AtLeast reports whether r is that version or a later one.
func (r Release) AtLeast(major, minor int) bool {
	var first, second int
	_, _ = fmt.Sscanf(string(r), "%d.%d", &first, &second)
	return first > major || first == major && second >= minor
}
