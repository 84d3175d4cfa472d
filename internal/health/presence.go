package health

import (
	"context"
	"errors"
	"net/netip"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/health/pinged"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

var (
	errNoHost     = errors.New("no answer, and the host does not answer pings either")
	errHostLost   = errors.New("no answer, and the host no longer answers pings")
	errNeverHeard = errors.New("the host has never answered a ping, so its silence passes")
)

// pinger returns the route to the server's host, and a function that pings the host and remembers an answer.
func (a *attempt) pinger() (route, func(context.Context) error) {
	r, learns := a.route, a.trace == nil
	if a.target.Service != (ipvs.ServiceKey{}) { // through a service, where this director itself would answer
		r = route{to: a.target.Address, device: a.device}
	}
	socket, noPings := a.pings.socket(r)
	return r, func(ctx context.Context) error {
		if noPings != nil {
			return noPings
		}
		err := socket.ping(ctx, r.to.Addr())
		if err == nil && learns {
			a.memory.Set(a.host, pinged.Answers)
		}
		return err
	}
}

// learnHost pings a host that is not known to answer. The ping outlives a probe that the server answers or refuses,
// because the host's silence must count later.
func (a *attempt) learnHost(ctx context.Context) {
	if a.trace != nil || a.memory.Of(a.host) == pinged.Answers {
		return
	}
	_, ping := a.pinger()
	deadline, _ := ctx.Deadline()
	ctx, cancel := context.WithDeadline(context.WithoutCancel(ctx), deadline)
	go func() {
		defer cancel()
		_ = ping(ctx)
	}()
}

// findHost returns nil if the server's host shows a sign of life before the deadline of ctx: it answers
// a ping or, on a network of this director, ARP or neighbour discovery. It begins after a quarter of the
// time, so that servers which answer the probe get no further pings.
func (a *attempt) findHost(ctx context.Context) error {
	began := time.Now()
	deadline, _ := ctx.Deadline()
	quarter := deadline.Sub(began) / 4
	if notify.Sleep(ctx, quarter); errors.Is(ctx.Err(), context.Canceled) {
		return ctx.Err()
	}
	r, ping := a.pinger()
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
	switch entry := n.entry(); {
	case answeredSince(entry, began):
		return nil
	case entry == nil && !a.memory.Of(a.host).Expected():
		return errNeverHeard
	case isLocal(err):
		return err
	case entry == nil:
		return errHostLost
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

// entry returns the kernel's entry, or nil unless the kernel itself asks the host: it does not on a tunnel, nor if the
// entry is static or another program's.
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
	entry, err := netlink.NeighDeserialize(messages[0])
	if err != nil || entry.State&(unix.NUD_NOARP|unix.NUD_PERMANENT) != 0 || entry.Flags&^unix.NTF_ROUTER != 0 || entry.FlagsExt != 0 {
		return nil
	}
	return entry
}

// learned are the states of an entry whose host has answered.
const learned = unix.NUD_REACHABLE | unix.NUD_STALE | unix.NUD_DELAY | unix.NUD_PROBE

// solicit makes the kernel ask the host now; by itself it trusts an entry for up to a minute. The
// entry stays usable meanwhile.
func (n neighbour) solicit() {
	if entry := n.entry(); entry != nil && entry.State&(learned&^unix.NUD_PROBE) != 0 {
		_ = netlink.NeighSet(&netlink.Neigh{LinkIndex: n.link, IP: entry.IP, Flags: entry.Flags, State: unix.NUD_PROBE})
	}
}

func answeredSince(entry *netlink.Neigh, t time.Time) bool {
	const tick = 10 * time.Millisecond // USER_HZ
	return entry != nil && entry.State&learned != 0 && time.Duration(entry.Confirmed)*tick <= time.Since(t)+2*tick
}
