package servers

import (
	"net/netip"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// commitAll applies requests to m.
func commitAll(t *testing.T, m *fsm.Machine, requests ...fsm.Request) {
	t.Helper()
	for _, request := range requests {
		entries, err := fsm.Command{ID: "a", Request: request}.Entries()
		if err != nil {
			t.Fatal(err)
		}
		for _, entry := range entries {
			log := &raft.Log{Type: raft.LogCommand, Index: m.State().Index() + 1, Data: entry}
			if result, err := fsm.DecodeResult(m.Apply(log).([]byte)); err != nil || result.Rejected != nil {
				t.Fatal(result.Rejected, err)
			}
		}
	}
}

// TestNextReports checks that the log gets the verdicts for services of all sizes, in only a few reports.
func TestNextReports(t *testing.T) {
	m := fsm.New(nil)
	table := fsm.Replace{}
	var own []ipvs.ServiceVerdict
	for n, size := range []int{10, ipvs.MaxServiceDestinations, 10, 2 * fsm.MaxReport} {
		s := ipvs.Service{Key: ipvs.ServiceMarked(ipvs.IPv4, uint32(n+1)), Scheduler: "rr", Checks: "ping"}
		v := ipvs.ServiceVerdict{Key: s.Key}
		for i := range size {
			addr := netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 9, byte(i >> 8), byte(i)}), 80)
			s.Destinations = append(s.Destinations, ipvs.Destination{Addr: addr, Weight: 1})
			v.Shares = append(v.Shares, ipvs.Share{Address: addr})
		}
		table.Services, own = append(table.Services, s), append(own, v)
	}
	commitAll(t, m, fsm.Raise(1), table)
	verdicts := ipvs.Verdicts{}.With(own...)
	for range 10 {
		for _, report := range nextReports(1, m.State().Effective().Verdicts(), verdicts) {
			commitAll(t, m, report)
		}
	}
	if left := m.State().Effective().Verdicts().Difference(verdicts); len(left) > 0 {
		t.Errorf("after ten rounds, the log lacks the verdicts for %d services, first %s", len(left), left[0].Key)
	}
}
