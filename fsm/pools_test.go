package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"net/netip"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func pooled() Replace {
	pool, _ := ipvs.SNATFrom(netip.MustParseAddr("10.9.0.102"), netip.MustParseAddr("10.9.0.101"))
	return Replace{Services: []ipvs.Service{{Key: listKey("80,443"), SNAT: pool}}}
}

func TestPoolsNeedTheirLevel(t *testing.T) {
	s, large := pooled().Services[0], largeDocument(1)
	large.Services = append([]ipvs.Service{s}, large.Services...)
	for i, c := range []Command{
		{Request: Edit{{Op: ipvs.AddService, Key: s.Key, Service: &s}}},
		{Request: pooled()},
		{Request: pooled(), Only: ipvs.Scope{{Service: s.Key}}, Team: ipvs.Scope{{Service: s.Key}}},
		{Request: Replace(*large)},
		{Request: backupOf(t, machineWith(t, 1, Raise(levelPools), pooled(), Replace{}).State(), "id").Restore(false)},
	} {
		m := machineWith(t, 1, Raise(levelTeams))
		c.ID = "x"
		var result Result
		for _, entry := range entries(t, c, smallParts) {
			if result = apply(t, m, m.State().Index()+1, entry); result.Rejected != nil {
				break
			}
		}
		if c.Level() != levelPools || result.Rejected == nil || !errors.Is(result.Rejected, ErrLevel) || m.State().Answered(c.ID) {
			t.Errorf("command %d, %T, has level %d: %v", i, c.Request, c.Level(), result.Rejected)
		}
	}
}

func TestPoolsAreStored(t *testing.T) {
	m := machineWith(t, 1, Raise(levelPools), lists("80,443"))
	c := Command{ID: "pool", Request: pooled()}
	if result := submit(t, m, c); result.Rejected != nil {
		t.Fatal(result.Rejected)
	}
	var snapshot bytes.Buffer
	if err := writeSnapshot(&snapshot, m.State()); err != nil {
		t.Fatal(err)
	}
	checkGolden(t, "command-v1-pools.json", fmt.Appendf(nil, "%s\n", encode(t, c)))
	checkGolden(t, "snapshot-v1-pools.jsonl", snapshot.Bytes())
	checkGolden(t, "digest-pools.txt", fmt.Appendln(nil, digestFromScratch(m.State())))
	restored := machineWith(t, 1, Raise(levelPools), backupOf(t, m.State(), "id").Restore(false)).State().Table()
	if !restored.UsesSNATPool() || !restored.Equal(m.State().Table()) {
		t.Errorf("restored: %+v", restored.Document())
	}
}
