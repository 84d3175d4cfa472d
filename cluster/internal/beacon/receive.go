package beacon

import (
	"net/netip"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/rawip"
)

// Drain returns the authentic, new messages that have arrived before the call, oldest first. They may be from
// any other node with the cluster's name and secret. Last come those of other runs with this node's id, which may be
// replays. gateway reports that a gateway has answered AskGateway
// since the last call. heard is valid until the next one.
func (p *Paths) Drain(now time.Duration) (heard []Message, gateway bool) {
	p.mu.Lock()
	p.now, p.read = now, 0
	p.mu.Unlock()
	p.cfg.Port.DrainBeacons() // its reader takes p.mu

	p.mu.Lock()
	defer p.mu.Unlock()
	p.frames.drainFrames(p.buffer, func(index int, from mac, body []byte) {
		if slot := p.slotOf(index); p.receive(body, true, slot) && slot != noSlot {
			p.links[slot].peerMAC = from
		}
	})
	if now-p.answersRead >= repeatedQuestions || slices.ContainsFunc(p.links, func(l *link) bool { return l.router.misses > 0 }) {
		p.readAnswers(now)
	}
	heard, p.senders.twins = append(p.senders.take(), p.senders.twins...), nil
	gateway, p.answered = p.answered, false
	return heard, gateway
}

// readAnswers empties the sockets for the answers of gateways and to probes. That is not urgent while no question is open.
func (p *Paths) readAnswers(now time.Duration) {
	p.answersRead = now
	note := func(slot int, who netip.Addr, at mac, ok bool) {
		if ok {
			p.noteAnswer(p.links[slot], who, at)
			p.answered = p.links[slot].answer(who, at) || p.answered
		}
	}

	p.arp.drainFrames(p.buffer, func(index int, _ mac, body []byte) {
		p.count()
		if slot := p.slotOf(index); slot != noSlot {
			who, at, ok := rawip.ParseARPReply(body, p.links[slot].mac)
			note(slot, who, at, ok)
		}
	})
	p.advertisements.drainICMP(p.buffer, func(index int, message []byte) {
		p.count()
		if slot := p.slotOf(index); slot != noSlot {
			who, at, ok := rawip.ParseSolicited(message)
			note(slot, who, at, ok)
		}
	})
}

// count notes a packet. Lease messages may be waiting for the next beacon, and a flood must not delay them.
func (p *Paths) count() {
	if p.read++; p.read == 8+2*len(p.links) {
		p.cfg.Port.Flush()
	}
}

func (p *Paths) slotOf(index int) int {
	return slices.IndexFunc(p.links, func(l *link) bool { return l.index == index })
}

// receive handles a frame or a datagram, and reports whether it is news from the peer. Its time is that of
// the last Drain. The caller holds p.mu.
func (p *Paths) receive(b []byte, isFrame bool, slot int) bool {
	p.count()
	in, err := p.codec.decode(b)
	// Another cluster on the link may have the same name, but it sends no datagrams here.
	fromPeer := !isFrame || in.address == p.peerText
	if err == errSecret && fromPeer {
		p.wrongSecret = p.now
	}
	if err != nil || isFrame != (in.path.kind == byLink) {
		return false
	}
	if in.Address = in.address; in.From == p.cfg.Self {
		if in.Details.Run.ID != p.cfg.Run { // otherwise the network has reflected it
			p.senders.admitTwin(in.Message)
		}
		return false
	}
	// SO_TIMESTAMP would date frames too, but makes the kernel read its clock for each packet that it forwards.
	if !isFrame && p.cfg.Now != nil {
		in.Arrived = p.cfg.Now()
	}
	s := p.senders.get(in.From, 0, p.peer)
	news := p.senders.admit(p.now, s, &in, slot)
	// Even an old beacon names the peer: one that has lost its numbers needs the echo.
	if fromPeer && !p.peer.inContact(p.now) {
		p.peer = s
	}
	if in.to == p.cfg.Self {
		p.number = max(p.number, in.echo)
	} else {
		in.heard = pathSet{}
	}
	if news && in.Number == s.highest {
		s.hears, s.lacksAddress = in.heard, in.lacksAddress
	}
	return news && s == p.peer
}
