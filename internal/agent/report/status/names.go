package status

import (
	"cmp"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/reply"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// reportNamesakes adds a fault for each name that several members have.
func reportNamesakes(status *api.NodeStatus, state cluster.State) {
	for _, m := range state.Members {
		if f := reply.SameName(state, m.Name); f != nil {
			status.Faults = join(status.Faults, *f)
		}
	}
}

// judgeByID is judge for members whose names may be the same. The rules tell members apart by name, so these go by
// their ids meanwhile. The texts keep the ids; the fields for programs get the names back.
func (v view) judgeByID(s *api.Status) (mayBeAMove bool) {
	names := map[string]string{} // by id
	for _, m := range v.state.Members {
		if m.Waiting == "" && reply.SameName(v.state, m.Name) != nil {
			names[m.ID] = m.Name
		}
	}
	if len(names) == 0 {
		return v.judge(s)
	}
	mayBeAMove = v.namedByID(names).judge(s)
	restore := func(owner *api.Serving, lists ...[]string) {
		if owner != nil {
			owner.Node = cmp.Or(names[owner.Node], owner.Node)
		}
		for _, list := range lists {
			for i, id := range list {
				list[i] = cmp.Or(names[id], id)
			}
		}
	}
	restore(s.Serving)
	for _, g := range append([]api.GroupSummary{*s.Default}, s.Groups...) {
		restore(g.Owner, g.Serving, g.Reserve, g.Withdrawn, g.Unknown, g.Standby)
	}
	for _, f := range s.Faults {
		restore(nil, f.Nodes)
	}
	return mayBeAMove
}

// namedByID returns a copy of v in which the members with these ids have them as their names.
func (v view) namedByID(ids map[string]string) view {
	rename := func(name *string, id string) {
		if ids[id] != "" {
			*name = id
		}
	}
	serving := func(s *api.Serving, id string) *api.Serving {
		if s != nil {
			s = new(*s)
			rename(&s.Node, id)
		}
		return s
	}
	v.nodes, v.state.Members, v.state.Groups = slices.Clone(v.nodes), slices.Clone(v.state.Members), slices.Clone(v.state.Groups)
	rename(&v.state.ActiveName, v.state.Active)
	rename(&v.state.Pair.PeerName, v.state.Pair.Peer)
	for i, g := range v.state.Groups {
		rename(&v.state.Groups[i].OwnerName, g.Owner)
	}
	for i, m := range v.state.Members {
		if m.Local {
			rename(&v.node, m.ID)
		}
		n := &v.nodes[i]
		rename(&v.state.Members[i].Name, m.ID)
		rename(&n.Name, m.ID)
		n.Serving, n.Groups = serving(n.Serving, m.ID), slices.Clone(n.Groups)
		for j, g := range n.Groups {
			if g.Share != nil {
				n.Groups[j].Share = new(*g.Share)
				n.Groups[j].Share.Serving = serving(g.Share.Serving, m.ID)
			}
		}
	}
	return v
}
