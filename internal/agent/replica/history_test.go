package replica

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// TestOriginBeforeTheMembersAreKnown checks that an ordinary change needs no new level while this node does not
// know whether all members support it. A change that needs the level anyway gets a timestamp.
func TestOriginBeforeTheMembersAreKnown(t *testing.T) {
	machine := fsm.New(nil)
	node, err := cluster.New(cluster.Config{
		Cluster: "test", Node: "d1", DataDir: t.TempDir(), Address: netip.MustParseAddr("127.0.0.1"), Port: 17400, GossipPort: 17401,
		FSM: machine, MaxCommand: fsm.MaxCommandSize, Applied: func() uint64 { return 0 },
	})
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close()
	r := New(Config{Name: "d1", Node: node, Machine: machine})
	if c := r.withOrigin(fsm.Command{Request: fsm.Replace{}}, "x"); c.Level() != 0 {
		t.Errorf("an ordinary change needs level %d", c.Level())
	}
	if c := r.withOrigin(fsm.Command{Request: fsm.Replace{}, Confirm: 300}, "x"); c.Time.IsZero() {
		t.Error("a change that waits for its confirmation has no time")
	}
}

func TestLongRollbackMessage(t *testing.T) {
	message := rollbackMessage(7, strings.Repeat("é", fsm.MaxMessage/2))
	if _, err := (fsm.Command{ID: "a", Message: message, Request: fsm.Rollback{To: 7}}).Encode(); err != nil {
		t.Error(err)
	}
}

func TestInitialVIPsRemoveNothingOfABackup(t *testing.T) {
	saved, err := ipvs.Document{VIPs: &ipvs.VIPs{Listed: true, List: []ipvs.VIP{{Prefix: netip.MustParsePrefix("10.0.0.1/32")}}}}.Table()
	if err != nil {
		t.Fatal(err)
	}
	if c := new(changeHistory).of([]*fsm.Revision{{Number: 1, Table: saved}, {Number: 2, By: initialAuthor}})[1]; c.vips != nil {
		t.Errorf("%+v", c.vips)
	}
}
