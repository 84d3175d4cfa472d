package clsact

import (
	"errors"
	"fmt"
	"slices"

	mdnetlink "github.com/mdlayher/netlink"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
)

// Bridges are those whose ports need the programs too.
type Bridges struct {
	Indexes []int
	Unknown bool // any bridge may be one, so ports keep the filters that they have
}

func (b Bridges) equal(o Bridges) bool {
	return b.Unknown == o.Unknown && slices.Equal(b.Indexes, o.Indexes)
}

// isWayIn reports whether l needs the programs. The packets of a port meet them on its bond or bridge.
func (f *Filters) isWayIn(l netlink.Link) bool {
	a := l.Attrs()
	if _, inVRF := a.Slave.(*netlink.VrfSlave); a.MasterIndex == 0 || inVRF {
		return true
	}
	return slices.Contains(f.bridges.Indexes, a.MasterIndex) && !isTap(l)
}

// isTap reports whether l may be a guest's interface, whose qdiscs its hypervisor manages.
func isTap(l netlink.Link) bool { return l.Type() == "tuntap" }

// isPort reports whether l certainly does without the programs, because its master takes all its packets.
func (f *Filters) isPort(l netlink.Link) bool {
	switch f.kinds[l.Attrs().MasterIndex] {
	case "bridge":
		return !f.isWayIn(l) && (isTap(l) || !f.bridges.Unknown)
	case "bond", "team", "openvswitch":
		return !f.isWayIn(l)
	}
	return false
}

// inherit takes over the clsact qdiscs of an earlier process, once. Nothing on a qdisc tells who has added it, but
// every release leaves one on lo.
func (f *Filters) inherit(qdiscs map[int]string) {
	const lo = 1
	if !f.inherited && qdiscs[lo] == "clsact" {
		for index, kind := range qdiscs {
			f.watch.own(index, kind == "clsact")
		}
	}
	f.inherited = true
}

// leave takes the filters off l. A port also loses the qdisc, unless another program has added it or uses it: beside
// clsact, a hypervisor cannot add the ingress qdisc for a guest's rate limit.
func (f *Filters) leave(l netlink.Link) error {
	if index := l.Attrs().Index; f.isPort(l) && f.watch.owns(index) {
		f.watch.own(index, false)
		if !f.isShared(l) && f.deleteQdisc(index) == nil {
			return nil
		}
	}
	// The ingress filter goes last, because hasFilter looks for it.
	return errors.Join(f.remove(l, netlink.HANDLE_MIN_EGRESS), f.remove(l, netlink.HANDLE_MIN_INGRESS))
}

// isShared reports whether another program may have a filter on l.
func (f *Filters) isShared(l netlink.Link) bool {
	return slices.ContainsFunc([]uint32{netlink.HANDLE_MIN_INGRESS, netlink.HANDLE_MIN_EGRESS}, func(hook uint32) bool {
		filters, err := f.conn.FilterList(l, hook)
		return err != nil || slices.ContainsFunc(filters, func(f netlink.Filter) bool { return !isOurs(f) })
	})
}

// deleteQdisc names the kind, which the library does not. The kernel then spares a qdisc that has just replaced clsact.
func (f *Filters) deleteQdisc(index int) error {
	header := nl.TcMsg{Ifindex: int32(index), Parent: netlink.HANDLE_CLSACT}
	e := mdnetlink.NewAttributeEncoder()
	e.String(nl.TCA_KIND, "clsact")
	return errors.Join(f.raw.Apply(host.LockTimeout, host.Request(unix.RTM_DELQDISC, 0, header.Serialize(), e))...)
}

func (f *Filters) remove(l netlink.Link, hook uint32) error {
	filters, err := f.conn.FilterList(l, hook)
	if err == nil && slices.ContainsFunc(filters, isOurs) {
		err = f.conn.FilterDel(&netlink.BpfFilter{FilterAttrs: attributes(l, hook), Fd: -1})
	}
	if err != nil && !errors.Is(err, unix.ENODEV) && f.hasFilter(l) { // another program may have been faster
		return fmt.Errorf("remove the tc filter from %s: %w", l.Attrs().Name, err)
	}
	return nil
}

// FollowPorts repeats the last Attach if an interface has become a port, or has ceased to be one. A hypervisor adds
// its qdisc within milliseconds, and a former port is a way in at once. The next Attach reports a failure.
func (f *Filters) FollowPorts() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.covered != nil && f.watch.rewired() {
		f.covered, _ = f.attachAll(f.watch.changes())
	}
}
