package host

import (
	"errors"
	"net/netip"

	"golang.org/x/sys/unix"
)

// StrictReversePath reports whether sysctl rp_filter drops IPv4 packets that arrive on an interface through which the
// host would not answer. The kernel uses the larger of the interface's value and that of "all".
func StrictReversePath(name string) bool {
	own, _ := Sysctl("net/ipv4/conf/" + name + "/rp_filter")
	all, _ := Sysctl("net/ipv4/conf/all/rp_filter")
	return max(own, all) == "1"
}

// RefusesSource reports whether the kernel drops an IPv4 packet to an address of this host for its source, when it
// arrives on the interface with that index.
func RefusesSource(from, to netip.Addr, index int) (bool, error) {
	_, err := RouteOf(Packet{To: to, From: from, In: index})
	if errors.Is(err, unix.EXDEV) || errors.Is(err, unix.EINVAL) { // which one depends on the kernel's version
		return true, nil
	}
	return false, err
}
