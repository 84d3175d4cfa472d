package staleconns

import (
	"context"
	"errors"
	"hash/maphash"
	"maps"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/conntrack"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/syncd/conns"
)

// An orphan is a connection with source NAT that a new owner cannot continue:
//   - Its server is on this host. IPVS drops a tracked packet whose entry is a copy and leads to its own host (ip_vs_nat_xmit).
//   - It has no translation, because its server or its client is on the former owner, or the record was lost.
//   - It has only a translation: the record of IPVS was lost, or its server was removed during the move.
//
// An end that only waits would never find out, so each gets a probe, which does no harm to a working connection.

// maxOrphans limits the memory.
const maxOrphans = 1 << 17

var errTooMany = errors.New("there are too many to end at once")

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
	suspects   addresses // the servers whose connections may lack a translation
	seed       maphash.Seed
	translated map[uint64]bool // hashes of requests, because there may be millions; true = IPVS has listed it too

	stuck  []conns.Connection // IPVS would drop their packets
	probes map[tuple]probe    // by the socket or the translation that would show the connection to be whole
	inner  map[tuple]bool     // the sockets that serve this host's own clients
}

func newOrphans(t ipvs.Table) *orphans {
	return &orphans{
		table: t, own: addresses{}, vips: addresses{}, suspects: addresses{}, seed: maphash.MakeSeed(), translated: map[uint64]bool{},
		probes: map[tuple]probe{}, inner: map[tuple]bool{},
	}
}

func (o *orphans) hash(t tuple) uint64 { return maphash.Comparable(o.seed, t) }

// suspect chooses all servers, or those of the services that have one on a member. Only a member's cluster address is known.
func (o *orphans) suspect(members []cluster.Member, all bool) {
	known := maps.Clone(o.own)
	for _, m := range members {
		at, _ := netip.ParseAddrPort(m.Address) // an unknown address equals no server
		known[at.Addr()] = true
	}
	for s := range o.table.Services() {
		if all || slices.ContainsFunc(s.Destinations, func(d ipvs.Destination) bool { return known[d.Addr.Addr()] }) {
			for _, d := range s.Destinations {
				o.suspects[d.Addr.Addr()] = true
			}
		}
	}
}

// noteTranslation must precede note.
func (o *orphans) noteTranslation(request tuple) {
	if o.vips[request.to.Addr()] && translates(o.table, request) {
		o.translated[o.hash(request)] = false
	}
}

// note judges an entry of IPVS.
func (o *orphans) note(c *conns.Connection) error {
	request, answer := tuple{c.Protocol, c.Client, c.Virtual}, tuple{c.Protocol, c.Server, c.Client}
	_, translated := o.translated[o.hash(request)]
	if translated {
		o.translated[o.hash(request)] = true
	}

	if c.Flags&conns.Template != 0 || c.Closed() || !o.vips[c.Virtual.Addr()] || !translates(o.table, request) {
		return nil
	}
	if len(o.stuck) == maxOrphans || len(o.probes) == 2*maxOrphans {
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
	case o.suspects[c.Server.Addr()] && !translated && len(o.probes) < maxOrphans: // most suspects are whole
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

// confirmTranslation spares a connection that has got its translation meanwhile, and adds one that IPVS has not listed.
// That list may skip an entry, but the rules refuse only a connection that IPVS really lacks.
func (o *orphans) confirmTranslation(request tuple) {
	delete(o.probes, request)

	listed, older := o.translated[o.hash(request)]
	if older && !listed && len(o.probes) < maxOrphans {
		o.probes[request] = probe{request.reversed(), asServer}
	}
}

// confirm adds the probes of the connections that still lack a translation, an entry in IPVS or their socket.
func (o *orphans) confirm(ctx context.Context, probes map[probe]bool) error {
	if len(o.probes) > 0 || o.hasUnlisted() {
		if err := eachTranslation(ctx, o.confirmTranslation); err != nil {
			return err
		}
	}
	sockets, err := tcpSockets(func(tuple) bool { return true })
	o.noteSockets(sockets)
	for _, p := range o.probes {
		if len(probes) < maxOrphans {
			probes[p] = true
		}
	}
	return err
}

func (o *orphans) hasUnlisted() bool {
	for _, listed := range o.translated {
		if !listed {
			return true
		}
	}
	return false
}
