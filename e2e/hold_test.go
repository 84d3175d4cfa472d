package e2e_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// TestPairHoldsItsVIPs cuts two directors off from each other. The owner keeps the VIPs, and
// becomes the leader again when the other one is back.
func TestPairHoldsItsVIPs(t *testing.T) {
	testenv.Need(t, testenv.IPVS)
	t.Parallel()
	l := newLab(t, named("d1", "d2"), twoVoters, withVIPs, withKey("cluster.on_quorum_loss", "hold"))
	l.startAll()
	l.awaitLeader().mustApply(l.vipTable(), "apply", "-f", "-")
	p := l.newProbe("10.9.0.100")
	owner := l.node(p.awaitOwner(l, "nobody"))
	other := l.others(owner)[0]
	holds := func() error {
		s, err := owner.status()
		if err == nil && !strings.Contains(fmt.Sprint(s.Warnings), owner.name+" serves the VIPs without a quorum") {
			err = fmt.Errorf("%v", s.Warnings)
		}
		return err
	}
	for name, strike := range map[string]func() (heal func()){
		"cut off": func() func() { return l.cut(apart(owner, true, true, other)...) },
		"kill -9": func() func() { return killed(l, other) },
	} {
		heal := strike()
		l.await("word that it holds the VIPs", holds)
		for end := time.Now().Add(3 * time.Second); time.Now().Before(end); time.Sleep(20 * time.Millisecond) { // the duration of many leases
			if now := p.owner(); now != owner.name && now != "" {
				t.Fatalf("%s: %s is the owner", name, now)
			}
			if err := holds(); err != nil {
				t.Fatalf("%s: it holds no more: %v", name, err)
			}
		}
		p.awaitOwner(l, "nobody")
		owner.awaitEvent(owner.name, "holding", "without a quorum")
		heal()
		if leader := l.awaitLeader(); leader != owner {
			t.Errorf("%s: %s leads afterwards, %s was the owner", name, leader.name, owner.name)
		}
		l.awaitVoters(owner, "d1", "d2")
		other.mustHA("service", "add", "fwmark://7", "--scheduler", "rr")
		other.mustHA("service", "delete", "fwmark://7")
		p.check(name)
	}
	owner.awaitEvent(owner.name, "quorum", "no longer holds the lease")
}
