package hostneeds

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/health/track"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/needs"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

const (
	eth0Forwards = "net/ipv4/conf/eth0/forwarding"
	twoMarks     = "services: [{service: 'fwmark://1', destinations: [10.9.0.21]}, {service: 'fwmark://2', destinations: [10.9.0.21]}]"
)

var aHook = []string{"/bin/true"}

func TestAnyHookMaySupplyAMark(t *testing.T) {
	for name, hooks := range map[string]map[string]configs.Hooks{
		"db has no hook":        nil,
		"db has its own":        {"db": {Active: aHook}},
		"one of a former group": {"gone": {Active: aHook}},
	} {
		b := newBench(t, "vips: [10.9.0.100]\ngroups: {db: {vips: [10.9.0.101]}}"+masq("fwmark://1", "", "10.9.0.21"))
		b.examiner.Config.Hooks = configs.Hooks{Active: aHook, Groups: hooks}
		b.others = []needs.State{needs.Met}
		ended := track.Start{Began: b.now, Ended: b.now}

		b.SetOwned(map[string]track.Start{"db": ended})
		b.expect(name+": the owner of db", 0, 2)
		b.SetOwned(map[string]track.Start{"db": ended, "default": {Began: b.now}})
		b.expect(name+": while the other hook runs", 0, 2)
		b.SetOwned(map[string]track.Start{"db": ended, "default": ended})
		b.expect(name+": after all hooks", 2, 0)
	}
}

func TestEachDirectorMayHaveItsOwnMark(t *testing.T) {
	b := newBench(t, twoMarks)
	peer, theirs := newExaminer("")
	b.peer = peer

	theirs.marks = []uint32{2}
	b.expect("no mark here", 1, 1)
	b.host.marks = []uint32{1}
	b.expect("one mark each", 0, 1)
	theirs.marks = []uint32{1, 2}
	b.expect("the other has both", 1, 0)

	theirs.marks = []uint32{2}
	b.examiner.Config.Hooks.Active = aHook
	b.own(track.Start{Began: b.now, Ended: b.now})
	b.expect("a hook sets the own mark", 0, 1)
	b.SetOwned(nil)
	b.host.marks = nil
	b.expect("the hook standby has removed it", 0, 2)

	b = newBench(t, "services: [{service: 'fwmark://2', destinations: [10.9.0.21]}]")
	b.peer = peer
	b.host.marks = []uint32{1}
	b.expect("the own mark has no service", 1, 0)
}

func TestTheReaderOfAFIFOMaySupplyANeed(t *testing.T) {
	b := newBench(t, masq("tcp://10.9.0.100:80", "", "10.9.0.21"))
	fifo := func(one ...configs.Instance) { b.examiner.Config.Hooks.FIFOs = []configs.FIFO{{Instances: one}} }

	fifo()
	b.expect("a FIFO without roles", 1, 0)
	fifo(configs.Instance{Follows: "db"})
	b.expect("a FIFO for another group", 1, 0)
	fifo(configs.Instance{})
	b.expect("a standby", 0, 1)

	b.own(track.Start{Began: b.now, Ended: b.now})
	b.update(t.Context(), b.now.Add(earlyTime/2), true)
	if faults, _ := b.Lacks(); len(faults) > 0 {
		t.Errorf("the reader has had no time, but the owner has %+v", faults)
	}
	b.now = b.now.Add(earlyTime)
	b.expect("the reader has done nothing", 1, 0)
}

func TestAHookThatCouldNotRunHasNotFailed(t *testing.T) {
	b := newBench(t, masq("tcp://10.9.0.100:80", "", "10.9.0.21"))
	b.examiner.Config.Hooks.Active = aHook

	b.own(track.Start{Began: b.now, Ended: b.now, Untried: true})
	b.expect("the owner drops the replies", 1, 0)
	b.SetOwned(nil)
	b.expect("a standby again", 0, 1)
}

func TestAFailedHookIsRememberedWhileNothingIsKnown(t *testing.T) {
	b := newBench(t, "services: [{service: 'fwmark://7', destinations: [10.9.0.21]}]")
	b.examiner.Config.Hooks.Active = aHook
	b.others = []needs.State{needs.Met}
	b.own(track.Start{Began: b.now, Ended: b.now})
	b.expect("the hook has failed", 1, 0)

	b.SetOwned(nil)
	b.host.unreadable = true
	b.expect("the rules cannot be read", 0, 0)
	b.host.unreadable = false
	b.expect("they can again", 1, 0)
}

func TestALackSoonAfterTheHookFollowsTheRole(t *testing.T) {
	b := newBench(t, masq("tcp://10.9.0.100:80", "", "10.9.0.21"))
	b.examiner.Config.Hooks.Active = aHook
	began := b.now.Add(-5 * time.Second)
	b.host.sysctls[eth0Forwards] = "1"
	b.own(track.Start{Began: began, Ended: b.now})
	b.update(t.Context(), b.now, true)

	b.host.sysctls[eth0Forwards] = "0"
	b.update(t.Context(), b.now.Add(pollInterval), true)
	if faults, _ := b.Lacks(); len(faults) != 1 || faults[0].Since.After(began.Add(faults[0].Delay)) {
		t.Errorf("what the hook has started undoes its work, and the rank sees no effect of the takeover in %+v", faults)
	}
}

func TestAMarkMayHaveNoReplies(t *testing.T) {
	b := newBench(t, masq("fwmark://7", "", "10.9.0.21"))
	peer, theirs := newExaminer("")
	b.peer = peer
	b.host.marks = []uint32{7}
	b.expect("nobody forwards", 0, 1)
	for _, r := range b.examiner.Examine(b.list) {
		if r.State == needs.Lacking {
			t.Errorf("doctor would report %+v", r)
		}
	}

	theirs.sysctls[eth0Forwards] = "1"
	b.expect("another director forwards", 1, 0)
}

func TestDrainedServersNeedNoForwarding(t *testing.T) {
	b := newBench(t, masq("tcp://10.9.0.100:80", "", "10.9.0.21"))
	b.expect("in use", 1, 0)

	drains, err := ipvs.DrainsOf(ipvs.Drain{Address: netip.MustParseAddr("10.9.0.21")})
	if err != nil {
		t.Fatal(err)
	}
	b.drains = drains
	b.expect("drained", 0, 1)
	b.drains = ipvs.Drains{}
	b.expect("in use again", 1, 0)
}

func TestAPollIsCheap(t *testing.T) {
	b := newBench(t, "vips: [{address: 10.1.0.1/24, network: inside}]"+masq("fwmark://7", "", "10.1.0.21", "10.1.0.22", "10.1.0.23"))
	b.examiner.Config.Hooks.Active = aHook
	b.others = []needs.State{needs.Met}
	b.host.sysctls["net/ipv4/conf/eth1.5/forwarding"] = "1"
	b.expect("a standby", 0, 1)
	if b.host.lookUps != 4 {
		t.Errorf("%d look-ups for three servers and one interface", b.host.lookUps)
	}

	b.host.lookUps = 0
	b.host.marks = []uint32{7}
	b.update(t.Context(), b.now.Add(pollInterval), false)
	if _, notes := b.Lacks(); len(notes) > 0 || b.host.lookUps > 0 || b.asked > 0 {
		t.Errorf("after a poll: notes %+v, %d look-ups, %d questions to others", notes, b.host.lookUps, b.asked)
	}
}

func TestAScanDuringAPollIsNotMissed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t, twoMarks)
		round := make(chan struct{})
		b.cfg.Rounds = func() <-chan struct{} { return round }
		b.rounds = round
		b.update(t.Context(), time.Now(), true)
		if b.await(t.Context(), true) {
			t.Error("a poll covers the whole list")
		}

		close(round)
		round = make(chan struct{})
		if !b.await(t.Context(), true) {
			t.Error("the scan is missed")
		}
	})
}

// TestAHookIsNotTakenForTheSourceOfAMark: the operator switches a rule on and off on all directors.
func TestAHookIsNotTakenForTheSourceOfAMark(t *testing.T) {
	b := newBench(t, "services: [{service: 'fwmark://7', destinations: [10.9.0.21]}]")
	b.examiner.Config.Hooks.Active = []string{"/usr/bin/mail"}
	b.others = []needs.State{needs.Noted}
	b.expect("off", 0, 1)

	b.host.marks = []uint32{7}
	b.expect("on", 0, 0)
	b.own(track.Start{Began: b.now.Add(time.Second), Ended: b.now.Add(time.Second)})
	b.expect("the owner", 0, 0)
	b.host.marks = nil
	b.expect("off again", 0, 1)
}

// TestAMarkMustAppearWithAHook has a rule that vanishes on the owner, and that no other director has.
func TestAMarkMustAppearWithAHook(t *testing.T) {
	const ago = -time.Hour
	for name, c := range map[string]struct {
		ofDefault, ofDB time.Duration // from the look that finds the mark to the end of that group's hook
		faults          int
	}{
		"with that of default": {-time.Second, ago, 1},
		"with that of db":      {time.Hour, -time.Second, 1},
		"long after both":      {ago, ago, 0},
		"between the two":      {time.Hour, ago, 0},
	} {
		b := newBench(t, "groups: {db: {vips: [10.9.0.101]}}\nservices: [{service: 'fwmark://7', destinations: [10.9.0.21]}]")
		b.examiner.Config.Hooks = configs.Hooks{Active: aHook, Groups: map[string]configs.Hooks{"db": {Active: aHook}}}
		b.others = []needs.State{needs.Noted}
		b.expect(name+": off", 0, 1)
		b.host.marks = []uint32{7}
		b.expect(name+": on", 0, 0)

		start := func(end time.Duration) track.Start {
			return track.Start{Began: b.now.Add(end - time.Second), Ended: b.now.Add(end)}
		}
		b.SetOwned(map[string]track.Start{"default": start(c.ofDefault), "db": start(c.ofDB)})
		b.expect(name+": the owner", 0, 0)
		b.host.marks = nil
		b.expect(name+": off again", c.faults, 1-c.faults)
	}
}
