package connsync

import (
	"context"
	"errors"
	"io"
	"net/netip"
	"time"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/connsync/livesync"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/boottime"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/syncd"
	"github.com/ipvs-ha/ipvs-ha/syncd/conns"
)

// openConnections makes this director copy the connections of the active one.
func (s *Sync) openConnections() {
	source := conns.Auto
	if s.cfg.Sync.Reader == configs.Proc {
		source = conns.Proc
	}
	s.table = conns.NewTable(source, s.replica.Merged)
	open := func(b ipvs.Daemon) (conns.Daemon, error) { return syncd.OpenInjector(b) }
	leased := leased{table: s.replica.Merged, own: s.connections(false), ask: fetch(s.node, peers.ConnectionStream)}
	services := func() (written, effective ipvs.Table) {
		state := s.replica.State()
		return state.Effective().Merged(), state.Effective().Table()
	}
	if routes, err := host.OpenReader(); err == nil { // otherwise each look-up opens a socket
		s.routes = routes
	}
	s.renewer = s.newRenewer(open)
	s.standby = &conns.Follower{
		Fetch: leased.fetch, Table: leased, Open: open, Services: services, Uses: s.usesOfDefault, Also: s.compareActive, Renewer: s.renewer, IsLocal: host.IsLocal,
		Empty: func() bool { return s.knowledge(s.role.Get()).entries == 0 }, Doomed: s.doomed,
		Cost: s.askCost(peers.ConnectionStream, peers.TranslationStream), Lists: func() int { return listsOfDefault(s.replica.Merged()) },
		Trust: func(id string, since time.Time) conns.Trust { return s.trust(since, id) },
	}
	s.mesh.follower = &conns.Follower{
		Fetch: fetch(s.node, peers.GroupStream), Table: s.connections(true), Open: open, OnlyAdds: true, Originals: s.original, Services: services,
		Also: s.compareOwner, Renewer: s.renewer, IsLocal: host.IsLocal, Doomed: s.doomed,
		Cost: s.askCost(peers.GroupStream, peers.GroupTranslationStream), Targets: func() int { return len(s.usefulPartners()) },
		Lists: func() int { return listsOfGroups(s.replica.Merged(), len(s.usefulPartners())) },
		Trust: func(_ string, since time.Time) conns.Trust { return s.trust(since, s.usefulPartners()...) },
	}
	s.receiver = livesync.NewReceiver(livesync.Host{}, s.backup, func() { s.standby.Hurry(); s.mesh.lost.Store(true); s.translations.Missed() })
	s.receiver.Translations = s.translations.Take
	s.sender = livesync.NewSender(livesync.Config{
		Kernel: livesync.Host{}, Node: s.node, Changed: s.loop.Changed, Serves: func() bool { return s.role.Get().Serves },
		Faults: func() []fault.Fault { return s.loop.Status().Warnings }, Elsewhere: s.servedElsewhere,
		Master: func() ipvs.Daemon { return s.daemon(ipvs.Master) }, Table: s.replica.Merged,
	})
}

// Follow makes this director copy the connections of the node with the id active, if the role of its daemons allows
// that. waits means that it copies none, and must be called again when the daemons have changed.
func (s *Sync) Follow(active string, daemons syncd.Role) (waits bool) {
	if s.standby == nil {
		return false
	}
	state := s.replica.State()
	effective := state.Effective().Table()
	s.table.Observe(effective)
	if !effective.Same(*s.effective.Get()) {
		s.signs.noteTable(*s.effective.Get(), effective, time.Now())
		s.effective.Set(effective)
	}

	s.translations.Set(state.Effective().Merged(), state.Slots(), s.leases())
	if t := state.Effective().Merged(); len(t.Groups()) == 0 && (s.progress.eligible || !s.Needed(t)) {
		s.mesh.whole = boottime.Now()
	}
	s.source = s.copies(active, daemons)
	s.standby.Set(s.source)
	s.noteSituation()
	return s.source == conns.Target{}
}

// copies returns the source from which this director copies connections. An active director, or one that
// may soon be active, must not copy any: its own connections are newer. While the table lists no VIPs, another load
// balancer may have them, and its connections may reach any of the directors.
func (s *Sync) copies(active string, daemons syncd.Role) conns.Target {
	daemon, table := s.backup(), s.replica.Merged()
	if active == "" || daemons != syncd.Standby || daemon == (ipvs.Daemon{}) || !synchronises(table) || table.LeavesVIPs() {
		return conns.Target{}
	}
	return conns.Target{Active: active, Daemon: daemon}
}

// Stream writes this kernel's connections to w: those of groups for peers.GroupStream, and all others for
// peers.ConnectionStream, which only the active director answers. Their translations have a stream each.
func (s *Sync) Stream(ctx context.Context, stream string, w io.Writer) error {
	return s.costs.measure(stream, func() error { return s.write(ctx, stream, w) })
}

func (s *Sync) write(ctx context.Context, stream string, w io.Writer) error {
	ofGroups := stream == peers.GroupStream
	switch {
	case s.table == nil:
		return ErrNoConnections
	case stream == peers.TranslationStream:
		return s.translations.Write(ctx, w, slot.Of(slot.Default))
	case stream == peers.GroupTranslationStream:
		return s.translations.Write(ctx, w, s.leases().Groups())
	case !ofGroups && s.role.Lease(slot.Default) <= boottime.Now():
		return errors.New("this director is not the active one")
	}
	o, homes := s.owners(s.node.State()), s.markHomes()
	return conns.Write(ctx, w, s.renewer.Corrected(part{s, func(t ipvs.Table, c *conns.Connection) bool {
		a, _ := homes.addressOf(t, c)
		return c.Virtual != ipvs.NudgeAddress && (t.GroupOf(a) != nil) == ofGroups && o.tells(a)
	}}))
}

// addressOf returns the address that an entry's clients use. The template of a port list has its mark in place of that.
// The template of any other mark has none, and may be for any address.
func addressOf(t ipvs.Table, c *conns.Connection) (a netip.Addr, known bool) {
	if c.Protocol != 0 {
		return c.Virtual.Addr(), true
	}
	if s := (ipvs.Connection{Virtual: c.Virtual}).Service(t); s != nil && s.Key.IsList() {
		return s.Key.Addr, true
	}
	return netip.Addr{}, false
}

// connections returns a Reader of this kernel's connections to the addresses of groups, or of all others. Both have the
// templates of marks, which may come in either stream.
func (s *Sync) connections(ofGroups bool) part {
	return part{s, func(t ipvs.Table, c *conns.Connection) bool {
		a, addressed := addressOf(t, c)
		return !addressed || c.Virtual != ipvs.NudgeAddress && (t.GroupOf(a) != nil) == ofGroups
	}}
}

// A part is a Reader of those connections of this kernel that are wanted.
type part struct {
	*Sync
	// wanted gets the table of the moment at which the list began. It may look only at Protocol and Virtual.
	wanted func(ipvs.Table, *conns.Connection) bool
}

// Each implements conns.Reader.
func (p part) Each(ctx context.Context, each func(*conns.Connection) error) error {
	table := p.replica.Merged()

	var last struct { // most entries belong to the same service as the one before
		protocol uint8
		virtual  netip.AddrPort
		wanted   bool
	}
	return p.table.Each(ctx, func(c *conns.Connection) error {
		if c.Virtual != last.virtual || c.Protocol != last.protocol {
			last.protocol, last.virtual = c.Protocol, c.Virtual
			last.wanted = p.wanted(table, c)
		}
		if !last.wanted {
			return nil
		}
		return each(c)
	})
}

// fetch returns a function that opens one of the streams of connections.
func fetch(node peers.Node, stream string) func(context.Context, string) (io.ReadCloser, error) {
	return func(ctx context.Context, id string) (io.ReadCloser, error) { return node.Stream(ctx, id, stream) }
}
