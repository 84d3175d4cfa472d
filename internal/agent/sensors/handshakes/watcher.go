// Package handshakes measures whether the TCP clients of this director get through. Package tap samples their
// connections, and package rule judges each port. This one decides what is watched, and passes each port's past on to the
// next owner.
//
// It only reports. Nothing that it finds moves a VIP or changes a weight, because anyone can send packets.
package handshakes

import (
	"context"
	"log/slog"
	"net/netip"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/handshakes/rule"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/handshakes/tap"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/quiet"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

const (
	// interval is the time between two looks while there are clients. Without any, nothing runs.
	interval = time.Second
	// linger is how long the looks go on after the last news.
	linger = 5 * time.Second
	// settle keeps a look out of the move or the write that has caused it.
	settle = 100 * time.Millisecond
	// retry follows a failure to open the socket.
	retry = time.Minute
)

// Config holds what a Watcher needs.
type Config struct {
	Settings *notify.Value[configs.Config]
	// Seed is the same on all directors, and keys the hashes of the clients' addresses. After a change of the cluster's
	// secret, no client is known any more, so a port must serve one before it can be reported.
	Seed uint64
	// OffHost means that the agent does not manage this host's network, and so must not look at its packets.
	OffHost bool
	Node    peers.Node
	// Table returns the operator's table, what the kernels get of it, and whether this node has caught up.
	Table func() (ipvs.Table, ipvs.Effective, bool)
	// Draws reports whether the packets for an address come to this director.
	Draws func(ipvs.Table, netip.Addr) bool
	// Admission says whether the firewall closes a port to all, and which of the failing addresses it turns away. It may block.
	Admission func(port netip.AddrPort, failing []netip.Addr) (closed bool, named []netip.Addr)
	// Listening is host.Listening.
	Listening func() ([]host.Socket, error)
	// These signal the next change of the cluster or its table, and the next event, such as the start of a tenure.
	Changed, Events func() <-chan struct{}
	Logger          *slog.Logger
}

// A source is the part of *tap.Tap that a Watcher uses.
type source interface {
	Listen(wake func()) error
	Listens() bool
	Stop()
	Close()
	Sleep() bool
	Packets() int
	Watch(netip.AddrPort) error
	Unwatch(netip.AddrPort)
	Know([]rule.Client)
	Collect(time.Time, func(tap.Sample))
	Totals(netip.AddrPort) rule.Totals
	WatchAnswers(bool) error
}

// A Watcher measures the clients of one director. Its methods are safe for concurrent use.
type Watcher struct {
	cfg   Config
	load  func(seed uint64) (source, error)
	woken notify.Ping
	sight atomic.Pointer[sight]

	mu sync.Mutex
	ledger

	// The rest belongs to Run.
	tap source
	// refusal says why the program cannot be loaded, and deaf why the socket could not be opened at that time.
	refusal, deaf string
	deafSince     time.Time
	rest          rest
	lastNews      time.Time
	// watched is rule.Observation.Watched at the time looked.
	watched time.Duration
	looked  time.Time
	answers answerTime
	// doubted has the ports that are in doubt at this look.
	doubted map[netip.AddrPort]bool
}

// New returns a Watcher that knows what the data directory has.
func New(c Config) *Watcher {
	w := &Watcher{cfg: c, woken: notify.NewPing(), ledger: newLedger()}
	w.load = func(seed uint64) (source, error) { return tap.Load(seed) }

	if err := w.readFile(w.path(), time.Now()); err != nil {
		c.Logger.Warn("the clients of each port are learnt again", "error", err)
	}
	w.publish(w.obstacle())
	return w
}

func (w *Watcher) path() string { return filepath.Join(w.cfg.Settings.Get().DataDir, fileName) }

// Run measures until ctx ends, and returns nil.
func (w *Watcher) Run(ctx context.Context) error {
	var parts sync.WaitGroup
	defer parts.Wait()
	parts.Go(func() { w.share(ctx) })
	parts.Go(func() { w.save(ctx) })

	defer func() {
		if w.tap != nil {
			w.tap.Close()
		}
	}()

	for ctx.Err() == nil {
		changed, events, reloaded := w.cfg.Changed(), w.cfg.Events(), w.cfg.Settings.Changed()
		var due <-chan time.Time
		if pause := w.look(time.Now()); pause > 0 {
			due = time.After(pause)
		}

		select {
		case <-ctx.Done():
		case <-due:
			continue
		case <-w.woken:
		case <-changed:
		case <-events:
		case <-reloaded:
		}
		w.lastNews = time.Now()
		notify.Sleep(ctx, settle)
	}
	return nil
}

// look brings everything up to date. It returns the time until the next look, or 0 if that can wait for news.
func (w *Watcher) look(now time.Time) time.Duration {
	table, effective, caughtUp := w.cfg.Table()
	if !caughtUp {
		return quiet.UntilBeat(interval)
	}

	// What may take long runs without the lock: the verifier, the closing of a socket, and the questions to the host.
	w.mu.Lock()
	w.follow(table, now)
	moved := w.carry(func(a netip.Addr) bool { return w.cfg.Draws(table, a) })
	hasAddresses, carries := len(w.layout.groups) > 0, len(w.carried) > 0
	w.mu.Unlock()

	if moved {
		w.rest = rest{}
		w.rest.open(now)
	}
	if w.tap != nil && w.tap.Listens() {
		w.watched += now.Sub(w.looked)
	}
	w.looked = now
	w.prepare(hasAddresses, carries, now)
	w.examine(effective, now)

	w.mu.Lock()
	defer w.mu.Unlock()
	if obstacle := w.obstacle(); obstacle != "" {
		w.dropVerdicts(now)
		w.publish(obstacle)
		return w.retryTime()
	}

	pending := w.tap != nil && w.measure(now)
	w.dropUnconfirmed(w.cfg.Node.State(), w.cfg.Node.ID(), now)
	troubled := w.publish("")
	if pending {
		w.lastNews = now
	}

	listens := w.tap != nil && w.tap.Listens()
	switch {
	case listens && w.rest.lasts(now):
		return time.Nanosecond // the next look closes the socket
	case troubled, len(w.doubted) > 0, now.Sub(w.lastNews) < linger, w.rest.lasts(now), listens && !w.tap.Sleep():
		return quiet.UntilBeat(interval)
	}
	return 0
}

func (w *Watcher) retryTime() time.Duration {
	if w.deaf == "" {
		return 0
	}
	return retry
}

// obstacle returns why nothing is measured, or "".
func (w *Watcher) obstacle() string {
	switch {
	case !w.cfg.Settings.Get().MeasureClients:
		return "measure_clients is false"
	case w.cfg.OffHost:
		return "the agent does not manage this host's kernel"
	case w.refusal != "":
		return w.refusal
	}
	return w.deaf
}

// prepare loads the program once there are addresses, and opens its socket only while this director has clients.
func (w *Watcher) prepare(hasAddresses, carries bool, now time.Time) {
	if !carries || now.Sub(w.deafSince) >= retry {
		w.deaf = ""
	}

	if w.tap == nil && hasAddresses && w.obstacle() == "" {
		loaded, err := w.load(w.cfg.Seed)
		if err != nil {
			w.refusal = err.Error()
			w.cfg.Logger.Info("status cannot measure whether clients get through", "error", err)
			return
		}
		w.tap = loaded
	}
	if w.tap == nil {
		return
	}

	switch wanted := carries && w.obstacle() == "" && !w.rest.lasts(now); {
	case !wanted:
		w.tap.Stop()
	case !w.tap.Listens():
		if err := w.tap.Listen(w.woken.Send); err != nil {
			w.deaf = err.Error()
			w.deafSince = now
		}
		w.rest.open(now)
		w.lastNews = now
	}
}
