package turn

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// checkName returns an absentError if the name of this node may mean another member, which the turn would then drain
// or overlook. The name is from the file, and the agent may still run under a former one.
func (t *Turn) checkName(status api.Status) error {
	bearers := slices.DeleteFunc(slices.Clone(status.Nodes), func(n api.NodeStatus) bool {
		return n.Name != t.Node || !n.Voter && n.State == api.StateUnreachable // it may be waiting to replace this node
	})
	own := slices.IndexFunc(status.Nodes, func(n api.NodeStatus) bool { return t.Address != "" && n.Address == t.Address })
	// The file's address may be copied too. An agent on another host, as behind a forwarded socket, is not this node.
	if t.onThisHost(status.AnsweredBy) && (own < 0 || !t.onThisHost(t.Address)) {
		own = slices.IndexFunc(status.Nodes, func(n api.NodeStatus) bool { return n.Address == status.AnsweredBy })
	}
	switch {
	case len(bearers) > 1:
		return absentError{fmt.Errorf("the members at %s and %s both have that name; give one of them another with the key node, and restart its agent without ipvs-ha turn", bearers[0].Address, bearers[1].Address)}
	case len(bearers) == 1 && own >= 0 && status.Nodes[own].Name != t.Node:
		return absentError{fmt.Errorf("that is the name of the member at %s, and this node runs as %s; correct the key node in the configuration", bearers[0].Address, status.Nodes[own].Name)}
	}
	return nil
}

func (t *Turn) onThisHost(address string) bool {
	a, err := netip.ParseAddrPort(address)
	return err == nil && t.IsLocal != nil && t.IsLocal(a.Addr())
}
