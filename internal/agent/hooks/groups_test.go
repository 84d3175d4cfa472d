package hooks

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/events"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/role"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

// withGroups runs a test on a director whose table has the groups a and b, and whose hooks name the given ones.
func withGroups(t *testing.T, names []string, test func(*hookHost)) {
	synctest.Test(t, func(t *testing.T) {
		h := newHookHost(t, t.TempDir())
		h.role.Set(role.Role{CaughtUp: true, Slots: slot.NewMap([slot.Count]string{1: "a", 2: "b"}, nil, nil, 0)})
		h.listGroups(names...)
		test(h)
	})
}

func (h *hookHost) listGroups(names ...string) {
	h.cfg.Hooks.Groups = map[string]configs.Hooks{}
	for _, name := range names {
		h.cfg.Hooks.Groups[name] = configs.Hooks{Active: []string{"/bin/active"}, Standby: []string{"/bin/standby"}, Fault: []string{"/bin/fault"}}
	}
}

func (h *hookHost) move(kind, cause string, groups ...string) {
	h.events.Add(api.Event{Kind: kind, Cause: cause, Groups: groups, OneOwner: true})
}

// expectAll is expect for commands in any order; want is sorted.
func (h *hookHost) expectAll(what string, want ...string) {
	h.t.Helper()
	synctest.Wait()
	h.commands.mu.Lock()
	slices.Sort(h.commands.started)
	h.commands.mu.Unlock()
	h.expect(what, want...)
}

func TestEachGroupHasItsOwnHooks(t *testing.T) {
	withGroups(t, []string{"a", "b"}, func(h *hookHost) {
		h.start()
		h.expectAll("the first start", "standby start", "standby start a", "standby start b")
		h.events.Add(api.Event{Kind: events.Serving, Groups: []string{"a"}})
		h.add(events.Active, "1")
		h.expect("the default group, and an anycast group", "active 1")
		h.move(events.Serving, "2", "a")
		h.expect("one group", "active 2 a")
		h.move("transferred", "an operator", "a")
		h.expect("the record of a command changes no role")
		h.kill()
		h.start()
		h.expectAll("after a crash", "standby start", "standby start a")

		h.lacksFor.Store(uint64(slot.Of(2)))
		h.lacks.Store("no proxy")
		time.Sleep(time.Second)
		h.expect("a fault of one group", "fault no proxy b")
		h.lacks.Store("")
		time.Sleep(time.Second)
		h.expect("its end", "standby the fault has ended b")

		h.commands.takes = 10 * time.Second
		h.commands.fail(errors.New("exit status 1"))
		h.move(events.Serving, "3", "a")
		h.expect("a slow command", "active 3 a")
		h.move(events.Withdrawn, "4", "a")
		h.move(events.Serving, "5", "b")
		h.expect("another group does not wait for it", "active 5 b")
		time.Sleep(11 * time.Second)
		h.expect("its own does", "standby 4 a")
		h.shows("hooks.groups.b.active: exit status 1")
		h.stop()
	})
}

func TestStopFollowsTheStandbyOfGroups(t *testing.T) {
	withGroups(t, []string{"a"}, func(h *hookHost) {
		h.cfg.Hooks.Stop = []string{"/bin/stop"}
		a := h.cfg.Hooks.Groups["a"]
		a.Then = map[string][][]string{"standby": {{"/2"}, {"/3"}}}
		h.cfg.Hooks.Groups["a"] = a
		h.start()
		synctest.Wait()
		h.move(events.Serving, "1", "a")
		synctest.Wait()
		h.commands.started, h.commands.takes = nil, 29*time.Second
		h.stop()
		h.expect("a stop", "standby 1 a", `standby 1 a by ["/2"]`, `standby 1 a by ["/3"]`, "stop end")
		h.shows("") // all had their time
	})
}

func TestReloadOfGroups(t *testing.T) {
	withGroups(t, nil, func(h *hookHost) {
		h.start()
		h.move(events.Serving, "1", "a")
		h.expect("no entries", "standby start")
		h.listGroups("a", "b", "typo")
		h.reload()
		h.expect("new entries wait for a change")
		h.shows("hooks.groups: the table has no group named typo")
		h.move(events.Withdrawn, "2", "a")
		h.move(events.Serving, "3", "b")
		h.expectAll("a change", "active 3 b", "standby 2 a")
		h.listGroups("a")
		h.reload()
		h.shows("")
		h.move(events.Withdrawn, "4", "b")
		h.expect("a removed entry")
		h.role.Set(role.Role{CaughtUp: true})
		h.lacks.Store("eth1")
		time.Sleep(time.Second)
		h.expect("a deleted group has no faults")
		h.shows("named a")
		h.role.Set(role.Role{})
		synctest.Wait()
		h.shows("") // the table is not known
		h.stop()
	})
}

func TestFIFOFollowsGroups(t *testing.T) {
	withGroups(t, nil, func(h *hookHost) {
		path := h.addFIFO()
		h.cfg.Hooks.FIFOs = []configs.FIFO{{Path: path, Instances: []configs.Instance{{Name: "D"}, {Name: "A", Follows: "a"}, {Name: "B", Follows: "b"}, {Name: "X", Follows: "x"}}}}
		h.start()
		read := fifoReader(h.t, path)
		read()
		h.shows("hooks.fifos: the table has no group named x")
		h.move(events.Serving, "", "a")
		synctest.Wait()
		h.lacksFor.Store(uint64(slot.Of(1, 2)))
		h.lacks.Store("no proxy")
		if got, want := read(), []string{`INSTANCE "A" MASTER 0`, `INSTANCE "B" FAULT 0`}; !slices.Equal(got, want) {
			h.t.Errorf("%q, want %q", got, want)
		}
		h.stop()
	})
}
