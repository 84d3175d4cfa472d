// Package clsact keeps two BPF programs first in line on the interfaces of this host, as tc filters. Unlike a
// BPF link, such a filter outlives the process, and the next process replaces it in one step.
//
// The package leaves other filters alone. It adds the clsact qdisc where there is none, but never removes it: either
// change makes the kernel drop the interface's outgoing packets for a moment.
package clsact

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/link"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

const (
	// Name is the name of the filters in "tc filter show".
	Name = "ipvs-ha"

	priority = 1
	handle   = 0x1b5a // others use 1, and would replace the filter

	// timeout includes the wait for the kernel's RTNL lock, which other programs can hold for seconds.
	timeout = time.Minute
	// attempts bounds the repetitions of requests that met another program's change.
	attempts = 3
)

// Filters are the filters of this package in the network namespace of the thread that called Open. The methods are
// safe for concurrent use. All but Lost wait for the RTNL lock.
type Filters struct {
	watch watch

	mu      sync.Mutex // held during requests
	conn    *netlink.Handle
	covered []netlink.Link // after the last Attach; nil: it failed
	bridges []int          // of that call
}

// Open opens the sockets.
func Open() (*Filters, error) {
	conn, err := netlink.NewHandle(unix.NETLINK_ROUTE)
	if err != nil {
		return nil, fmt.Errorf("open a netlink socket: %w", err)
	}
	f := &Filters{conn: conn}
	if err = conn.SetSocketTimeout(timeout); err == nil {
		err = f.watch.open()
	}
	if err != nil {
		conn.Close()
		return nil, fmt.Errorf("open a netlink socket: %w", err)
	}
	return f, nil
}

// Close closes the sockets. The filters stay.
func (f *Filters) Close() {
	f.conn.Close()
	f.watch.close()
}

// Programs are what Attach attaches.
type Programs struct {
	Ingress, Egress *ebpf.Program
	// Prepare is called with all interfaces before a program is attached to any of them.
	Prepare func([]netlink.Link) error
}

// Attach puts the programs on every interface where packets enter or leave the host's IP stack, and on the ports of
// the bridges with these indexes. It returns an error if a packet could get around them. If nothing has changed since
// the last call, it only looks for tcx programs.
func (f *Filters) Attach(p Programs, bridges []int) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.watch.changed() || f.covered == nil || !slices.Equal(bridges, f.bridges) {
		f.bridges = bridges
		if err := repeat(func() (err error) { f.covered, err = f.attachAll(p); return err }); err != nil {
			return err
		}
	}
	for _, l := range f.covered {
		for _, hook := range []ebpf.AttachType{ebpf.AttachTCXIngress, ebpf.AttachTCXEgress} {
			// This fails before Linux 6.6, which has no tcx. The kernel sends no notification for it.
			if found, err := link.QueryPrograms(link.QueryOptions{Target: l.Attrs().Index, Attach: hook}); err == nil && len(found.Programs) > 0 {
				return fmt.Errorf("another BPF program (tcx, id %d) runs first on %s", found.Programs[0].ID, l.Attrs().Name)
			}
		}
	}
	return nil
}

// Lost returns an error that matches os.ErrNotExist if another program has removed a filter since the last call of
// Forget. It never waits.
func (f *Filters) Lost() error { return f.watch.lost() }

// Forget clears the error of Lost. The next Attach reads all filters.
func (f *Filters) Forget() { f.watch.forget() }

func repeat(do func() error) (err error) {
	for range attempts {
		if err = do(); err == nil {
			break
		}
	}
	return err
}

func (f *Filters) attachAll(p Programs) ([]netlink.Link, error) {
	links, qdiscs, err := f.list()
	if err != nil {
		return nil, err
	}
	if err := p.Prepare(links); err != nil {
		return nil, err
	}
	var covered []netlink.Link
	for _, l := range links {
		a := l.Attrs()
		// A filter of an earlier process is shut, and so must be replaced wherever it is.
		if !f.isWayIn(l) && (qdiscs[a.Index] != "clsact" || !f.hasFilter(l)) {
			continue
		}
		f.watch.add(a.Index, a.Name)
		if err := f.attach(l, qdiscs[a.Index], p); err == nil {
			covered = append(covered, l)
		} else if !errors.Is(err, unix.ENODEV) {
			return nil, fmt.Errorf("attach to %s: %w", a.Name, err)
		}
	}
	f.watch.keep(covered)
	return covered, nil
}

// list returns the interfaces, and the kind of the ingress qdisc of those that have one.
func (f *Filters) list() ([]netlink.Link, map[int]string, error) {
	links, err := f.conn.LinkList()
	if err != nil {
		return nil, nil, fmt.Errorf("list the network interfaces: %w", err)
	}
	all, err := f.conn.QdiscList(nil)
	if err != nil {
		return nil, nil, fmt.Errorf("list the qdiscs: %w", err)
	}
	qdiscs := map[int]string{}
	for _, q := range all {
		if q.Attrs().Parent == netlink.HANDLE_CLSACT {
			qdiscs[q.Attrs().LinkIndex] = q.Type()
		}
	}
	return links, qdiscs, nil
}

// isWayIn reports whether l needs the programs. The packets of a port meet them on its bond or bridge.
func (f *Filters) isWayIn(l netlink.Link) bool {
	a := l.Attrs()
	if _, inVRF := a.Slave.(*netlink.VrfSlave); a.MasterIndex == 0 || inVRF {
		return true
	}
	return slices.Contains(f.bridges, a.MasterIndex) && l.Type() != "tuntap" // hypervisors manage the qdiscs of their guests
}

func (f *Filters) hasFilter(l netlink.Link) bool {
	filters, err := f.conn.FilterList(l, netlink.HANDLE_MIN_INGRESS)
	return err != nil || slices.ContainsFunc(filters, isOurs)
}

func isOurs(f netlink.Filter) bool {
	b, ok := f.(*netlink.BpfFilter)
	return ok && b.Handle == handle && b.Name == Name
}

func (f *Filters) attach(l netlink.Link, qdisc string, p Programs) error {
	switch qdisc {
	case "":
		err := f.conn.QdiscAdd(&netlink.Clsact{QdiscAttrs: netlink.QdiscAttrs{
			LinkIndex: l.Attrs().Index, Handle: netlink.MakeHandle(0xffff, 0), Parent: netlink.HANDLE_CLSACT,
		}})
		if errors.Is(err, os.ErrNotExist) {
			return errors.New("the kernel lacks the clsact qdisc (module sch_ingress)")
		} else if err != nil {
			return fmt.Errorf("add the clsact qdisc: %w", err)
		}
	case "clsact":
	default:
		return fmt.Errorf("it has the qdisc %s, which leaves no room for clsact", qdisc)
	}
	if err := f.putFirst(l, netlink.HANDLE_MIN_INGRESS, p.Ingress); err != nil || l.Attrs().RawFlags&unix.IFF_LOOPBACK != 0 {
		return err
	}
	return f.putFirst(l, netlink.HANDLE_MIN_EGRESS, p.Egress)
}

// putFirst makes program the first filter of a hook. An earlier one could accept a packet, and so skip it.
func (f *Filters) putFirst(l netlink.Link, hook uint32, program *ebpf.Program) error {
	info, err := program.Info()
	if err != nil {
		return err
	}
	id, _ := info.ID()
	for replaced := false; ; replaced = true {
		filters, err := f.conn.FilterList(l, hook)
		if err != nil {
			return fmt.Errorf("list the filters: %w", err)
		}
		filters = slices.DeleteFunc(filters, func(f netlink.Filter) bool { return f.Attrs().Chain != nil && *f.Attrs().Chain != 0 })
		if len(filters) > 0 && isOurs(filters[0]) && filters[0].(*netlink.BpfFilter).Id == int(id) {
			return nil
		}
		if !replaced {
			err = f.conn.FilterReplace(&netlink.BpfFilter{FilterAttrs: attributes(l, hook), Fd: program.FD(), Name: Name, DirectAction: true})
		}
		switch failed := replaced || err != nil; {
		case failed && len(filters) > 0 && !isOurs(filters[0]) && filters[0].Attrs().Priority <= priority:
			return fmt.Errorf("another tc filter (%s, priority %d) runs first", filters[0].Type(), filters[0].Attrs().Priority)
		case errors.Is(err, os.ErrNotExist):
			return errors.New("the kernel lacks BPF filters (module cls_bpf)")
		case err != nil:
			return fmt.Errorf("add the filter: %w", err)
		case replaced:
			return errors.New("another program removed the filter at once")
		}
	}
}

func attributes(l netlink.Link, hook uint32) netlink.FilterAttrs {
	return netlink.FilterAttrs{LinkIndex: l.Attrs().Index, Parent: hook, Handle: handle, Priority: priority, Protocol: unix.ETH_P_ALL}
}

// Exist reports whether this process or an earlier one has attached a filter.
func (f *Filters) Exist() (bool, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	links, qdiscs, err := f.list()
	return slices.ContainsFunc(links, func(l netlink.Link) bool { return qdiscs[l.Attrs().Index] == "clsact" && f.hasFilter(l) }), err
}

// Remove removes the filters of this process or an earlier one. It returns nil if there are none.
func (f *Filters) Remove() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.covered = nil
	f.watch.keep(nil)
	return repeat(func() error {
		links, qdiscs, err := f.list()
		for _, l := range links {
			if qdiscs[l.Attrs().Index] == "clsact" {
				// The ingress filter goes last, because hasFilter looks for it.
				err = errors.Join(err, f.remove(l, netlink.HANDLE_MIN_EGRESS), f.remove(l, netlink.HANDLE_MIN_INGRESS))
			}
		}
		return err
	})
}

func (f *Filters) remove(l netlink.Link, hook uint32) error {
	filters, err := f.conn.FilterList(l, hook)
	if err == nil && slices.ContainsFunc(filters, isOurs) {
		err = f.conn.FilterDel(&netlink.BpfFilter{FilterAttrs: attributes(l, hook), Fd: -1})
	}
	if err != nil {
		return fmt.Errorf("remove the tc filter from %s: %w", l.Attrs().Name, err)
	}
	return nil
}
