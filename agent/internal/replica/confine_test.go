package replica

import (
	"net/netip"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/api"
	"github.com/ipvs-ha/ipvs-ha/internal/impact"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestOnlyAnUnlimitedCallerMayCutOffAMember(t *testing.T) {
	scope, _ := ipvs.ParseScope("10.9.0.0/24")
	plan := api.Plan{Warnings: []api.Warning{{Code: impact.NodeAddress, Blocks: true}}}
	if err := confine(scope, ipvs.Table{}, ipvs.Table{}, plan); api.KindOf(err) != api.Forbidden {
		t.Errorf("a limited caller: %v", err)
	}
	if err := confine(nil, ipvs.Table{}, ipvs.Table{}, plan); err != nil {
		t.Errorf("another caller: %v", err)
	}
}

func TestALimitedCallerTakesNoOtherAddressForSNAT(t *testing.T) {
	scope, _ := ipvs.ParseScope("10.9.0.64/28")
	with := func(key, source string) ipvs.Table {
		k, _ := ipvs.ParseServiceKey(key)
		return ipvs.TableOf(ipvs.Service{Key: k, SNAT: ipvs.SNAT{Address: netip.MustParseAddr(source)}})
	}
	before := with("tcp://10.9.0.65:80,443", "10.9.0.100")
	for source, forbidden := range map[string]bool{"10.9.0.66": false, "10.9.0.100": false, "10.9.0.101": true} {
		if err := confine(scope, before, with("tcp://10.9.0.65:80,443,8443", source), api.Plan{}); (err != nil) != forbidden {
			t.Errorf("%s: %v", source, err)
		}
	}
}
