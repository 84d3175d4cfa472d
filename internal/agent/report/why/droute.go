package why

import (
	"fmt"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// judgeOwnAddress explains that the client is a real server with the VIP on its own lo, so that its packets never leave it.
func (d diagnosis) judgeOwnAddress(f *findings) {
	if len(d.flows) > 0 || d.director || d.key.FWMark != 0 {
		return
	}

	hasVIP := func(one ipvs.Destination) bool { return one.Addr.Addr() == d.client && one.Forward != ipvs.Masq }
	for s := range d.table.Services() {
		if s.Key.FWMark == 0 && s.Key.Addr == d.key.Addr && slices.ContainsFunc(s.Destinations, hasVIP) {
			f.cause(api.CauseOwnAddress,
				fmt.Sprintf("%s is a real server of %s, and so has %s itself: its connections to that address never leave it", d.client, s.Key, d.key.Addr),
				"give the services that real servers call a second VIP, or try from another host")
			return
		}
	}
}
