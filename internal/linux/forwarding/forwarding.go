// Package forwarding names the sysctl without which a director drops the replies of masq servers. It builds on every
// system, because clients give that name in their advice.
package forwarding

import (
	"strings"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Sysctl returns the name for a family, as sysctl(8) takes it.
func Sysctl(f ipvs.Family) string {
	if f == ipvs.IPv6 {
		return "net.ipv6.conf.all.forwarding"
	}
	return "net.ipv4.ip_forward"
}

// Path returns the same name below /proc/sys.
func Path(f ipvs.Family) string { return strings.ReplaceAll(Sysctl(f), ".", "/") }
