package vip

import (
	"errors"
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip/fence"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
)

// A RealServer lists the VIPs for which this host is also a real server, and the other directors. The
// host then always has these VIPs on its loopback interface, whichever director is the owner. While
// it is not, the fence admits only packets that another director has forwarded.
//
// These addresses and the fence stay when the Keeper stops: the real server does not depend on it.
type RealServer = fence.RealServer

const loopback = "lo"

// onLoopback returns a as an address of the loopback interface. The kernel answers no neighbour
// discovery for it on other interfaces. For ARP see network.HideLoopback.
func onLoopback(a netip.Addr) Address {
	return Address{Prefix: netip.PrefixFrom(a, a.BitLen()), Interface: loopback}
}

// servesLocally reports whether ipvs-ha added a to the loopback interface. The fence knows that even
// if the ownership record is lost. This matters because the address does not expire.
func (p policy) servesLocally(a Address) bool {
	_, admitted := slices.BinarySearchFunc(p.admitted, a.Addr(), netip.Addr.Compare)
	return admitted || p.recorded[a]
}

// serveLocally adds the local real server's VIPs to the loopback interface, and makes the
// fence admit their packets. Without a fence this host would answer clients as the owner does.
func (k *Keeper) serveLocally(r request) {
	var vips []netip.Addr
	home := map[string]bool{} // interfaces of these VIPs
	for _, a := range r.all {
		_, served := slices.BinarySearchFunc(r.server.VIPs, a.Addr(), netip.Addr.Compare)
		if served && k.guard.enabled && k.guard.covers(a.Addr()) && a.Interface != loopback { // there only the owner has it
			vips = append(vips, a.Addr())
			home[a.Interface] = true
		}
	}
	slices.SortFunc(vips, netip.Addr.Compare)
	var errs []error
	for name := range home {
		if l := k.host.Links[name]; l.Name != "" && !l.NoARP {
			errs = append(errs, k.network.HideLoopback(name))
		}
	}
	hidden := errors.Join(errs...) == nil
	if !k.guard.admit(RealServer{VIPs: slices.Compact(vips), Directors: r.server.Directors}) {
		return
	}
	recorded, _ := k.recorder.current()
	var changes []change
	for _, a := range k.guard.admitted.VIPs {
		if hidden && !k.plan.served[a] && recorded[onLoopback(a)] {
			changes = append(changes, change{kind: addAddress, prefix: onLoopback(a).Prefix, lifetime: host.Forever})
		}
	}
	for a := range k.plan.served {
		if !slices.Contains(vips, a) {
			changes = append(changes, change{kind: removeAddress, prefix: onLoopback(a).Prefix})
		}
	}
	if len(changes) > 0 {
		for i := range changes {
			changes[i].index = k.host.Links[loopback].Index
		}
		var results []error
		k.runBlocking(func() { results = k.network.Apply(changes) })
		for i, err := range results {
			if err != nil && !isGone(err) {
				errs = append(errs, changeError(changes[i].kind, onLoopback(changes[i].prefix.Addr()), err))
			}
		}
		if results == nil || slices.Contains(results, nil) { // otherwise the usual retry is soon enough
			k.scanSoon()
		}
	}
	k.failures.set(fault.VIPServer, fault.OneLine(slices.DeleteFunc(errs, func(err error) bool { return err == nil })))
}

// identity returns the addresses of this host, and the hardware addresses of their interfaces. Other
// directors recognize this host by them.
func identity(h host.Snapshot, own map[netip.Addr]bool) (addrs []netip.Addr, macs []fence.MAC) {
	index := map[int]bool{}
	for _, a := range h.Addresses {
		if addr := a.Prefix.Addr(); own[addr] && !addr.IsLoopback() && !addr.IsLinkLocalUnicast() {
			addrs = append(addrs, addr)
			index[a.Index] = true
		}
	}
	for _, l := range h.Links {
		if index[l.Index] && len(l.MAC) == len(fence.MAC{}) {
			macs = append(macs, fence.MAC(l.MAC))
		}
	}
	slices.SortFunc(addrs, netip.Addr.Compare)
	slices.SortFunc(macs, fence.MAC.Compare)
	return slices.Compact(addrs), slices.Compact(macs)
}
