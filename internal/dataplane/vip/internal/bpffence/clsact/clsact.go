// Package clsact keeps two BPF programs first in line on the interfaces of this host, as tc filters. Unlike a
// BPF link, such a filter outlives the process, and the next process replaces it in one step.
//
// The package leaves other filters alone. It adds the clsact qdisc where there is none, and removes it only from ports: either
// change makes the kernel drop the interface's outgoing packets for a moment.
package clsact

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"sync"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/link"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
)

const (
	// Name is the name of the filters in "tc filter show".
	Name = "ipvs-ha"

	priority = 1
	handle   = 0x1b5a // others use 1, and would replace the filter

	// attempts bounds the repetitions of requests that met another program's change.
	attempts = 3
)

// Filters are the filters of this package in the network namespace of the thread that called Open. The methods are
// safe for concurrent use. All but Lost wait for the RTNL lock.
type Filters struct {
	watch watch

	mu        sync.Mutex // held during requests
	conn      *netlink.Handle
	raw       host.Conn      // for what the library cannot ask
	covered   []netlink.Link // the ways in after the last Attach; nil: it failed
	programs  Programs       // of that call
	bridges   Bridges        // of that call
	kinds     map[int]string // of the interfaces, as last read
	inherited bool           // see inherit
}

// Open opens the sockets.
func Open() (*Filters, error) {
	conn, err := netlink.NewHandle(unix.NETLINK_ROUTE)
	if err != nil {
		return nil, fmt.Errorf("open a netlink socket: %w", err)
	}
	f := &Filters{conn: conn}
	if err = conn.SetSocketTimeout(host.LockTimeout); err == nil {
		err = f.raw.Open()
	}
	if err == nil {
		err = f.watch.open()
	}
	if err != nil {
		conn.Close()
		f.raw.Close()
		return nil, fmt.Errorf("open a netlink socket: %w", err)
	}
	return f, nil
}

// Close closes the sockets. The filters stay.
func (f *Filters) Close() {
	f.conn.Close()
	f.raw.Close()
	f.watch.close()
}

// Programs are what Attach attaches.
type Programs struct {
	Ingress, Egress *ebpf.Program
	// Prepare is called with all interfaces before a program is attached to any of them.
	Prepare func([]netlink.Link) error
}

// Attach puts the programs on every interface where packets enter or leave the host's IP stack, and on the ports of
// these bridges. It leaves all other ports. It returns an error if a packet could get around them. If nothing has changed since
// the last call, it only looks for tcx programs.
func (f *Filters) Attach(p Programs, bridges Bridges) (err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	changed := f.watch.changes()
	if f.covered == nil || !bridges.equal(f.bridges) {
		changed.all = true
	}
	if changed.all || len(changed.links) > 0 {
		f.programs, f.bridges = p, bridges
		if f.covered, err = f.attachAll(changed); err != nil {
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

// read returns the interfaces and their ingress qdiscs.
func (f *Filters) read() ([]netlink.Link, map[int]string, error) {
	links, err := f.links()
	if err != nil {
		return nil, nil, err
	}
	f.watch.know(links)
	f.kinds = map[int]string{}
	for _, l := range links {
		f.kinds[l.Attrs().Index] = l.Type()
	}
	qdiscs, err := f.qdiscs()
	if err == nil {
		f.inherit(qdiscs)
	}
	return links, qdiscs, err
}

func (f *Filters) attachAll(changed changes) ([]netlink.Link, error) {
	p := f.programs
	links, qdiscs, err := f.read()
	if err != nil {
		return nil, err
	}
	if err := p.Prepare(links); err != nil {
		return nil, err
	}
	done := map[int]bool{}
	for _, l := range f.covered {
		done[l.Attrs().Index] = !changed.all && !changed.links[l.Attrs().Index]
	}
	var covered, ports []netlink.Link
	for _, l := range links {
		index := l.Attrs().Index
		wayIn, wasWayIn := done[index]
		if f.isPort(l) {
			if changed.all || wasWayIn || changed.links[index] && qdiscs[index] == "clsact" {
				ports = append(ports, l)
			}
			continue
		}
		if !wayIn && (f.isWayIn(l) || changed.all) {
			if wayIn, err = f.cover(l, qdiscs[index], p); err != nil {
				return nil, fmt.Errorf("attach to %s: %w", l.Attrs().Name, err)
			}
		}
		if wayIn {
			covered = append(covered, l)
		}
	}
	f.watch.keep(covered)
	for _, l := range ports { // last, so that their masters have the programs
		if err := f.leave(l); err != nil {
			return nil, err
		}
	}
	return covered, nil
}

// cover attaches the programs where l needs them, and reports whether it is a way in. After a failure it reads
// the interface again, because another program may have changed or deleted it.
func (f *Filters) cover(l netlink.Link, qdisc string, p Programs) (wayIn bool, err error) {
	for try := 1; ; try++ {
		if wayIn = f.isWayIn(l); wayIn {
			f.watch.add(l)
		} else if !f.hasFilter(l) { // that of an earlier process is shut, and so must be replaced wherever it is
			return false, nil
		}
		if err = f.attach(l, qdisc, p); err == nil || try == attempts {
			return wayIn, err
		}
		if l, err = f.conn.LinkByIndex(l.Attrs().Index); host.IsMissing(err) {
			return false, nil
		} else if err != nil {
			return false, err
		}
		qdiscs, err := f.qdiscs()
		if err != nil {
			return false, err
		}
		qdisc = qdiscs[l.Attrs().Index]
	}
}

// links returns the interfaces. While others come and go, each list may lack one, so it joins several. The
// watch reports the new ones.
func (f *Filters) links() ([]netlink.Link, error) {
	found := map[int]netlink.Link{}
	for range attempts {
		links, err := f.conn.LinkList()
		if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) {
			return nil, fmt.Errorf("list the network interfaces: %w", err)
		}
		for _, l := range links {
			found[l.Attrs().Index] = l
		}
		if err == nil {
			break
		}
	}
	return slices.SortedFunc(maps.Values(found), func(a, b netlink.Link) int { return a.Attrs().Index - b.Attrs().Index }), nil
}

// qdiscs returns the kind of each ingress qdisc, by interface. It too may lack one.
func (f *Filters) qdiscs() (map[int]string, error) {
	all, err := f.conn.QdiscList(nil)
	if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) {
		return nil, fmt.Errorf("list the qdiscs: %w", err)
	}
	qdiscs := map[int]string{}
	for _, q := range all {
		if q.Attrs().Parent == netlink.HANDLE_CLSACT {
			qdiscs[q.Attrs().LinkIndex] = q.Type()
		}
	}
	return qdiscs, nil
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
		f.watch.own(l.Attrs().Index, true)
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
	links, err := f.links()
	return slices.ContainsFunc(links, f.hasFilter), err
}

// Remove removes the filters of this process or an earlier one. It returns nil if there are none.
func (f *Filters) Remove() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.covered = nil
	f.watch.keep(nil)
	links, _, err := f.read()
	for _, l := range links {
		err = errors.Join(err, f.leave(l))
	}
	return err
}
