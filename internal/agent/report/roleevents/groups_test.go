package roleevents

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/cluster/lease"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/ingress"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/events"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/role"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

// roleWith returns the role of a director whose slots have these groups, from slot 1.
func roleWith(groups ...string) role.Role {
	var names [slot.Count]string
	homes := map[netip.Addr]slot.ID{}
	for i, name := range groups {
		names[i+1], homes[netip.AddrFrom4([4]byte{10, 9, 1, byte(i)})] = name, slot.ID(i+1)
	}
	slots := slot.NewMap(names, homes, nil, 0)
	return role.Role{Slots: slots, Owns: slots.InUse().Groups()}
}

func TestEventsOfAGroup(t *testing.T) {
	w, web := roleWatch{id: 1, keeps: true}, roleWith("web")
	tenure := cluster.Tenure{Rise: lease.Succession, Former: "d1", Freed: 1000 * ms, Stood: 1002 * ms, Leased: 1005 * ms}
	var last api.Event
	expect := func(list []api.Event, want string) {
		t.Helper()
		var groups []string
		for _, last = range list {
			groups = append(groups, last.Groups...)
		}
		if got := strings.TrimSpace(strings.Join(groups, ",") + " " + lines(list)); got != want {
			t.Errorf("told\n%s\nwant\n%s", got, want)
		}
	}
	w.tell(tenure, 1005*ms)
	expect(w.look(observation{now: 1006 * ms}), "") // the role does not have the group yet
	expect(w.look(observation{now: 1007 * ms, role: web}), "")
	expect(w.look(observation{now: 1009 * ms, role: web, owner: true, held: 1}),
		"web serving: took over because d1 stopped answering: lease ended -> asked for the lease 2 ms -> lease granted 3 ms -> VIPs up 4 ms")
	tenure.Ended, tenure.Fall, tenure.Heir, tenure.Why = 2000*ms, lease.Given, "d2", "failback"
	w.tell(tenure, 2000*ms)
	expect(w.look(observation{now: 2001 * ms, role: web}),
		"web withdrawn: released the lease for a transfer to d2: failback: lease ended -> fence shut 1 ms -> VIPs gone 0 ms")
	if last.To != "d2" || !last.OneOwner {
		t.Errorf("%+v", last)
	}

	tenure = cluster.Tenure{Leased: 3000 * ms}
	w.tell(tenure, 3000*ms)
	expect(w.look(observation{now: 3002 * ms, role: web, owner: true, held: 1}), "web serving: no other director was serving: lease granted -> VIPs up 2 ms")
	const gone = "withdrawn: removed from the table, or now an anycast group"
	expect(w.look(observation{now: 4000 * ms, role: roleWith("www"), owner: true, held: 1}), "web,www "+gone+"\nserving: has the lease of the former group web")
	expect(w.look(observation{now: 5000 * ms, owner: true, held: 1}), "www "+gone)
	tenure.Ended, tenure.Fall = 5001*ms, lease.Given
	expect(append(w.tell(tenure, 5001*ms), w.look(observation{now: 5002 * ms, role: roleWith("new")})...), "")
}

func TestGroupsThatMoveTogetherShareAnEvent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var names []string
		for i := range slot.Count - 1 {
			names = append(names, fmt.Sprintf("g%02d", i))
		}
		var current role.Current
		current.Set(roleWith(names...))
		log, ended := events.NewLog("d2", nil, slog.New(slog.DiscardHandler)), make(chan struct{})
		w := OfDirector(log, &current, ingress.None{})
		ctx, stop := context.WithCancel(t.Context())
		done := make(chan error)
		go func() { done <- w.Run(ctx, ended) }()
		all := func(tenure cluster.Tenure) {
			for id := range current.Get().Owns.All() {
				w.Record(id, tenure)
			}
		}
		tenure := cluster.Tenure{Rise: lease.Handover, Former: "d1", Reason: "drained", Leased: 1}
		all(tenure)
		time.Sleep(time.Second)
		if s := w.Serving(7); s.Cause != "took over from d1: drained" || s.First || s.CauseSeconds == 0 || w.Serving(slot.Default) != (api.Serving{}) {
			t.Errorf("serving %+v, and the group default %+v", s, w.Serving(slot.Default))
		}
		stop()
		synctest.Wait()
		tenure.Ended, tenure.Fall = 2, lease.Stopped
		all(tenure)
		close(ended)
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		list, _ := log.Since(0)
		if len(list) != 4 || list[1].Kind != events.Serving || list[3].Kind != events.Withdrawn || !slices.Equal(list[1].Groups, names) || !slices.Equal(list[3].Groups, names) ||
			list[1].Cause != "groups g00, g01, g02, g03, g04, g05, g06, g07 and 24 more: took over from d1: drained" {
			t.Errorf("told\n%s", lines(list))
		}
	})
}

func TestBatchKeepsTheOrderOfAGroup(t *testing.T) {
	var got []api.Event
	b := batch{add: func(e api.Event) { got = append(got, e) }}
	of := func(kind, group string) api.Event {
		return api.Event{Kind: kind, Cause: "x", Groups: []string{group}, OneOwner: true}
	}
	b.take([]api.Event{of("serving", "a"), of("withdrawn", "a"), of("serving", "b"), of("serving", "a"), {Kind: "active", Cause: "x"}})
	b.flush()
	if want := "active: x\nserving: groups a, b: x\nwithdrawn: group a: x\nserving: group a: x"; lines(got) != want {
		t.Errorf("told\n%s", lines(got))
	}
}

func TestProofOfServiceIsNotStale(t *testing.T) {
	w, web := roleWatch{id: 1}, roleWith("web")
	w.look(observation{now: 100 * ms, role: web})
	serve := func(heard, now time.Duration) api.Event {
		tenure := cluster.Tenure{Rise: lease.Alone, Former: "d1", Heard: heard, Leased: now}
		w.tell(tenure, now)
		e := w.look(observation{now: now, role: web})[0]
		tenure.Ended = now + 50*ms
		w.tell(tenure, tenure.Ended)
		return e
	}
	if e := serve(50*ms, 200*ms); e.Former != "" || !e.Since.IsZero() {
		t.Errorf("d1 was heard with an earlier group of this slot: %+v", e)
	}
	if e := serve(290*ms, 300*ms); e.Former != "d1" || e.Since.IsZero() {
		t.Errorf("d1 was the owner: %+v", e)
	}
	if e := serve(290*ms, 400*ms); e.Former != "" || e.Since.IsZero() {
		t.Errorf("this node has served since d1: %+v", e)
	}
}
