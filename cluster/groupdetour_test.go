package cluster

import (
	"reflect"
	"testing"
	"time"
)

// apart returns two directors and a witness. d1 leads, and d2 owns both groups. The directors reach only the witness.
func apart(t *testing.T, e *estate) (d1, d2, witness *running) {
	_, nodes := three(t, func(c *Config) { c.Witness = c.Node == "d3"; e.give(c) })
	d1, d2, witness = nodes[0], nodes[1], nodes[2]
	eventually(t, "d1 leads", func() bool { return d1.Transfer(t.Context(), "d1") == nil && d1.State().IsLeader }, nodes...)
	e.move("a", witness, d2)
	e.move("b", witness, d2)
	d1.silent.Store(&d2.id)
	d2.silent.Store(&d1.id)
	d1.closeDialed()
	d2.closeDialed()
	time.Sleep(5 * time.Second)
	return d1, d2, witness
}

func TestGroupsOfDirectorsThatAreApart(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		e := newEstate(t)
		d1, d2, witness := apart(t, e)
		e.change("a", func(g *Group) { g.Fitness = Fitness{Class: 16, Reasons: []string{"ill"}} }, d2)
		e.owner("a", d1)
		e.refuses(witness, "a", "d2", ErrRefused, "d2 is less fit")

		for _, by := range []*running{witness, d1, d2} {
			for _, to := range []string{"d1", "d2"} {
				err := by.TransferGroup(t.Context(), "b", to)
				if owner, _ := e.watches["b"].held(); err != nil || owner != to {
					t.Fatalf("a transfer on %s to %s: %v; the owner is %q", by.cfg.Node, to, err, owner)
				}
			}
		}

		e.change("b", func(g *Group) { g.Fitness = Fitness{Barred: true} }, d1)
		if d1.GroupVacant("b") || witness.GroupVacant("b") {
			t.Error("a group with an owner is vacant")
		}
		d2.kill()
		eventually(t, "a vacancy", func() bool { return d1.GroupVacant("b") && witness.GroupVacant("b") }, d1, witness)
	})
}

func TestAnOwnerOutOfReachYieldsBeforeItsRemoval(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		e := newEstate(t)
		d1, d2, _ := apart(t, e)
		if err := d1.mover.askToYield(t.Context(), d1.entryOf(d2.id), "a removal"); err != nil {
			t.Fatal(err)
		}
		if owner, _ := e.watches["a"].held(); owner != "d1" {
			t.Errorf("the owner is %q", owner)
		}
	})
}

// TestALeadingWitnessRemovesAMember has only barred directors, to which the witness does not hand its leadership.
func TestALeadingWitnessRemovesAMember(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		e := newEstate(t)
		_, nodes := three(t, func(c *Config) {
			c.Witness = c.Node == "d3"
			e.give(c)
			ownerOf(c).fitness = func() Fitness { return Fitness{Barred: true} }
		})
		witness := nodes[2]
		e.owner("a", nodes...)
		eventually(t, "the witness leads", func() bool {
			if leader, _ := leaderOf(nodes...); leader != nil && leader != witness {
				_ = leader.leadership.transferTo(witness.self, "a test") // it is repeated
			}
			return witness.State().IsLeader
		}, nodes...)
		if err := witness.RemoveMember(t.Context(), "d2"); err != nil {
			t.Fatal(err)
		}
		e.owner("b", nodes[0])
	})
}

func TestDetourMessages(t *testing.T) {
	m, _ := fullGroupMessages()
	m.kind, m.from, m.to = groupDetour, "0123456789abcdef", "fedcba9876543210"
	b, ok := m.append(nil)
	if got, err := parseGroupMessage(b); !ok || err != nil || !isGroupMessage(b) || !reflect.DeepEqual(got, m) {
		t.Errorf("%+v arrives as %+v: %v", m, got, err)
	}
	if _, err := parseLeaseMessage(b); err == nil {
		t.Error("an older release takes it for a message of the leader's lease")
	}
}
