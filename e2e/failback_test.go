package e2e_test

import (
	"errors"
	"strings"
	"syscall"
	"testing"
	"time"
)

// TestFailback moves the VIPs of a pair back after a change of preference, a transfer and a crash. Only the
// preferred director has the setting.
func TestFailback(t *testing.T) {
	alongside(t)
	const after = 3 * time.Second
	p := newPairLab(t)
	preferred, other := p.nodes[0], p.nodes[1]
	for _, n := range p.nodes {
		n.cluster += unhurried
	}
	preferred.cluster += ", failback: " + after.String()
	if owner, _ := p.startWatched(); owner == preferred {
		other.mustHA("transfer", other.name)
		p.awaitServing(other)
	}
	comesBack := func(since time.Time) {
		t.Helper()
		p.awaitServing(preferred)
		for _, a := range p.probe.between(since, since.Add(after)) {
			if a.director == preferred.name && a.answered.Before(since.Add(after)) {
				t.Fatalf("%s served after %v, want %v at least", a.director, a.answered.Sub(since), after)
			}
		}
		p.awaitClients(p.near, p.far)
	}

	began := time.Now()
	other.mustHA("prefer", preferred.name, "70")
	comesBack(began)
	other.awaitEvent(preferred.name, "active", "failback: "+preferred.name+" is preferred")
	other.awaitEvent(other.name, "standby", "failback: "+preferred.name+" is preferred")

	// The VIPs come back within the probation, so this failback waits longer.
	const pending = "is preferred, and takes the VIPs back"
	if out, code := other.ha("transfer", other.name); code != 0 || !strings.Contains(out, other.name+" serves") {
		t.Fatalf("transfer: status %d: %s", code, out)
	} else {
		t.Log(out)
	}
	p.await("a pending failback in status", func() error {
		if out, _ := preferred.ha("status"); !strings.Contains(out, pending) || !strings.Contains(out, "attempt 1 failed or did not last") {
			return errors.New(out)
		}
		return nil
	})
	t.Log(preferred.mustHA("status", "--check"))

	preferred.kill(syscall.SIGKILL)
	p.awaitServing(other)
	began = time.Now()
	preferred.start()
	comesBack(began)
	p.checkOneOwner(time.Time{}, time.Now())
	p.probe.check("failback")
}
