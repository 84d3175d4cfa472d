package e2e_test

import (
	"errors"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// TestFailback moves the VIPs of a pair back after a change of preference and a crash. Only the
// preferred director has the setting.
func TestFailback(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	alongside(t)
	const after = 3 * time.Second
	p := newLab(t, aPair, echoedVIPs, slowly)
	preferred, other := p.nodes[0], p.nodes[1]
	preferred.cluster += ", failback: " + after.String()
	if owner, _ := p.startWatched(); owner == preferred {
		other.mustHA("transfer", other.name)
		p.awaitServing(other)
	}
	comesBack := func(since time.Time, after time.Duration) {
		t.Helper()
		p.awaitServing(preferred)
		for _, a := range p.probe.between(since, since.Add(after)) {
			if a.Director == preferred.name && a.Answered.Before(since.Add(after)) {
				t.Fatalf("%s served after %v, want %v at least", a.Director, a.Answered.Sub(since), after)
			}
		}
		p.awaitClients(p.near, p.far)
	}

	began := time.Now()
	other.mustHA("prefer", preferred.name, "70")
	comesBack(began, after)
	other.awaitEvent(preferred.name, "active", "failback: "+preferred.name+" is preferred")
	other.awaitEvent(other.name, "standby", "failback: "+preferred.name+" is preferred")

	// The first failback has not lasted, so the second waits 10 s longer.
	preferred.kill(syscall.SIGKILL)
	p.awaitServing(other)
	began = time.Now()
	preferred.start()
	comesBack(began, after+10*time.Second)
	p.awaitWhole()

	other.mustHA("transfer", other.name)
	p.await("a pending failback in status", func() error {
		out, code := preferred.ha("status")
		if code != 0 || !strings.Contains(out, preferred.name+" is preferred, and takes the VIPs back in") {
			return errors.New(out)
		}
		t.Log(out)
		return nil
	})
	p.checkOneOwner(time.Time{}, time.Now())
}

// TestFailbackKeepsConnections: a director that joins takes the VIPs only with the idle connections, which no
// sync daemon sends it.
func TestFailbackKeepsConnections(t *testing.T) {
	testenv.Need(t, testenv.IPVS)
	w := startWarm(t)
	w.d2.cluster = ", failback: 1s"
	w.openIdle(3)
	w.d1.mustHA("prefer", "d1", "10")
	w.d2.start()
	w.awaitVIP(w.d2)
	w.d2.awaitEvent("d2", "active", "failback: d2 is preferred")
	if lost, why := dead(w.idle); len(lost) > 0 {
		t.Errorf("%d of %d connections are lost: %v", len(lost), len(w.idle), why)
	}
}
