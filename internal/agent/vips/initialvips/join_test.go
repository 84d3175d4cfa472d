package initialvips

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
)

func TestRemedyOffersToJoin(t *testing.T) {
	p := netip.MustParsePrefix("10.9.0.100/32")
	f := heldElsewhere([]netip.Prefix{p}, []impact.Member{{Answer: impact.Answer{p.Addr(): {Rival: "02:00:00:00:00:09"}}}})
	if join := strings.Index(f.Remedy, "ipvs-ha members add"); join < 0 || join > strings.Index(f.Remedy, "remove the address") {
		t.Errorf("remedy: %s", f.Remedy)
	}
}
