package beacon

import (
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/arplimit"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/rawip"
)

// A gateway's answer proves only that the link works both ways, and so does that of any other host.

const (
	maxNeighbours = 64 // of one interface
	maxStacked    = 8  // interfaces on top of each other

	// answerTime is how long a stand-in has for the last question before it is searched for.
	answerTime = 50 * time.Millisecond
)

// A neighbour is a host on a VIP interface.
type neighbour struct {
	address netip.Addr
	source  netip.Addr // the sender of questions to it
	mac     mac        // in the kernel's table, or in the last answer of a stand-in
}

func (n neighbour) compare(address netip.Addr) int { return n.address.Compare(address) }

// findNeighbours lists those that the kernel knows. The list of an interface that may have a stand-in is not nil.
func (h *scanner) findNeighbours(devices []device) {
	for i := range devices {
		d := &devices[i]
		if d.problem != "" || d.skipped || h.reachesGuests(d.index) {
			continue
		}
		list := []neighbour{}
		for address, at := range h.kernel.Neighbours(d.index) {
			// A question from 0.0.0.0 is a probe (RFC 5227), which makes a booting host decline its address.
			source := h.source(d.index, address, h.sources)
			if source.IsValid() && !source.IsUnspecified() && isHost(address, at) {
				list = append(list, neighbour{address, source, mac(at)})
			}
		}
		slices.SortFunc(list, func(a, b neighbour) int { return a.compare(b.address) })
		d.neighbours = list[:min(len(list), maxNeighbours)]
	}
}

// isHost reports whether an entry of the kernel's table is that of one host. A virtual MAC may be that of the peer's VIP.
func isHost(address netip.Addr, at net.HardwareAddr) bool {
	unicast := address.IsGlobalUnicast() || address.IsLinkLocalUnicast()
	return unicast && len(at) == len(mac{}) && at[0]&1 == 0 && !rawip.IsVirtualMAC(at)
}

// reachesGuests reports whether a guest of this host may answer on an interface although its cable is dead.
func (h *scanner) reachesGuests(index int) bool {
	for range maxStacked {
		l, err := h.kernel.LinkAt(index)
		if err != nil || l.Switches {
			return true
		}
		if l.Parent == 0 {
			return false
		}
		index = l.Parent
	}
	return true
}

func (l *link) hasStandIn() bool {
	r := &l.router
	return l.usable() && r.standIn.address.IsValid() && r.mac != (mac{}) && r.misses < maxMisses
}

func (l *link) lacksStandIn() bool { return l.neighbours != nil && !l.hasStandIn() }

// searchStandIn asks all hosts for a stand-in that no longer answers, because its hardware address may have changed.
func (l *link) searchStandIn(now time.Duration) {
	r := &l.router
	lost := !l.hasGateway() && r.misses >= maxMisses && now-r.asked >= answerTime
	if !lost || now-r.searched < calmQuestions || !l.admits(r.standIn, arplimit.Question) {
		return
	}

	r.searched, r.searching = now, true
	l.sendQuestion(neighbour{address: r.standIn.address, source: r.standIn.source})
}

// hearStandIn notes where the stand-in is, and reports whether the answer proves that it is reached. The answer to a
// search may be a switch's, so a new address is tried by unicast first.
func (r *router) hearStandIn(at mac) (proves bool) {
	if !isHost(r.standIn.address, at[:]) {
		return false
	}
	if r.searching && at != r.standIn.mac {
		r.mac = mac{}
		r.misses, r.asked = 0, never
	}
	r.standIn.mac = at
	return !r.searching
}

// chooseStandIn keeps a neighbour for as long as it answers, and otherwise goes on to the next. The peer is of no use,
// because the answer matters when it is lost.
func (l *link) chooseStandIn(now time.Duration, peer netip.Addr) {
	r := &l.router
	failed := !r.standIn.address.IsValid() || r.silent(now, doubtfulQuestions)
	if len(l.neighbours) == 0 || !failed {
		return
	}
	var peerMAC mac // known even if its frames do not pass
	if i, found := slices.BinarySearchFunc(l.neighbours, peer.WithZone(""), neighbour.compare); found {
		peerMAC = l.neighbours[i].mac
	}
	next, found := slices.BinarySearchFunc(l.neighbours, r.standIn.address, neighbour.compare)
	if found {
		next++
	}
	for i := range l.neighbours {
		n := l.neighbours[(next+i)%len(l.neighbours)]
		if n.mac != l.peerMAC && n.mac != peerMAC {
			if n.address != r.standIn.address {
				l.router = newRouter()
			}
			r.standIn = n
			return
		}
	}
}
