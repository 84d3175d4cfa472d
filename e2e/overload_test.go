package e2e_test

import (
	"fmt"
	"slices"
	"syscall"
	"testing"
	"time"

	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
)

// overloadState is that of a lab that is put under a load.
type overloadState struct {
	active *node // when the load begins
	links  narrowLinks
}

// asDeployed is a formation with one VIP, a secret and the priority of the systemd unit.
func asDeployed(f formation) option {
	vip := map[formation]option{threeNodes: onlyVIPs(pairVIP), aPair: allOf{onlyVIPs(pairVIP), echoing}, keepalivedPair: withoutServices}
	return allOf{f, vip[f], withSecret, withNice(-10)}
}

// startProbed returns when one director serves, and the others can take over. Its probe passes all queues and
// filters of a load, so an unanswered request means that the director refused it.
func (l *lab) startProbed() {
	l.t.Helper()
	l.start()
	l.probe = l.newProbeEvery(10*time.Millisecond, 1, pairVIP, "eth0")
	for _, n := range l.nodes { // a load may drop ARP
		l.runIn(n.ns, "ip", "neighbour", "replace", l.probe.From.String(), "lladdr", l.probe.MAC.String(), "dev", "eth0", "nud", "permanent")
	}
	l.awaitActive()
}

// awaitActive waits until the formation is whole, and notes which director serves.
func (l *lab) awaitActive() {
	l.t.Helper()
	l.awaitReady()
	l.active = l.node(l.probe.awaitOwner(l, "nobody"))
}

// activate waits until the formation is whole, and moves the VIP to n.
func (l *lab) activate(n *node) {
	l.t.Helper()
	l.await(n.name+" as the active director", func() error {
		if l.awaitActive(); l.active == n {
			return nil
		}
		out, _ := l.active.ha("transfer", n.name)
		return fmt.Errorf("%s is active: %s", l.active.name, out)
	})
}

// serving returns the director that accepts packets now, or else the one that did last.
func (l *lab) serving() *node {
	if n := l.node(l.probe.owner()); n != nil {
		l.active = n
	}
	return l.active
}

// signal sends a signal to all processes of the directors.
func (l *lab) signal(signal syscall.Signal, nodes ...*node) {
	for _, n := range nodes {
		if k := l.keepalived; k != nil {
			k.signal(n, signal)
		} else {
			_ = n.cmd.Process.Signal(signal)
		}
	}
}

// harm is what the probe has seen in some time.
type harm struct {
	unserved time.Duration // no director accepted packets
	moves    int
	overlap  int           // packets accepted by two directors
	shared   time.Duration // two directors accepted packets
}

func (h harm) String() string {
	text := fmt.Sprintf("%.2f", h.unserved.Seconds())
	if h.moves > 0 {
		text += fmt.Sprintf(" (%d)", h.moves)
	}
	if h.overlap > 0 {
		text += fmt.Sprintf(", two owners for %.2f", h.shared.Seconds())
	}
	return text
}

// measure returns the harm that is done until load returns and a director serves.
func (l *lab) measure(load func(*lab)) harm {
	l.t.Helper()
	from := time.Now()
	l.awaitAccepted() // otherwise a load that stops the owner at once would hide the move
	load(l)
	l.awaitAccepted()
	to := time.Now()
	l.awaitAccepted() // the answers to earlier requests have then arrived
	rounds := l.probe.SentTo(l.nodes[0].name, from, to)
	if len(rounds) < 2 {
		l.t.Fatal("the probe has sent nothing")
	}
	return harmOf(rounds, l.probe.between(rounds[0], to))
}

// awaitAccepted waits until a director accepts a new request.
func (l *lab) awaitAccepted() { l.probe.awaitTaken(l, "", time.Now()) }

// harmOf judges each round of requests, which lasts until the next one begins. A probe that is late therefore sees no gap.
func harmOf(rounds []time.Time, accepts []acceptance) (h harm) {
	accepts = netlab.BySent(accepts)
	_, h.overlap = netlab.MovesOf(accepts)
	last := ""
	for i, next := range rounds[1:] {
		var owners []string
		for ; len(accepts) > 0 && accepts[0].Sent.Before(next); accepts = accepts[1:] {
			owners = append(owners, accepts[0].Director)
		}
		switch owners = slices.Compact(owners); {
		case len(owners) == 0:
			h.unserved += next.Sub(rounds[i])
		case len(owners) == 1:
			if last != "" && last != owners[0] {
				h.moves++
			}
			last = owners[0]
		case h.overlap > 0:
			h.shared += next.Sub(rounds[i])
		}
	}
	return h
}

func TestHarmOf(t *testing.T) {
	at := func(ms int) time.Time { return time.UnixMilli(int64(ms)) }
	by := func(director string, ms int) acceptance {
		return acceptance{Director: director, Sent: at(ms), Answered: at(ms)}
	}
	rounds := []time.Time{at(0), at(10), at(20), at(500), at(510), at(520)}
	for name, c := range map[string]struct {
		accepts []acceptance
		want    string
	}{
		"a late probe": {[]acceptance{by("a", 0), by("a", 10), by("a", 20), by("a", 500), by("a", 510)}, "0.00"},
		"a move":       {[]acceptance{by("a", 0), by("b", 501), by("b", 511)}, "0.49 (1)"},
		"two owners":   {[]acceptance{by("a", 0), by("a", 10), by("b", 11), by("a", 20), by("a", 500), by("a", 510)}, "0.00, two owners for 0.01"},
	} {
		if got := harmOf(rounds, c.accepts).String(); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}
