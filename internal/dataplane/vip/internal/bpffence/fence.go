// Package bpffence is the fence in BPF: the programs of package gate, which package clsact attaches to the interfaces.
package bpffence

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"slices"
	"sync"
	"time"

	vlink "github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip/fence"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip/internal/bpffence/clsact"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip/internal/bpffence/gate"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

// A Fence is for one goroutine at a time. Only BuildSlots and Tend wait for the kernel's locks. Tend may run at the same
// time as the other methods.
type Fence struct {
	filters *clsact.Filters
	routes  host.Reader
	gate    *gate.Gate // nil before the first BuildSlots
	covered fence.Slots
	built   bool // BuildSlots has succeeded once

	mu       sync.Mutex
	server   fence.RealServer
	sample   []netip.Addr // of the VIPs
	uplinks  []int        // see Tend
	bypassed error        // the result of the last Tend

	tending sync.Mutex // held by Tend
	marks   fence.NFT  // see fence.NFT.Accompany
	retired bool       // another fence has taken over
}

// incomplete is an error after which the fence must be built again.
type incomplete struct{ error }

func (incomplete) Is(target error) bool { return target == os.ErrNotExist }

var errNoPrograms = incomplete{errors.New("the BPF fence has not been built")}

// Open opens sockets in the network namespace of the calling thread.
func Open() (*Fence, error) {
	filters, err := clsact.Open()
	if err != nil {
		return nil, err
	}
	routes, err := host.OpenReader()
	if err != nil {
		filters.Close()
		return nil, err
	}
	return &Fence{filters: filters, routes: routes}, nil
}

const everySlot = ^slot.Set(0)

var labels = gate.Labels{Mark: fence.ForwardedMark, Priority: fence.AdmittedTag}

// Try returns why this process cannot load the programs, or nil.
func Try() error {
	g, err := gate.Load(labels)
	if err == nil {
		g.Close()
	}
	return err
}

// BuildSlots replaces the programs of an earlier process, or its nftables fence. One of the two is shut at all times.
func (f *Fence) BuildSlots(vips fence.Slots, r fence.RealServer) (err error) {
	if f.gate == nil {
		if f.gate, err = gate.Load(labels); err != nil {
			return err
		}
	}
	f.covered = maps.Clone(vips)
	if err := f.Admit(r); err != nil {
		return err
	}
	f.filters.Forget()
	if err := f.attach(); err != nil {
		return err
	}
	if !f.built { // later this is left to Tend, so that an owner does not wait for nftables
		if err := f.marks.Accompany(r); err != nil {
			return err
		}
		f.built = true
	}
	f.gate.Shut(everySlot)
	return nil
}

// Tend attaches the programs to new interfaces, and keeps nftables in order. uplinks are the interfaces of the VIPs.
func (f *Fence) Tend(uplinks []int) error {
	f.tending.Lock()
	defer f.tending.Unlock()
	if f.retired {
		return nil
	}
	f.mu.Lock()
	r := f.server
	f.uplinks = uplinks
	f.mu.Unlock()
	if f.attach() != nil {
		return nil // Check reports it
	}
	return f.marks.Accompany(r)
}

func (f *Fence) attach() error {
	f.mu.Lock()
	uplinks, vips := f.uplinks, f.sample
	f.mu.Unlock()
	var bridges clsact.Bridges
	// Only br_netfilter translates packets before they reach the bridge's own interface.
	if _, err := host.Sysctl("net/bridge/bridge-nf-call-iptables"); !errors.Is(err, os.ErrNotExist) {
		bridges = clsact.Bridges{Indexes: uplinks, Unknown: len(uplinks) == 0 && len(vips) > 0}
	}
	err := f.filters.Attach(clsact.Programs{Ingress: f.gate.Ingress, Egress: f.gate.Egress, Prepare: f.describe}, bridges)
	if err == nil {
		err = deliveredByMark(f.routes, vips)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.bypassed = err
	return err
}

// FollowPorts takes the programs off new ports, and attaches them to former ones. Any goroutine may call it.
func (f *Fence) FollowPorts() { f.filters.FollowPorts() }

// describe tells the programs about the interfaces.
func (f *Fence) describe(links []vlink.Link) error {
	described := map[uint32]gate.Link{}
	for _, l := range links {
		var d gate.Link
		switch a := l.Attrs(); a.EncapType {
		case "ether":
			d.Kind = gate.Ethernet
			copy(d.MAC[:], a.HardwareAddr)
		case "loopback":
			d.Kind = gate.Loopback
		case "ipip", "tunnel6", "sit", "gre", fmt.Sprint("unknown", unix.ARPHRD_IP6GRE):
			d.Kind = gate.Tunnel
		}
		described[uint32(l.Attrs().Index)] = d
	}
	return f.gate.SetLinks(described)
}

// Retire waits for Tend, and makes later calls do nothing.
func (f *Fence) Retire() {
	f.tending.Lock()
	defer f.tending.Unlock()
	f.retired = true
}

// Cover makes the fence cover exactly these addresses. The slots keep their permits.
func (f *Fence) Cover(vips fence.Slots) error {
	if f.gate == nil {
		return errNoPrograms
	}
	f.covered = maps.Clone(vips)
	return f.Admit(f.server)
}

// Admit lets the packets that r describes pass without a permit.
func (f *Fence) Admit(r fence.RealServer) error {
	f.mu.Lock()
	f.server, f.sample = r, sample(slices.SortedFunc(maps.Keys(f.covered), netip.Addr.Compare))
	f.mu.Unlock()
	vips := map[netip.Addr]gate.VIP{}
	for a, id := range f.covered {
		vips[a] = gate.VIP{Slot: id}
	}
	for _, a := range r.VIPs {
		vips[a] = gate.VIP{Slot: f.covered[a], Served: true}
	}
	if err := errors.Join(f.gate.Admit(rawMACs(r.Directors)), f.gate.Cover(vips)); err != nil {
		return fmt.Errorf("change the addresses of the fence: %w", err)
	}
	return nil
}

// PermitSlots stores the permits. After BuildSlots, any goroutine may call it. It never fails.
func (f *Fence) PermitSlots(permits ...fence.Permit) error {
	for _, p := range permits {
		f.gate.Permit(p.Slot, p.End, p.Lasts)
	}
	return nil
}

// Shut is ShutSlots for all slots.
func (f *Fence) Shut() error { return f.ShutSlots(everySlot) }

// ShutSlots fails if a filter is missing, because packets then pass all the same.
func (f *Fence) ShutSlots(ids slot.Set) error {
	if f.gate == nil {
		return errNoPrograms
	}
	f.gate.Shut(ids)
	return f.Check()
}

// ReceiveSlot admits the packets that the former owner of a slot relays, for the duration d.
func (f *Fence) ReceiveSlot(id slot.ID, from []fence.MAC, linkLocal map[int]netip.Addr, d time.Duration) error {
	if err := f.gate.Receive(id, rawMACs(from), linkLocal, d); err != nil {
		return fmt.Errorf("admit packets that the former director relays: %w", err)
	}
	return nil
}

// Check returns an error that matches os.ErrNotExist if the fence must be built again.
func (f *Fence) Check() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case !f.built:
		return errNoPrograms
	case f.bypassed != nil:
		return incomplete{f.bypassed}
	}
	return f.filters.Lost()
}

// Loaded reports whether BuildSlots may have attached a filter.
func (f *Fence) Loaded() bool { return f.gate != nil }

// Built reports whether BuildSlots has succeeded once.
func (f *Fence) Built() bool { return f.built }

// Covered returns the addresses that this process has covered.
func (f *Fence) Covered() []netip.Addr { return slices.Collect(maps.Keys(f.covered)) }

// Admitted returns the argument of the last Admit or BuildSlots.
func (f *Fence) Admitted() fence.RealServer { return f.server }

// Attached reports whether this process or an earlier one has attached a filter.
func (f *Fence) Attached() (bool, error) { return f.filters.Exist() }

// Detach removes those filters.
func (f *Fence) Detach() error { return f.filters.Remove() }

// RemoveRules removes any fence from nftables. Like Tend, it may run at the same time as the other methods.
func (f *Fence) RemoveRules() error { return f.marks.Remove() }

// Close closes the sockets and the programs. The filters stay.
func (f *Fence) Close() {
	if f.gate != nil {
		f.gate.Close()
	}
	f.marks.Close()
	f.filters.Close()
	f.routes.Close()
}

func rawMACs(macs []fence.MAC) [][6]byte {
	raw := make([][6]byte, len(macs))
	for i, m := range macs {
		raw[i] = m
	}
	return raw
}
