package conns

import (
	"context"
	"fmt"
	"net/netip"
	"time"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// expiryTime is how long an entry with the shortest timeout stays. The kernel's timers are up to an eighth late.
const expiryTime = 1150 * time.Millisecond

// endOutdated makes this kernel's templates expire whose clients have another server by now. It reports whether any will.
//
// A kernel keeps a template while it has connections that it has scheduled with it (n_control in ip_vs_conn_expire), as
// that of a former owner does. A copy has no such link, so those connections are replaced with copies first.
func (f *Follower) endOutdated(ctx context.Context, to *feed, c comparison, outdated *snapshot) (ended bool, err error) {
	if outdated.count == 0 {
		return false, nil
	}
	choiceOf := func(r record) choice {
		chosen, _ := c.services.written.choiceOf(new(r.connection()))
		return chosen
	}
	held := map[choice]bool{}
	if err := outdated.each(func(_ int, r record) error { held[choiceOf(r)] = false; return nil }); err != nil {
		return false, err
	}
	var holders snapshot
	onThisHost := map[netip.Addr]bool{}
	err = f.Table.Each(ctx, func(e *Connection) error {
		if !e.Local || e.Flags&Template != 0 {
			return nil
		}
		chosen, s := c.services.written.choiceOf(e)
		if _, holds := held[chosen]; s != nil && holds {
			server := e.Server.Addr()
			if _, asked := onThisHost[server]; !asked {
				onThisHost[server] = f.IsLocal != nil && f.IsLocal(server)
			}
			held[chosen] = held[chosen] || !c.services.replaceable(e, s, onThisHost[server])
			holders.add(e)
		}
		return checkSize(len(holders.records))
	})
	if err != nil {
		return false, fmt.Errorf("read the connections of this host: %w", err)
	}
	err = holders.each(func(_ int, r record) error {
		if chosen := choiceOf(r); held[chosen] || c.carries(r) {
			held[chosen] = true
			return nil
		}
		return to.add(r.replacement()...)
	})
	if err != nil {
		return false, err
	}
	err = outdated.each(func(_ int, r record) error {
		// A held template would get another minute, and with groups the master daemon would give the owner that timeout too.
		if held[choiceOf(r)] || c.carries(r) {
			return nil
		}
		ended = true
		return to.add(r.withTimeout(nil, 1))
	})
	return ended, err
}

// replaceable reports whether a copy can take the place of c, a connection of that service, even in the moment before this
// host takes over.
func (s services) replaceable(c *Connection, written *ipvs.Service, serverIsLocal bool) bool {
	service := s.effective.table.Service(written.Key)
	if service == nil {
		return false
	}
	d, found := service.Destination(c.Server)
	if !found {
		d, found = service.Destination(netip.AddrPortFrom(c.Server.Addr(), 0))
	}
	if !found || !s.effective.binds(c) {
		return false
	}
	// A copy takes the method of its destination, and /proc lacks the sequence numbers of FTP.
	sameMethod := !c.Guessed && c.Flags&methods == Flag(d.Forward)&methods
	mayBeShifted := !c.Exact && d.Forward == ipvs.Masq && c.Virtual.Port() == ftpPort
	// The kernel deletes the conntrack entry together with the connection (ip_vs_conn_drop_conntrack), and
	// translates no copy to its own host (ip_vs_nat_xmit).
	translated := d.Forward == ipvs.Masq && (!written.SNAT.IsZero() || serverIsLocal)
	return c.Closed() || sameMethod && !mayBeShifted && !translated
}
