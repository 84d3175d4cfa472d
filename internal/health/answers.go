package health

import (
	"fmt"
	"net/netip"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
)

// CheckAnswers returns an error if this host would drop the replies from server to probes through a
// service. The source of these replies is the service's address. If this host also has that address,
// the kernel drops them as forged, unless the sysctl accept_local is 1 on the interface to server.
// This sysctl is the administrator's decision, so ipvs-ha does not set it. IPv6 services need no
// sysctl.
//
// CheckAnswers takes a few system calls. It works in the network namespace of the current thread.
func CheckAnswers(service, server netip.Addr) error {
	if !service.Is4() || !host.IsLocal(service) {
		return nil
	}
	way, err := host.RouteOf(host.Packet{To: server})
	if err != nil {
		return nil // a probe reports a missing route itself
	}
	link, err := host.LinkAt(way.Index)
	if err != nil {
		return fmt.Errorf("find the interface to %s: %w", server, err)
	}
	for _, scope := range []string{"all", link.Name} { // either is enough
		value, err := host.Sysctl("net/ipv4/conf/" + scope + "/accept_local")
		if err != nil {
			return fmt.Errorf("check whether answers to probes through a service arrive: %w", err)
		}
		if value != "0" {
			return nil
		}
	}
	escaped := strings.ReplaceAll(link.Name, ".", "/") // as sysctl expects
	return fmt.Errorf("the kernel drops the answers: run sysctl -w net.ipv4.conf.%s.accept_local=1", escaped)
}
