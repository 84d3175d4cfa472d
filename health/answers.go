package health

import (
	"fmt"
	"net/netip"
	"os"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// CheckAnswers returns an error if this host would drop the replies from server to probes through a
// service. The source of these replies is the service's address. If this host also has that address,
// the kernel drops them as forged, unless the sysctl accept_local is 1 on the interface to server.
// This sysctl is the administrator's decision, so ipvs-ha does not set it. IPv6 services need no
// sysctl.
//
// CheckAnswers takes a few system calls. It works in the network namespace of the current thread.
func CheckAnswers(service, server netip.Addr) error {
	if !service.Is4() {
		return nil
	}
	local, err := netlink.RouteGet(service.AsSlice())
	if err != nil || len(local) == 0 || local[0].Type != unix.RTN_LOCAL {
		return nil // a probe reports a missing route itself
	}
	way, err := netlink.RouteGet(server.AsSlice())
	if err != nil || len(way) == 0 {
		return nil
	}
	link, err := netlink.LinkByIndex(way[0].LinkIndex)
	if err != nil {
		return fmt.Errorf("find the interface to %s: %w", server, err)
	}
	name := link.Attrs().Name
	for _, scope := range []string{"all", name} { // either is enough
		value, err := os.ReadFile("/proc/sys/net/ipv4/conf/" + scope + "/accept_local")
		if err != nil {
			return fmt.Errorf("check whether answers to probes through a service arrive: %w", err)
		}
		if strings.TrimSpace(string(value)) != "0" {
			return nil
		}
	}
	escaped := strings.ReplaceAll(name, ".", "/") // as sysctl expects
	return fmt.Errorf("the kernel drops the answers: run sysctl -w net.ipv4.conf.%s.accept_local=1", escaped)
}
