package e2e_test

import (
	"syscall"
	"time"
)

// fault is an event that affects the director that owns the VIP.
type fault struct {
	name string
	// strike injects the fault, and returns a function that ends it.
	strike func(l *lab, owner *node) (heal func())
	lasts  time.Duration // minimum time between two faults
	moves  bool          // the fault lasts until another director owns the VIP
	stays  bool          // no other director may take the VIP
	only   string        // the fence that it applies to; empty = both
	alive  bool          // the agent itself removes its addresses, possibly late
	shared bool          // affects the whole machine, not only the lab
	alone  bool          // stalls nftables in other namespaces too, so no other test may run
	apart  bool          // takes so long that it gets a lab of its own

	hitsAll bool // the owners of other groups may lose them too
	hitsNFT bool // removes the nftables fence of the other directors, which interrupts their groups
	flushes bool // tries the nftables fence, but not the other
	disk    bool // needs ownDisk
}

// faults lists events during which no packet may be accepted by two directors.
var faults = []fault{
	{name: "kill -9", strike: killed, moves: true},
	{name: "SIGSTOP for 0.1 s", strike: stopped, lasts: 100 * time.Millisecond},
	{name: "SIGSTOP for 0.3 s", strike: stopped, lasts: 300 * time.Millisecond},
	{name: "SIGSTOP for 0.5 s", strike: stopped, lasts: 500 * time.Millisecond},
	{name: "SIGSTOP for 1 s", strike: stopped, lasts: time.Second, moves: true},
	{name: "SIGSTOP for 3 s", strike: stopped, lasts: 3 * time.Second, moves: true},
	{name: "SIGSTOP for 10 s", strike: stopped, lasts: 10 * time.Second, moves: true, apart: true},
	{name: "SIGSTOP for 30 s", strike: stopped, lasts: 30 * time.Second, moves: true, apart: true},
	{name: "cut off from the others", strike: cutFromAll(true, true), moves: true},
	{name: "cannot hear the others", strike: cutFromAll(true, false), moves: true},
	{name: "cannot send to the others", strike: cutFromAll(false, true), moves: true},
	{name: "cut off from one of the others", strike: cutFromOne(0), lasts: 1500 * time.Millisecond, stays: true},
	{name: "cut off from only the second of the other two", strike: cutFromOne(1), lasts: 1500 * time.Millisecond, stays: true},
	{name: "each hears only one other", strike: cutRing, lasts: 1500 * time.Millisecond, hitsAll: true},
	{name: "the disk hangs", strike: frozenDisk, moves: true, disk: true},
	{name: "nftables is blocked", strike: blockedNFT, only: "nft", alone: true},
	{name: "nftables is blocked, then cannot send", strike: blockedNFTAndMute, moves: true, only: "nft", alone: true},
	{name: "rtnetlink is blocked", strike: blockedRTNL, lasts: time.Second, stays: true, shared: true},
	{name: "cut off, rtnetlink is blocked", strike: both(cutFromAll(true, true), blockedRTNL), lasts: time.Second, shared: true},
	{name: "the clock is set forward 1 h", strike: clockStep(time.Hour), lasts: time.Second, stays: true, shared: true},
	{name: "the clock is set back 1 h", strike: clockStep(-time.Hour), lasts: time.Second, stays: true, shared: true},
	{name: "its ruleset flushed, then cut off", strike: both(flushedOwner, cutFromAll(true, true)), moves: true, flushes: true},
	{name: "standby rulesets flushed, then cut off", strike: both(flushedStandbys, cutFromAll(true, true)), moves: true, flushes: true, hitsNFT: true},
	{name: "a session with a container, kill -9", strike: published(killed), moves: true, lasts: 6 * time.Second}, // outlasts the address
	{name: "a session with a container, cut off", strike: published(cutFromAll(true, true)), moves: true, lasts: time.Second},
	{name: "kill -9, then its ruleset flushed", strike: flushedAfterDeath, moves: true, lasts: time.Second, only: "bpf"},
	{name: "its qdisc deleted, then cut off", strike: both(deletedQdisc, cutFromAll(true, true)), moves: true, only: "bpf"},
	{name: "cut off, then its qdisc deleted", strike: both(cutFromAll(true, true), deletedQdisc), moves: true, only: "bpf"},
}

// both injects two faults at once.
func both(first, second func(*lab, *node) func()) func(*lab, *node) func() {
	return func(l *lab, owner *node) func() {
		healFirst := first(l, owner)
		healSecond := second(l, owner)
		return func() { healSecond(); healFirst() }
	}
}

func killed(_ *lab, owner *node) func() {
	owner.kill(syscall.SIGKILL)
	return owner.start
}

func stopped(_ *lab, owner *node) func() {
	_ = owner.cmd.Process.Signal(syscall.SIGSTOP)
	return func() { _ = owner.cmd.Process.Signal(syscall.SIGCONT) }
}
