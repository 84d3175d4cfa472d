package servers

import (
	"encoding/json"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica/nodetest"
)

type nodeWithID struct {
	peers.Node
	id string
}

func (n nodeWithID) ID() string { return n.id }

// namesakes is a cluster whose members all have the name d1.
type namesakes struct{ peers.Node }

func (n namesakes) State() cluster.State {
	state := n.Node.State()
	for i := range state.Members {
		state.Members[i].Name = "d1"
	}
	if state.Active != "" {
		state.ActiveName = "d1"
	}
	return state
}

func TestOneOfThreeNamesakesStandsAside(t *testing.T) {
	node := namesakes{nodetest.New(func(string, string, []byte) ([]byte, error) {
		return json.Marshal(Shortfall{Able: true, Missed: 1})
	})}
	for id, want := range map[string]bool{"d1": true, "d2": false, "d3": false} {
		c := &Checker{name: "d1", node: nodeWithID{node, id}}
		c.SetAble(true)
		c.short.missed.Store(1)
		if got := c.mayStandAside(t.Context()); got != want {
			t.Errorf("%s stands aside: %t", id, got)
		}
	}
}

func TestALostHostIsBorrowedFromANamesake(t *testing.T) {
	c := newPingedCluster(t)
	c.d1.node = namesakes{c.node}
	c.lose(c.d2)
	c.expect("after the namesake has lost it", syslogHost, true)
}
