package livesync

import (
	"context"
	"encoding/binary"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/quiet"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"

	"golang.org/x/sync/errgroup"
)

const (
	// maxQueued is the number of messages that wait for one director: 160,000 records at the default size. The
	// links share the messages.
	maxQueued = 4096
	// redial is the pause before the next attempt to open a link. It doubles, up to a beat.
	redial = 50 * time.Millisecond
)

// A link carries messages to one director. A slow director fills only its own queue.
type link struct {
	id    string
	queue chan frame
	stop  context.CancelFunc

	// session.mu guards these.
	name      string
	reachable bool
	path      path
	streaming bool // the last result of path.streams
	gap       bool // messages were lost, and the director has not been told

	marks, marked uint64 // the newest mark in the queue, and the newest that the director has returned
}

// offer queues a message if the director needs it. It does not block. The caller holds session.mu.
func (l *link) offer(message []byte) {
	if l.streaming {
		l.enqueue(frame{kindMessage, message})
	}
}

// enqueue queues a frame, if there is room. The caller holds session.mu.
func (l *link) enqueue(f frame) {
	select {
	case l.queue <- f:
	default:
		l.lose(1)
	}
}

// lose notes lost messages. The caller holds session.mu.
func (l *link) lose(messages uint64) {
	l.path.dropped += messages
	l.gap = true
}

// keep keeps the link open until ctx ends.
func (s *session) keep(ctx context.Context, l *link) {
	for pause := redial; ; pause = min(2*pause, beat) {
		began := time.Now()
		err := s.connect(ctx, l)
		if time.Since(began) > brokenAfter {
			pause = redial
		}
		s.update(func() { l.path.linked, l.path.failure = false, err })
		if !notify.Sleep(ctx, pause) {
			return
		}
		// Late records would undo newer ones. The comparison that follows the gap is more accurate.
		s.update(func() {
			for l.gap = true; len(l.queue) > 0; {
				<-l.queue
				l.lose(1)
			}
		})
	}
}

// connect opens the link, and serves it until it fails.
func (s *session) connect(ctx context.Context, l *link) error {
	conn, err := s.node.DialSync(ctx, l.id)
	if err != nil {
		return err
	}
	defer conn.Close()
	group, ctx := errgroup.WithContext(ctx)
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	w := newWire(conn)
	s.update(func() {
		l.path.linked, l.path.refusal = true, ""
		l.path.newest = 0 // another Receiver may answer now
	})
	group.Go(func() error { return s.send(ctx, l, w) })
	group.Go(func() error { return s.hear(l, w) })
	return group.Wait()
}

// send writes the queue to w. Messages that wait together share a packet.
func (s *session) send(ctx context.Context, l *link, w *wire) error {
	w.write(kindHello, binary.BigEndian.AppendUint16(nil, s.sender)...)
	w.write(kindBeat, s.flags(l))
	tick := time.NewTimer(quiet.UntilBeat(beat))
	defer tick.Stop()
	for {
		if len(l.queue) == 0 && s.takeGap(l) { // after the messages, so that the comparison finds few
			w.write(kindGap)
		}
		if err := w.flush(); err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
			tick.Reset(quiet.UntilBeat(beat))
			if w.write(kindBeat, s.flags(l)); s.takeGap(l) {
				w.write(kindGap)
			}
		case f := <-l.queue:
			w.write(f.kind, f.content...)
			for range len(l.queue) {
				f = <-l.queue
				w.write(f.kind, f.content...)
			}
		}
	}
}

func (s *session) flags(l *link) (flags byte) {
	if s.serves() {
		flags |= flagServes
	}
	// With other sysctls, the daemon leaves connections out.
	tuned := !slices.ContainsFunc(s.faults(), func(f fault.Fault) bool { return f.Code == fault.Sysctl })

	s.mu.Lock()
	defer s.mu.Unlock()
	if l.path.works(s.origin, time.Now()) {
		flags |= flagWorks
	}
	if tuned && s.ordered && s.origin.watches() {
		flags |= flagWatched
	}
	return flags
}

func (s *session) takeGap(l *link) (gap bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	gap, l.gap = l.gap, false
	return gap
}

// hear reads the director's confirmations.
func (s *session) hear(l *link, w *wire) error {
	for {
		k, content, err := w.read()
		if err != nil {
			return err
		}
		s.update(func() {
			switch now := time.Now(); {
			case k == kindBeat:
				l.path.beat(string(content), now, s.proven(l))
			case k == kindMark && len(content) == 1:
				l.marked = l.marks - uint64(byte(l.marks)-content[0])
			case (k == kindHeardMulticast || k == kindHeardStream) && len(content) == 1:
				if p := s.probes[int(content[0])%len(s.probes)]; p.count != 0 {
					l.path.confirm(p.count, p.sent, now, k == kindHeardMulticast)
				}
			}
		})
	}
}
