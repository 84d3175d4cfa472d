package nodetest

import (
	"testing"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Apply replaces the table with one in YAML, and ends the wait of the addresses that change groups. It asks no member.
func (n *Node) Apply(t testing.TB, table string) fsm.State {
	t.Helper()
	handler := n.handler
	defer func() { n.handler = handler }()
	n.handler = func(string, string, []byte) ([]byte, error) { return []byte("{}"), nil }
	doc, err := configs.ParseTable([]byte(table), "table")
	if err == nil {
		_, err = n.Replica.Write(t.Context(), api.Write{ID: api.NewID(), Replace: &doc, Wait: api.WaitNone, AllowDeletes: new(ipvs.MaxServices)})
	}
	if since := n.Replica.State().Slots().Since(); err == nil && since != 0 {
		_, _, err = n.Replica.Propose(t.Context(), fsm.Command{V: fsm.Version, ID: api.NewID(), Request: fsm.Placed(since)})
	}
	if err != nil {
		t.Fatal(err)
	}
	return n.Replica.State()
}
