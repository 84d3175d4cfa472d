package beacon

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/isolation"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/arplimit"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/rawip"
)

const (
	maxLearned = 8 // interfaces of a witness
	maxAsked   = 4 // gateways of the table whose answers count, on one interface
)

// A Watch carries the frames and the questions to gateways of package isolation, for a cluster of any size. A witness
// has no VIP interfaces, and takes part on those on which it hears a member. One goroutine calls Observe and Send, which
// do not wait.
type Watch struct {
	self    string
	log     *slog.Logger
	budget  *arplimit.Budget
	host    *scanner // nil on a witness
	devices atomic.Pointer[[]device]
	sources atomic.Pointer[[]host.Address] // stored before devices

	codec                       *codec
	buffer                      []byte
	frames, arp, advertisements socket
	links                       []*watched
}

// A watched is an interface of a Watch.
type watched struct {
	device
	name     string
	out      socket
	peerMACs map[mac]bool
	peerHas  netip.Addr   // a gateway that has turned out to be an address of a peer, such as a VIP
	routes   []netip.Addr // the table's gateways that were asked last, the newest first
}

// OpenWatch opens the sockets in the network namespace of the calling thread. It does not use cfg.Port and cfg.DataDir.
// Without cfg.Interfaces, the Watch is that of a witness.
func OpenWatch(cfg Config) (*Watch, error) {
	w := &Watch{
		self: cfg.Self, budget: cfg.ARP, log: cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler)), codec: newWatchCodec(cfg.Cluster, cfg.Keys), buffer: make([]byte, maxBeacon),
		arp: socket{err: errors.ErrUnsupported}, advertisements: socket{err: errors.ErrUnsupported},
	}
	if w.frames = openFrames(w.codec.prefix); w.frames.err != nil {
		return nil, w.frames.err
	}
	if len(cfg.Interfaces) == 0 {
		return w, nil
	}
	var err error
	if w.host, err = openScanner(slices.Clone(cfg.Interfaces), plain(cfg.Address).Addr().WithZone(""), cfg.Await); err != nil {
		w.Close()
		return nil, fmt.Errorf("follow the interfaces: %w", err)
	}
	w.arp, w.advertisements = openARP(), openAdvertisements()
	for _, name := range cfg.Interfaces {
		l := &watched{device: device{problem: notRead}, name: name, out: openSender(), peerMACs: map[mac]bool{}}
		if w.links = append(w.links, l); l.out.err != nil {
			err := l.out.err
			w.Close()
			return nil, err
		}
	}
	return w, nil
}

// Run follows interfaces and routes until ctx ends.
func (w *Watch) Run(ctx context.Context) {
	if w.host == nil {
		return
	}
	w.host.follow(ctx, w.log, func() error {
		devices, err := w.host.scan()
		if err == nil { // an incomplete list of addresses could hide the gateway
			w.sources.Store(new(w.host.sources))
			w.devices.Store(&devices)
		}
		return err
	})
}

// Close closes the sockets. Call it after Run has returned.
func (w *Watch) Close() {
	var all sync.WaitGroup
	for _, s := range []socket{w.frames.detach(), w.arp.detach(), w.advertisements.detach()} {
		all.Go(s.close)
	}
	for _, l := range w.links {
		all.Go(l.out.detach().close)
	}
	if w.host != nil {
		w.host.close()
	}
	all.Wait()
}

// Observe returns what has arrived on each interface since the last call.
func (w *Watch) Observe() []isolation.Observation {
	if devices := w.devices.Load(); devices != nil {
		for i, d := range *devices {
			w.links[i].device = d
		}
	}
	list := make([]isolation.Observation, len(w.links), len(w.links)+maxLearned)
	w.frames.drainFrames(w.buffer, func(index int, from mac, body []byte) {
		f, ok := w.codec.decodeFrame(body, w.self)
		if !ok || f.From.Node == w.self {
			return
		}
		if w.slotOf(index) == noSlot && w.learn(index) {
			list = append(list, isolation.Observation{})
		}
		if slot := w.slotOf(index); slot != noSlot {
			list[slot].Frames = append(list[slot].Frames, f)
			w.links[slot].notePeer(from)
		}
	})
	w.arp.drainFrames(w.buffer, func(index int, _ mac, body []byte) {
		if slot := w.slotOf(index); slot != noSlot {
			if who, at, ok := rawip.ParseARPReply(body, w.links[slot].mac); ok {
				w.links[slot].noteAnswer(&list[slot], who, at)
			}
		}
	})
	w.advertisements.drainICMP(w.buffer, func(index int, message []byte) {
		if slot := w.slotOf(index); slot != noSlot {
			if who, at, ok := rawip.ParseSolicited(message); ok {
				w.links[slot].noteAnswer(&list[slot], who, at)
			}
		}
	})
	for i, l := range w.links {
		list[i].Link, list[i].Up = l.name, l.problem == "" && !l.skipped
		list[i].Busy = !w.budget.HasRoom(l.index, arplimit.Question)
		answers := w.arp
		if l.gateway.Is6() {
			answers = w.advertisements
		}
		if l.noGateway == "" && l.gateway != l.peerHas && answers.err == nil {
			list[i].Gateway = l.gateway
		}
	}
	return list
}

func (w *Watch) slotOf(index int) int {
	return slices.IndexFunc(w.links, func(l *watched) bool { return l.index == index })
}

// learn adds an interface to the Watch of a witness, and reports whether it has.
func (w *Watch) learn(index int) bool {
	if w.host != nil || len(w.links) >= maxLearned {
		return false
	}
	out := openSender()
	if out.err == nil {
		w.links = append(w.links, &watched{device: device{index: index}, name: strconv.Itoa(index), out: out, peerMACs: map[mac]bool{}})
	}
	return out.err == nil
}

func (l *watched) notePeer(at mac) {
	if len(l.peerMACs) > maxHeard {
		clear(l.peerMACs)
	}
	l.peerMACs[at] = true
}

// noteAnswer adds an answer to o, if it is that of a gateway.
func (l *watched) noteAnswer(o *isolation.Observation, who netip.Addr, at mac) {
	switch {
	case at == (mac{}) || at == rawip.Broadcast:
	case who == l.gateway && l.peerMACs[at]:
		l.peerHas = who
	case who == l.gateway:
		l.peerHas, o.Answered = netip.Addr{}, true
	case slices.Contains(l.routes, who) && !l.peerMACs[at]:
		o.Route = who
	}
}

// ask sends a question to a gateway of the table, or to the host's if route is zero. Neither needs a route.
func (w *Watch) ask(l *watched, route netip.Addr) {
	source, gateway := l.source, l.gateway
	if route.IsValid() {
		source, gateway = w.host.source(l.index, route, *w.sources.Load()), route
		l.routes = slices.Insert(l.routes[:min(len(l.routes), maxAsked-1)], 0, route)
	}
	if source.IsValid() {
		if gateway.Is4() {
			w.budget.Count(l.index, arplimit.Question) // Observe has found room
		}
		to, protocol, body := rawip.Question(source, gateway, l.mac[:])
		_ = l.out.send(l.index, frame{to, protocol, body})
	}
}

// Send sends what a round has planned. A frame that cannot be sent counts as lost: so would the answers to clients.
func (w *Watch) Send(sends []isolation.Send) {
	for _, s := range sends {
		slot := slices.IndexFunc(w.links, func(l *watched) bool { return l.name == s.Link })
		l := w.links[slot]
		err := l.out.send(l.index, frame{rawip.Broadcast, etherType, w.codec.encodeFrame(w.buffer, isolation.Peer{Node: w.self, Link: l.name}, s.Hears)})
		if s.AskGateway {
			w.ask(l, s.Route)
		}
		if w.host == nil && (err == unix.ENXIO || err == unix.ENETDOWN) { // the next frame that arrives brings it back
			l.out.close()
			w.links = slices.Delete(w.links, slot, slot+1)
		}
	}
}
