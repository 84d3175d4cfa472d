package connsync

import (
	"net/netip"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/fault"
)

func TestOtherMaster(t *testing.T) {
	other := otherMaster{from: netip.MustParseAddr("10.9.0.51"), id: 141}
	const want = "10.9.0.51 is sending sync messages with this cluster's sync id, 141, and standbys of both clusters may take them; set a different sync.id in the table of one cluster; if 10.9.0.51 is a director of this cluster, run ipvs-ha release there"
	if f := other.fault(); f.Code != fault.SyncID || f.Message+"; "+f.Remedy != want {
		t.Errorf("%+v, want %s", f, want)
	}
}
