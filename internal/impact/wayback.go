package impact

import (
	"fmt"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// WayBack says how to prepare a real server so that its replies for the virtual address reach the client.
func WayBack(server ipvs.Destination, virtual, client string) string {
	host := server.Addr.Addr()
	switch server.Forward {
	case ipvs.Masq:
		return fmt.Sprintf("on %s, route packets to %s through a virtual address of the directors", host, client)
	case ipvs.Tunnel:
		return fmt.Sprintf("on %s, set up the tunnel interface with rp_filter=0, add %s to it or to lo, and check the route to %s", host, virtual, client)
	}
	return fmt.Sprintf("on %s, add %s to lo, and check the route to %s", host, virtual, client)
}
