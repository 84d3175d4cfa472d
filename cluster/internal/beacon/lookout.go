package beacon

import (
	"bytes"
	"encoding/binary"
	"net/netip"
	"slices"
	"sync"
	"time"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/arplimit"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/rawip"
)

const (
	maxOverheard = 4   // hardware addresses on one interface
	maxAnswered  = 256 // addresses between two calls of Overhear
)

// A lookout finds the hardware addresses that send from the peer's address, and hears for which VIPs they answer. It
// needs no secret and knows no format. Its sockets see every IP packet, so they are open only while the rules need them.
type lookout struct {
	peer     netip.AddrPort // for which the sockets are open; zero: they are closed
	frames   socket
	packets  socket
	closing  sync.WaitGroup
	answered []netip.Addr
}

// An overheard is a hardware address on a VIP interface that has sent from the peer's address.
type overheard struct {
	mac mac
	at  time.Duration
}

// follow opens the sockets for a peer, or closes them for the zero address. It does not wait.
func (o *lookout) follow(peer netip.AddrPort) {
	if peer == o.peer {
		return
	}
	if o.peer.IsValid() {
		o.closing.Go(o.frames.detach().close)
		o.closing.Go(o.packets.detach().close)
	}

	o.peer = peer
	if peer.IsValid() {
		o.frames = openReceiver(etherType, []bpf.Instruction{bpf.RetConstant{Val: maxBeacon}})
		o.packets = openReceiver(rawip.EtherType(peer.Addr()), datagramsFrom(peer))
	}
}

// datagramsFrom returns a filter for the IP packets of a UDP socket that have passed no router. A router may answer
// for the VIPs by proxy, whoever has them.
func datagramsFrom(from netip.AddrPort) (program []bpf.Instruction) {
	require := func(load bpf.Instruction, value uint32) {
		program = append(program, load, bpf.JumpIf{Cond: bpf.JumpEqual, Val: value, SkipTrue: 1}, bpf.RetConstant{})
	}
	hops, protocol, source, port := uint32(8), uint32(9), uint32(12), uint32(20)
	if from.Addr().Is6() {
		hops, protocol, source, port = 7, 6, 8, rawip.IPv6Size
	}

	for word := range slices.Chunk(from.Addr().AsSlice(), 4) {
		require(bpf.LoadAbsolute{Off: source, Size: 4}, binary.BigEndian.Uint32(word))
		source += 4
	}
	require(bpf.LoadAbsolute{Off: protocol, Size: 1}, unix.IPPROTO_UDP)
	require(bpf.LoadAbsolute{Off: port, Size: 2}, uint32(from.Port()))

	// These are the hop limits with which hosts send.
	return append(program,
		bpf.LoadAbsolute{Off: hops, Size: 1},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: 64, SkipTrue: 3},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: 128, SkipTrue: 2},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: 255, SkipTrue: 1},
		bpf.RetConstant{},
		bpf.RetConstant{Val: 1},
	)
}

// Overhear reports whether a VIP interface has received anything from the peer's address since the last call: a datagram
// of its cluster port, or a frame that names that port. answered has the addresses for which a hardware address has
// answered that has sent such a packet in the last within. Unless wanted is set, it closes its sockets and finds nothing.
func (p *Paths) Overhear(now, within time.Duration, wanted bool) (heard bool, answered []netip.Addr) {
	p.mu.Lock()
	defer p.mu.Unlock()
	o := &p.lookout
	for _, l := range p.links {
		l.overheard = slices.DeleteFunc(l.overheard, func(s overheard) bool { return !wanted || now-s.at > within })
	}
	if !wanted || len(p.links) == 0 || !p.peerAddress.IsValid() {
		o.follow(netip.AddrPort{})
		return false, nil
	}

	o.follow(p.peerAddress)
	o.frames.drainFrames(p.buffer, func(index int, from mac, body []byte) {
		if slot := p.slotOf(index); slot != noSlot && bytes.Contains(body, []byte(p.peerText)) {
			heard = p.links[slot].overhear(now, from) || heard
		}
	})
	o.packets.drainFrames(p.buffer, func(index int, from mac, _ []byte) {
		// A cloud's network need not count as a hop, and answers for any address, often as the gateway.
		if slot := p.slotOf(index); slot != noSlot && !p.cfg.InCloud && from != p.links[slot].router.mac {
			heard = p.links[slot].overhear(now, from) || heard
		}
	})

	p.readAnswers(now)
	answered, o.answered = o.answered, nil
	return heard, answered
}

// overhear notes a sender, and reports whether it can be asked.
func (l *link) overhear(now time.Duration, from mac) bool {
	i := slices.IndexFunc(l.overheard, func(s overheard) bool { return s.mac == from })
	switch {
	case !l.usable():
		return false
	case i >= 0:
		l.overheard[i].at = now
	case len(l.overheard) < maxOverheard:
		l.overheard = append(l.overheard, overheard{from, now})
	}
	return true
}

// Probe asks the senders that Overhear knows for a VIP. It returns false if the budget of ARP frames has no room.
func (p *Paths) Probe(vip netip.Addr) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	links := slices.DeleteFunc(slices.Clone(p.links), func(l *link) bool { return len(l.overheard) == 0 })
	if vip.Is4() && slices.ContainsFunc(links, func(l *link) bool { return !l.budget.HasRoom(l.index, arplimit.Probe) }) {
		return false
	}

	virtual := slices.ContainsFunc(p.links, func(l *link) bool { return l.virtual != mac{} })
	for _, l := range links {
		source := l.source6
		if vip.Is4() {
			source = netip.IPv4Unspecified()
			l.budget.Count(l.index, arplimit.Probe)
		}
		if !source.IsValid() {
			continue
		}

		var f frame
		f.to, f.protocol, f.body = rawip.Question(source, vip, l.mac[:])
		// A switch with ARP suppression answers a broadcast itself, also for a former owner.
		if len(l.overheard) == 1 && !virtual {
			f.to = l.overheard[0].mac
		}
		_ = l.out.send(l.index, f) // as if it was lost
	}
	return true
}

// noteAnswer keeps an answer on l for Overhear, if it is that of a sender. A virtual MAC address sends nothing, and
// stands for whichever director serves. The caller holds p.mu.
func (p *Paths) noteAnswer(l *link, who netip.Addr, at mac) {
	if len(l.overheard) == 0 || at == (mac{}) || len(p.lookout.answered) >= maxAnswered {
		return
	}

	sends := slices.ContainsFunc(l.overheard, func(s overheard) bool { return s.mac == at })
	shared := slices.ContainsFunc(p.links, func(v *link) bool { return v.virtual == at })
	if sends || shared {
		p.lookout.answered = append(p.lookout.answered, who)
	}
}
