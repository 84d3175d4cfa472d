package members

import (
	"bytes"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ipvs-ha/ipvs-ha/cluster"
)

func TestPrintRecovery(t *testing.T) {
	d1 := cluster.Member{Name: "d1", ID: "a1", Voter: true, Local: true}
	d2 := cluster.Member{Name: "d2", ID: "a2", Voter: true}
	w := cluster.Member{Name: "w1", ID: "a3", Voter: true, Witness: true}
	d4 := cluster.Member{Name: "a4", ID: "a4"}
	var out bytes.Buffer
	printRecovery(&out, "lb", &cluster.Recovery{
		ClusterID: "c0", Node: d1, Members: []cluster.Member{d4, d1, d2, w}, Dead: []cluster.Member{d2, w},
		Others: []cluster.Member{d4}, LastIndex: 120, LastTerm: 7,
	})
	want := `Cluster lb (id c0). The log of d1 ends at term 7, index 120.

members before  a4, non-voter; d1 (a1); d2 (a2); w1 (a3), witness
dead            d2 (a2); w1 (a3), witness
members after   d1, with a new cluster id

Writes that only the dead members have are lost, even acknowledged ones.
If dead members are still running, or restart with their old data directories, two clusters may serve the VIPs.
Not in the new cluster: a4, non-voter. Do not run recover there. Empty their data directories before they join.
`
	if diff := cmp.Diff(want, out.String()); diff != "" {
		t.Errorf("(-want +got)\n%s", diff)
	}
}
