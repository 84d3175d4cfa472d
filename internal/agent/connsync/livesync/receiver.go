package livesync

import (
	"context"
	"encoding/binary"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/boottime"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/quiet"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/syncd"
	"github.com/ipvs-ha/ipvs-ha/syncd/conns"
)

// maxDaemonWait limits how long a mark holds up its link, and with it a planned move.
const maxDaemonWait = 100 * time.Millisecond

var errNoBackup = errors.New("its backup daemon is not running")

// A Receiver gives streamed messages to this host's backup daemon, and confirms the probes that reach the daemon
// either way. It holds sockets only while a Sender is linked. It is safe for concurrent use.
type Receiver struct {
	// Translations applies what Sender.SendTranslations was given, and keeps none of it. It gets nil for a Sender.Confirm,
	// which precedes a planned move to this host. Set it before Serve.
	Translations func(records []byte)

	kernel Kernel
	backup func() ipvs.Daemon
	lost   func()

	feeding sync.Mutex // held while a message waits for the daemon
	sockets *sockets   // nil = not open; guarded by feeding

	mu      sync.Mutex
	callers map[string]*caller // by id
	heard   time.Time          // the last message or probe
	doubted time.Time          // the last sign that a record of any Sender may be lost
}

// sockets reach one run of the backup daemon.
type sockets struct {
	daemon    ipvs.Daemon
	index     int // of its interface, which may be replaced by another of the same name
	injector  conns.Daemon
	listener  Listener
	listening sync.WaitGroup
}

// A caller is the link from one Sender.
type caller struct {
	conn    net.Conn
	opened  time.Duration // since boot
	sender  uint16
	heard   chan confirmation
	last    map[kind]uint8         // the last confirmations; Receiver.mu guards it
	flags   atomic.Uint32          // of its last beat
	refusal atomic.Pointer[string] // why its messages cannot be used; nil = they can
}

type confirmation struct {
	kind   kind
	number uint8
}

// NewReceiver returns a Receiver. backup returns the running daemon, or a zero Daemon. lost is called when
// messages were lost, and must not block.
func NewReceiver(k Kernel, backup func() ipvs.Daemon, lost func()) *Receiver {
	return &Receiver{kernel: k, backup: backup, lost: lost, callers: map[string]*caller{}}
}

// Heard reports whether a message or a probe has arrived within that time.
func (r *Receiver) Heard(within time.Duration) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return time.Since(r.heard) <= within
}

// A Peer is what the Sender of another director last said.
type Peer struct {
	Serves bool // that director serves a group
	Works  bool // its records reach this host
}

// Senders returns the Senders that are linked, by id.
func (r *Receiver) Senders() map[string]Peer {
	r.mu.Lock()
	defer r.mu.Unlock()
	peers := make(map[string]Peer, len(r.callers))
	for id, c := range r.callers {
		flags := c.flags.Load()
		peers[id] = Peer{Serves: flags&flagServes != 0, Works: flags&flagWorks != 0}
	}
	return peers
}

// Trust says what is known about the records of the members with these ids since that time.
func (r *Receiver) Trust(since time.Time, ids ...string) conns.Trust {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.doubted.Before(since) {
		return conns.Doubted
	}

	trust := conns.Watched
	for _, id := range ids {
		c := r.callers[id]
		if c == nil || c.flags.Load()&flagWorks == 0 || c.refusal.Load() != nil {
			return conns.Doubted
		}
		if c.flags.Load()&flagWatched == 0 {
			trust = conns.Unwatched
		}
	}
	return trust
}

// doubt notes a sign that a record may be lost.
func (r *Receiver) doubt() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.doubted = time.Now()
}

// Linked returns the boot time at which the link from the member with that id has opened, or 0 if it is not open.
func (r *Receiver) Linked(id string) time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	if c := r.callers[id]; c != nil {
		return c.opened
	}
	return 0
}

// LinkedSince reports whether the link from the member with that id has been open since that boot time.
func (r *Receiver) LinkedSince(id string, since time.Duration) bool {
	opened := r.Linked(id)
	return opened != 0 && opened <= since
}

// Serve serves the link from the member with the id from, until it fails or ctx ends.
func (r *Receiver) Serve(ctx context.Context, from string, conn net.Conn) {
	group, ctx := errgroup.WithContext(ctx)
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	w := newWire(conn)
	k, hello, err := w.read()
	if err != nil || k != kindHello || len(hello) < 2 {
		return
	}
	c := &caller{
		conn: conn, opened: boottime.Now(), sender: binary.BigEndian.Uint16(hello),
		heard: make(chan confirmation, syncd.TokenNumbers), last: map[kind]uint8{},
	}
	r.add(from, c)
	defer r.remove(from, c)
	defer r.doubt() // no gap tells of the last messages of a link
	c.note(r.feed(ctx, nil))
	group.Go(func() error { return c.answer(ctx, w) })
	group.Go(func() error { return r.receive(ctx, c, w) })
	_ = group.Wait() // the Sender reports it
}

// add replaces the member's former link, whose messages must not overtake newer ones.
func (r *Receiver) add(from string, c *caller) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if former := r.callers[from]; former != nil {
		_ = former.conn.Close()
	}
	r.callers[from] = c
}

func (r *Receiver) remove(from string, c *caller) {
	r.feeding.Lock()
	defer r.feeding.Unlock()
	r.mu.Lock()
	if r.callers[from] == c {
		delete(r.callers, from)
	}
	last := len(r.callers) == 0
	r.mu.Unlock()
	if last {
		r.close()
	}
}

// receive reads the Sender's frames.
func (r *Receiver) receive(ctx context.Context, c *caller, w *wire) error {
	for {
		k, content, err := w.read()
		switch {
		case err != nil:
			return err
		case k == kindGap:
			r.doubt()
			r.lost()
		case k == kindTranslations:
			r.Translations(content)
		case k == kindMark && len(content) == 1:
			r.Translations(nil)
			r.awaitDaemon(ctx)
			select {
			case c.heard <- confirmation{kindMark, content[0]}:
			default: // the link has stalled
			}
		case k == kindBeat:
			r.beat(ctx, c, content)
		case k == kindMessage && len(content) > 0:
			if err := r.feed(ctx, content); c.note(err) {
				r.doubt()
				r.lost()
			}
		}
	}
}

// beat takes a beat of the Sender, and checks that the daemon runs.
func (r *Receiver) beat(ctx context.Context, c *caller, content []byte) {
	var changed uint32
	if len(content) > 0 {
		changed = c.flags.Swap(uint32(content[0])) ^ uint32(content[0])
	}

	refuses := c.note(r.feed(ctx, nil))
	if refuses || changed&(flagWorks|flagWatched) != 0 {
		r.doubt()
	}
}

// note keeps the result of a feed for the Sender, and reports whether it is an error.
func (c *caller) note(err error) (failed bool) {
	if err == nil {
		c.refusal.Store(nil)
		return false
	}
	c.refusal.Store(new(err.Error()))
	return true
}

// answer sends confirmations and beats. It does not wait for the daemon, so a busy Receiver does not look dead.
func (c *caller) answer(ctx context.Context, w *wire) error {
	tick := time.NewTimer(quiet.UntilBeat(beat))
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case h := <-c.heard:
			w.write(h.kind, h.number)
		case <-tick.C:
			tick.Reset(quiet.UntilBeat(beat))
			var refusal string
			if r := c.refusal.Load(); r != nil {
				refusal = *r
			}
			w.write(kindBeat, []byte(refusal)...)
		}
		if err := w.flush(); err != nil {
			return err
		}
	}
}

// feed gives a message to the daemon, no faster than it reads. Without a message, it only makes sure that the
// sockets belong to the daemon that runs now.
func (r *Receiver) feed(ctx context.Context, message []byte) error {
	r.feeding.Lock()
	defer r.feeding.Unlock()
	if message == nil || r.sockets == nil {
		if err := r.open(); err != nil || message == nil {
			return err
		}
	}
	err := r.sockets.injector.Ready(ctx, len(message))
	if err == nil {
		err = r.sockets.injector.Send(message)
	}
	if err != nil {
		r.close()
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.heard = time.Now()
	return nil
}

// awaitDaemon waits until the daemon has read the messages that have reached it. On a busy host, its thread can be many
// milliseconds behind the confirmation of a probe.
func (r *Receiver) awaitDaemon(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, maxDaemonWait)
	defer cancel()

	r.feeding.Lock()
	defer r.feeding.Unlock()
	if r.sockets != nil {
		_ = r.sockets.injector.Ready(ctx, 0) // feed reports a daemon that reads nothing
	}
}

// open opens the sockets, unless they are current. The caller holds r.feeding.
func (r *Receiver) open() (err error) {
	s := &sockets{daemon: r.backup()}
	if s.daemon == (ipvs.Daemon{}) {
		err = errNoBackup
	} else {
		s.index, err = r.kernel.Index(s.daemon.Interface)
	}
	if err == nil && r.sockets != nil && r.sockets.daemon == s.daemon && r.sockets.index == s.index {
		return nil
	}
	if r.close(); err != nil {
		return err
	}
	if s.injector, err = r.kernel.Injector(s.daemon); err != nil {
		return err
	}
	if s.listener, err = r.kernel.Listener(s.daemon); err != nil {
		return errors.Join(err, s.injector.Close())
	}
	s.listening.Go(func() { r.listen(s.listener) })
	r.sockets = s
	return nil
}

// close closes the sockets. The caller holds r.feeding.
func (r *Receiver) close() {
	if s := r.sockets; s != nil {
		_, _ = s.injector.Close(), s.listener.Close() // nothing is buffered
		s.listening.Wait()
		r.sockets = nil
	}
}

// listen confirms each probe once for each way on which it arrives, until l is closed.
func (r *Receiver) listen(l Listener) {
	for {
		token, streamed, err := l.Next()
		if err != nil {
			return
		}
		h := confirmation{kindHeardMulticast, token.Number}
		if streamed {
			h.kind = kindHeardStream
		}
		r.mu.Lock()
		for _, c := range r.callers {
			if last, known := c.last[h.kind]; c.sender != token.Sender || known && last == h.number {
				continue
			}
			select {
			case c.heard <- h:
				c.last[h.kind], r.heard = h.number, time.Now()
			default: // the link has stalled
			}
		}
		r.mu.Unlock()
	}
}
