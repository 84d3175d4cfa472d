package e2e_test

import (
	"errors"
	"fmt"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// ownedGroups are the keys of a table with two groups that have one owner, and with a VIP in the default group.
const groupsTable = `
vips: [{address: 10.9.0.103}]
groups:
  a: {vips: [10.9.0.100], prefer: [d1]}
  b: {vips: ["2001:db8::100"], prefer: [d2]}
`

var (
	groupNames = []string{api.DefaultGroup, "a", "b"}
	groupVIPs  = map[string]string{api.DefaultGroup: "10.9.0.103", "a": pairVIP, "b": pairVIP6}
)

// groupState is that of the option ownedGroups.
type groupState struct {
	groupKeys string            // that startWith adds to a table
	watched   map[string]*probe // by group
}

func (l *lab) addGroups() {
	l.groupKeys = groupsTable
	if l.programs != nil {
		l.groupKeys, l.groups = natGroups, []string{"a", "b"}
	}
}

// owners names the owner of each group.
type owners map[string]*node

// watchGroups starts a probe for each group.
func (l *lab) watchGroups(every time.Duration) {
	l.t.Helper()
	l.watched = map[string]*probe{}
	for i, group := range groupNames {
		l.watched[group] = l.newProbeEvery(every, 1+i, groupVIPs[group], "eth0")
	}
	l.probe = l.watched["a"] // some faults look at it
}

// awaitOwners waits until each of the groups has an owner, and every other director could take it over.
func (l *lab) awaitOwners(groups ...string) (found owners) {
	l.t.Helper()
	l.await("owner and standbys of each group", func() error {
		for _, n := range l.nodes {
			n.revive()
			if n.isHalf() && n.paired() != nil {
				return fmt.Errorf("%s: %w", n.name, n.paired())
			}
		}
		s, err := l.nodes[0].status()
		if err != nil || s.Leader == "" || len(s.Nodes) != len(l.nodes) {
			return fmt.Errorf("leader %q, %d nodes, %v", s.Leader, len(s.Nodes), err)
		}
		found = owners{}
		for _, group := range groups {
			owner := s.Owner(group)
			if owner == nil || owner.Alone || group == api.DefaultGroup && owner.Node != s.Leader {
				return fmt.Errorf("%s leads, and the owner of %s is %+v", s.Leader, group, owner)
			}
			found[group] = l.node(owner.Node)
			for _, n := range s.Nodes {
				if n := n.For(group); !n.Voter || !n.Eligible || !l.vipOnly && (n.Connections == nil || !n.Connections.Known) {
					return fmt.Errorf("%s for %s: %+v; connections: %+v", n.Name, group, n, n.Connections)
				}
			}
		}
		return nil
	})
	return found
}

// awaitCalmGroups waits for awaitOwners, and until the probes agree.
func (l *lab) awaitCalmGroups() (found owners) {
	l.t.Helper()
	l.await("probes that agree with the status", func() error {
		found = l.awaitOwners(groupNames...)
		for group, p := range l.watched {
			if p.owner() != found[group].name || p.stayed() < stay {
				return fmt.Errorf("%s owns %s, but %q has had it for %v", found[group].name, group, p.owner(), p.stayed())
			}
		}
		return nil
	})
	return found
}

// arrange leaves the group hit where it is, and gives the other one to another director. The owner of hit leads or not.
func (l *lab) arrange(hit, other string, leads bool) (found owners) {
	l.t.Helper()
	l.await("groups on different directors", func() error {
		found = l.awaitCalmGroups()
		want := owners{other: found[other]}
		if found[other] == found[hit] {
			want[other] = l.others(found[hit])[0]
		}
		if want[api.DefaultGroup] = want[other]; leads {
			want[api.DefaultGroup] = found[hit]
		}
		var err error
		for group, n := range want {
			if found[group] != n {
				out, _ := n.ha("transfer", n.name, "--group", group)
				err = errors.Join(err, fmt.Errorf("%s was not on %s: %s", group, n.name, out))
			}
		}
		return err
	})
	return found
}
