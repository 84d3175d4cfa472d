package newvips

import (
	"net/netip"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestOnlyNewAddressesOfGroupsWait(t *testing.T) {
	inSite(t, func(s *site) {
		s.set(world{d2: Answer{Occupied: []netip.Addr{old, fresh}}})
		for _, name := range []string{"web", "renamed"} {
			s.write(ipvs.Document{Groups: ipvs.Groups{{Name: name, VIPs: []netip.Addr{old, fresh}}}})
			s.after(time.Minute, waits)
		}
		s.set(world{})
		s.after(lastPause, both)
	})
}
