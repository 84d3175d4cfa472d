package staleconns

import (
	"context"
	"errors"
	"hash/maphash"
	"maps"
	"net/netip"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/conns"
	"github.com/ipvs-ha/ipvs-ha/internal/conntrack"
	"github.com/ipvs-ha/ipvs-ha/internal/host"
	"github.com/ipvs-ha/ipvs-ha/internal/natrules"
	"github.com/ipvs-ha/ipvs-ha/internal/slot"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// An orphan is a connection with source NAT that a new owner cannot continue:
//   - Its server is on this host. IPVS drops a tracked packet whose entry is a copy and leads to its own host (ip_vs_nat_xmit).
//   - It has no translation, because its server or its client is on the former owner, or the record was lost.
//
// An end that only waits would never find out, so each gets a probe, which does no harm to a working connection.

const (
	// firstLook lets the announcements pass, so that the answers to the probes come here.
	firstLook = 100 * time.Millisecond
	// secondLook is for late sync records and lost probes. The backup daemon is still running then.
	secondLook = refusal
	// refusal is longer than an entry lasts after Kernel.End.
	refusal = 1500 * time.Millisecond
	// maxOrphans limits the memory of one look.
	maxOrphans = 1 << 17
)

var errTooMany = errors.New("there are too many to end at once")

// A Kernel has the connections of IPVS.
type Kernel interface {
	Connections() conns.Reader // nil = none
	End(context.Context, []conns.Connection) error
}

// EndOrphans looks for orphans twice whenever a slot has come to this host, until ctx ends.
func (s *Sweeper) EndOrphans(ctx context.Context, k Kernel) error {
	var (
		held, first, second slot.Set
		due                 <-chan time.Time
	)
	for ctx.Err() == nil && k.Connections() != nil {
		changed, now := s.cfg.Path.Changed(), s.here()
		if now&^held != 0 && s.cfg.Table().UsesSNAT() {
			first, due = first|now&^held, time.After(firstLook)
		}
		held = now
		select {
		case <-ctx.Done():
		case <-changed:
		case <-due:
			slots := (first | second) & s.here()
			if first, second = 0, first; second != 0 {
				due = time.After(secondLook)
			}
			if probed, err := s.look(ctx, k, slots); err != nil && ctx.Err() == nil {
				s.cfg.Logger.Warn("cannot end all connections with snat that the move has broken; they wait for their timeouts", "error", err)
			} else if probed > 0 {
				s.cfg.Logger.Info("reset the connections with snat that the move has broken", "ends", probed)
			}
		}
	}
	return nil
}

// here returns the slots whose addresses this host serves.
func (s *Sweeper) here() slot.Set {
	status, slots := s.cfg.Path.Status(), s.cfg.Role.Get().Slots.InUse()
	for id := range slots.All() {
		one := status.Slot(id)
		slots = slots.With(id, one.MayServe() && one.HeldCount > 0)
	}
	return slots
}

// look ends the orphans of these slots, and returns the number of its probes.
func (s *Sweeper) look(ctx context.Context, k Kernel, slots slot.Set) (int, error) {
	configured, err := host.Addresses()
	if err != nil || slots == 0 {
		return 0, err
	}
	o, homes := newOrphans(s.cfg.Table()), s.cfg.Role.Get().Slots
	for _, a := range configured {
		o.own[a.Prefix.Addr()] = true
	}
	for _, v := range o.table.OwnedVIPs() {
		o.vips[v.Prefix.Addr()] = slots.Has(homes.Home(v.Prefix.Addr()))
	}
	if err := eachTranslation(ctx, func(request tuple) { o.translated[o.hash(request)] = true }); err != nil {
		return 0, err
	}
	err = k.Connections().Each(ctx, o.note)
	if s.here()&slots != slots { // they have moved on
		return 0, nil
	}
	if len(o.stuck) > 0 {
		flows := make([]natrules.Flow, len(o.stuck))
		for i, c := range o.stuck {
			flows[i] = natrules.Flow{Protocol: ipvs.Protocol(c.Protocol), Client: c.Client, Service: c.Virtual}
		}
		err = errors.Join(err, natrules.Refuse(flows, refusal), k.End(ctx, o.stuck))
	}
	if len(o.probes) > 0 { // some have begun since the first list
		err = errors.Join(err, eachTranslation(ctx, func(request tuple) { delete(o.probes, request) }))
	}
	sockets, unlisted := tcpSockets(func(tuple) bool { return true })
	o.noteSockets(sockets)
	return len(o.probes), errors.Join(err, unlisted, send(ctx, maps.Values(o.probes)))
}

func eachTranslation(ctx context.Context, visit func(request tuple)) error {
	table, err := conntrack.Open(0)
	if err != nil {
		return err
	}
	defer table.Close()
	return table.Each(func(t conntrack.Translation) error {
		if t.Protocol == unix.IPPROTO_TCP && !t.Closed() {
			visit(tuple{t.Protocol, t.Client, t.Service})
		}
		return ctx.Err()
	})
}

// orphans are the findings of one look.
type orphans struct {
	table      ipvs.Table
	own, vips  addresses // of this host, and of the slots that have come
	seed       maphash.Seed
	translated map[uint64]bool // hashes of requests, because there may be millions

	stuck  []conns.Connection // IPVS would drop their packets
	probes map[tuple]probe    // by the socket or the translation that would show the connection to be whole
	inner  map[tuple]bool     // the sockets that serve this host's own clients
}

func newOrphans(t ipvs.Table) *orphans {
	return &orphans{
		table: t, own: addresses{}, vips: addresses{}, seed: maphash.MakeSeed(), translated: map[uint64]bool{},
		probes: map[tuple]probe{}, inner: map[tuple]bool{},
	}
}

func (o *orphans) hash(t tuple) uint64 { return maphash.Comparable(o.seed, t) }

// note judges an entry of IPVS.
func (o *orphans) note(c *conns.Connection) error {
	request, answer := tuple{c.Protocol, c.Client, c.Virtual}, tuple{c.Protocol, c.Server, c.Client}
	state := c.StateName()
	if state == "" || state == "TIME_WAIT" || state == "CLOSE" || !o.vips[c.Virtual.Addr()] || !translates(o.table, request) {
		return nil
	}
	if len(o.stuck) == maxOrphans || len(o.probes) == maxOrphans {
		return errTooMany
	}
	ownServer, ownClient := o.own[c.Server.Addr()], o.own[c.Client.Addr()]
	if ownServer && !c.Local {
		o.stuck = append(o.stuck, *c)
		o.stuck[len(o.stuck)-1].Data = nil // the reader uses it again
	}
	switch {
	case c.Protocol != unix.IPPROTO_TCP:
	case ownClient && ownServer:
		o.inner[answer] = c.Local
	case o.vips[c.Client.Addr()]: // the programs on an owner connect from the VIP
		o.probes[request] = probe{request, asClient}
	case ownClient:
	case ownServer:
		o.probes[answer] = probe{request.reversed(), asServer}
	case !o.translated[o.hash(request)]:
		o.probes[request] = probe{request.reversed(), asServer}
	}
	return nil
}

// noteSockets spares the connections that have their socket, and adds those that the former owner has brought to
// the servers on this host.
func (o *orphans) noteSockets(list []socket) {
	servers := map[netip.AddrPort]bool{} // with port 0 for a list
	for s := range o.table.Services() {
		for _, d := range s.Destinations {
			if !s.SNAT.IsZero() && o.own[d.Addr.Addr()] {
				servers[d.Addr] = true
			}
		}
	}
	for _, s := range list {
		delete(o.probes, s.tuple)
		serves := servers[s.from] || servers[netip.AddrPortFrom(s.from.Addr(), 0)] && !translates(o.table, s.tuple)
		if serves && o.vips[s.to.Addr()] && !o.inner[s.tuple] {
			o.probes[s.tuple] = probe{s.reversed(), asClient}
		}
	}
}
