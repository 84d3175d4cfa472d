package cluster

import (
	"slices"
	"testing"
	"time"
)

// The record of service takes a member's last answer for a sign of life.
func TestSilentMemberPostponesNoLastAnswer(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		_, nodes := three(t, nil)
		observer, silent, lost := nodes[0], nodes[1], nodes[2]
		member := func(r *running) Member {
			members := observer.State().Members
			return members[slices.IndexFunc(members, func(m Member) bool { return m.ID == r.id })]
		}
		observer.silent.Store(&silent.id)
		silent.cut()
		eventually(t, "a silent member", func() bool { return !member(silent).Reachable }, nodes...)
		// The next round begins within an interval, and then waits for the silent member.
		time.Sleep(settledInterval + observer.requests.timeout/10)
		lost.cut()
		cutAt := time.Now()
		eventually(t, "a lost member", func() bool { return !member(lost).Reachable }, nodes...)
		if late := member(lost).AbsentSince.Sub(cutAt); late > 0 || -late > settledInterval+observer.requests.timeout {
			t.Errorf("its last answer is dated %v after its loss", late)
		}
	})
}
