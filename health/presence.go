package health

import (
	"context"
	"errors"
	"net/netip"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/host"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

var errNoHost = errors.New("no answer, and the host does not answer pings either")

// findHost returns nil if the server's host shows a sign of life before the deadline of ctx: it answers
// a ping or, on a network of this director, ARP or neighbour discovery. It begins after a quarter of the
// time, so that servers which answer the probe get no pings.
func (a *attempt) findHost(ctx context.Context) error {
	began := time.Now()
	deadline, _ := ctx.Deadline()
	quarter := deadline.Sub(began) / 4
	if notify.Sleep(ctx, quarter); errors.Is(ctx.Err(), context.Canceled) {
		return ctx.Err()
	}
	r := a.route
	if a.target.Service != (ipvs.ServiceKey{}) { // through a service, where this director itself would answer
		r = route{to: a.target.Address, device: a.device}
	}
	socket, noPings := a.pings.socket(r)
	ping := func(ctx context.Context) error {
		if noPings != nil {
			return noPings
		}
		return socket.ping(ctx, r.to.Addr())
	}
	first := make(chan error, 1)
	go func() { first <- ping(ctx) }()
	var err error
	select {
	case err = <-first:
		if err == nil {
			return nil
		}
	case <-time.After(quarter):
	}
	n, isOwn := neighbourOf(r)
	n.solicit()
	if err == nil {
		err = <-first
	}
	if err == nil || isOwn {
		return nil
	}
	<-ctx.Done()
	switch {
	case n.answeredSince(began):
		return nil
	case isLocal(err):
		return err
	}
	return errNoHost
}

// neighbour is a host on a network of this director. The zero value never answers.
type neighbour struct {
	link int
	host netip.Addr
}

// neighbourOf returns the zero value for a host behind a router, and for this director's own addresses.
func neighbourOf(r route) (n neighbour, isOwn bool) {
	way, err := host.RouteOf(host.Packet{To: r.to.Addr(), From: r.from, Mark: r.mark, Device: r.device})
	if err != nil || way.Gateway.IsValid() {
		return n, false
	}
	if way.Local {
		return n, true
	}
	return neighbour{way.Index, r.to.Addr()}, false
}

// entry returns the kernel's entry, or nil unless the kernel itself has learned it from the host.
func (n neighbour) entry() *netlink.Neigh {
	if n.link == 0 {
		return nil
	}
	request := nl.NewNetlinkRequest(unix.RTM_GETNEIGH, 0)
	request.AddData(&netlink.Ndmsg{Family: uint8(nl.GetIPFamily(n.host.AsSlice())), Index: uint32(n.link)})
	request.AddData(nl.NewRtAttr(netlink.NDA_DST, n.host.AsSlice()))
	messages, err := request.Execute(unix.NETLINK_ROUTE, unix.RTM_NEWNEIGH)
	if err != nil || len(messages) == 0 {
		return nil
	}
	const learned = unix.NUD_REACHABLE | unix.NUD_STALE | unix.NUD_DELAY | unix.NUD_PROBE
	entry, err := netlink.NeighDeserialize(messages[0])
	if err != nil || entry.State&learned == 0 || entry.Flags&^unix.NTF_ROUTER != 0 || entry.FlagsExt != 0 {
		return nil
	}
	return entry
}

// solicit makes the kernel ask the host now; by itself it trusts an entry for up to a minute. The
// entry stays usable meanwhile.
func (n neighbour) solicit() {
	if entry := n.entry(); entry != nil && entry.State != unix.NUD_PROBE {
		_ = netlink.NeighSet(&netlink.Neigh{LinkIndex: n.link, IP: entry.IP, Flags: entry.Flags, State: unix.NUD_PROBE})
	}
}

func (n neighbour) answeredSince(t time.Time) bool {
	const tick = 10 * time.Millisecond // USER_HZ
	entry := n.entry()
	return entry != nil && time.Duration(entry.Confirmed)*tick <= time.Since(t)+2*tick
}
