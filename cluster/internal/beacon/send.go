package beacon

import (
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/arplimit"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/rawip"
)

// Send sends m to the cluster port and on each VIP interface. With viaGateway it also sends m through each
// gateway, and otherwise only now and then. It raises a number that the peer would take for a replay.
func (p *Paths) Send(now time.Duration, m Message, viaGateway bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.number = max(p.number+1, m.Number)
	out := packet{Message: m, address: p.address, lacksAddress: p.lacksAddress}
	out.From, out.Number = p.cfg.Self, p.number
	contact := never
	if s := p.peer; s != nil {
		out.to, out.echo, out.heard, contact = s.id, s.highest, s.heard(now), s.since
	}
	encode := func(kind, slot uint8) []byte {
		out.path = path{kind, slot}
		return p.codec.encode(p.buffer, &out)
	}
	for _, l := range p.links {
		if !l.usable() {
			continue
		}
		if l.since == never {
			l.since = now
		}
		l.frameErr = l.out.send(l.index, frame{rawip.Broadcast, etherType, encode(byLink, l.slot)})
	}
	// After the frames, because it wakes the peer, and before the routed copies, which carry no lease messages.
	if p.peerAddress.IsValid() {
		p.portErr = p.cfg.Port.SendBeacon(p.peerAddress, encode(byPort, 0))
	}
	for slot, l := range p.links {
		l.chooseStandIn(now, p.peerAddress.Addr())
		if !l.asked().address.IsValid() {
			continue
		}
		l.keepAsking(now, p.peer != nil && now-p.peer.last(byLink, slot) <= p.peer.memory(byLink))
		l.searchStandIn(now)
		r := &l.router
		routes := l.hasGateway() && r.mac != (mac{}) && p.routable()
		if routes && (viaGateway || now-r.probed >= probeInterval || r.probed < contact) {
			r.probed, r.err = now, l.out.send(l.index, routed(r.mac, p.cfg.Address, p.peerAddress, encode(byGateway, l.slot)))
		}
	}
}

// routable reports whether one IP packet can name both cluster ports.
func (p *Paths) routable() bool {
	own, other := p.cfg.Address.Addr(), p.peerAddress.Addr()
	return other.IsValid() && own.BitLen() == other.BitLen() && !own.IsUnspecified()
}

// AskGateway sends an ARP request or a neighbour solicitation to each gateway or stand-in. Drain reports the answer.
func (p *Paths) AskGateway(now time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.readAnswers(now) // an earlier answer must not count for this question
	p.answered = false
	for _, l := range p.links {
		if l.asked().address.IsValid() {
			l.router.wanted = true
			l.ask(now, arplimit.PairQuestion)
		}
	}
}
