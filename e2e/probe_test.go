package e2e_test

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
)

// probe is the lab's detector of two owners, with the questions that these tests ask of its record.
type probe struct {
	*netlab.Probe
	t   testing.TB
	lag time.Duration // maximum time until a reply
}

type acceptance = netlab.Acceptance

const (
	probeInterval = netlab.ProbeInterval
	stay          = netlab.Stay
)

// newProbe starts probing the lab's directors from a new host.
func (l *lab) newProbe(vip string) *probe {
	l.t.Helper()
	return l.newProbeEvery(probeInterval, 1, vip, "eth0")
}

// newProbeEvery probes a device of the directors from the host with the given number. Concurrent probes need different numbers.
func (l *lab) newProbeEvery(every time.Duration, number int, vip, device string) *probe {
	l.t.Helper()
	address := fmt.Sprintf("10.9.0.%d", 49+number)
	ns := fmt.Sprintf("%sc%d", l.prefix, number)
	if !netlab.Exists(ns) { // from an earlier probe
		l.host(ns, address)
	}
	if strings.Contains(vip, ":") {
		if address = fmt.Sprintf("2001:db8::%d", 49+number); !slices.Contains(netlab.Addresses(ns, "eth0", netlink.FAMILY_V6), address) {
			l.net().Address(ns, "eth0", address+"/64")
		}
	}
	p := &probe{Probe: l.net().NewProbe(ns, netip.MustParseAddr(address), netip.MustParseAddr(vip), every), t: l.t}
	for _, n := range l.nodes {
		if !strings.HasPrefix(n.name, "w") {
			p.Watch(n.name, n.ns, device)
		}
	}
	return p
}

// owner returns the director that accepted the latest requests, or "" for none.
func (p *probe) owner() string {
	accepts := p.Accepted()
	if len(accepts) == 0 {
		return ""
	}
	if last := accepts[len(accepts)-1]; time.Since(last.Sent) < 20*p.Every+p.lag {
		return last.Director
	}
	return ""
}

// last returns the time of the last request that a director accepted.
func (p *probe) last(director string) (sent time.Time) {
	for _, a := range p.Accepted() {
		if a.Director == director && a.Sent.After(sent) {
			sent = a.Sent
		}
	}
	return sent
}

// awaitOwner waits until a director other than former has been the owner for the duration stay.
func (p *probe) awaitOwner(l *lab, former string) (owner string) {
	p.t.Helper()
	l.await("owner of the VIP that is not "+former, func() error {
		owner = p.owner()
		return unless(owner != "" && owner != former && p.stayed() >= stay, "owner %q", owner)
	})
	return owner
}

// awaitSeen waits until the probe sees that n is the owner.
func (p *probe) awaitSeen(n *node) {
	p.t.Helper()
	n.lab.await("owner that the probe sees", func() error {
		owner := p.owner()
		return unless(owner == n.name, "%q, not %s", owner, n.name)
	})
}

// awaitTaken waits until a director other than former has accepted a request that was sent after that time.
func (p *probe) awaitTaken(l *lab, former string, after time.Time) {
	l.t.Helper()
	l.await(fmt.Sprintf("director other than %q that serves", former), func() error {
		return unless(p.takenBy(former, after), "none since %s", after.Format(time.StampMilli))
	})
}

// stayed returns how long the director that accepted the latest request has been the only one to
// accept requests.
func (p *probe) stayed() time.Duration {
	accepts := p.Accepted()
	i := len(accepts) - 1
	for i > 0 && accepts[i-1].Director == accepts[i].Director {
		i--
	}
	if i < 0 {
		return 0
	}
	return accepts[len(accepts)-1].Sent.Sub(accepts[i].Sent)
}

// moves returns the result of MovesOf for all accepted requests.
func (p *probe) moves() (gaps []time.Duration, overlap int) { return netlab.MovesOf(p.Accepted()) }

// between returns the requests that were sent in this time, and accepted.
func (p *probe) between(from, to time.Time) []acceptance {
	return slices.DeleteFunc(slices.Clone(p.Accepted()), func(a acceptance) bool { return a.Sent.Before(from) || a.Sent.After(to) })
}

// missed returns the requests of this time that a director has not accepted, and how many the others have accepted.
func (p *probe) missed(director string, from, to time.Time) (missed []time.Time, others int) {
	missed, accepted := p.SentTo(director, from, to), map[time.Time]bool{}
	for _, a := range p.between(from, to) {
		if a.Director == director {
			accepted[a.Sent] = true
		} else {
			others++
		}
	}
	return slices.DeleteFunc(missed, func(sent time.Time) bool { return accepted[sent] }), others
}
