package host

import (
	"errors"
	"net/netip"

	"golang.org/x/sys/unix"
)

// RefusesSource reports whether the kernel drops an IPv4 packet to an address of this host for its source, when it
// arrives on the interface with that index.
func RefusesSource(from, to netip.Addr, index int) (bool, error) {
	_, err := RouteOf(Packet{To: to, From: from, In: index})
	if errors.Is(err, unix.EXDEV) || errors.Is(err, unix.EINVAL) { // which one depends on the kernel's version
		return true, nil
	}
	return false, err
}
