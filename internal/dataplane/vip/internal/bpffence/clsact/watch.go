package clsact

import (
	"encoding/binary"
	"fmt"
	"maps"
	"os"
	"sync"
	"syscall"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/quiet"
)

// maxDrained is larger than the number of datagrams that the socket holds.
const maxDrained = 10_000

// A watch reads the kernel's notifications about interfaces and filters. Asking the kernel instead would wait for the RTNL
// lock, and the fence must be checked while another program holds it.
type watch struct {
	mu      sync.Mutex
	fd      int
	buffer  []byte
	ways    map[int]*netlink.LinkAttrs // the interfaces that need the filters
	masters map[int]uint32             // of the interfaces, as last read or notified
	owned   map[int]bool               // the interfaces whose clsact qdisc is this package's
	changed changes                    // since the last call of changes
	missing error
}

// changes are the interfaces that have changed, or whose qdiscs or filters have.
type changes struct {
	links  map[int]bool
	all    bool // any of them may have
	master bool // one has another master
}

func (w *watch) open() (err error) {
	if w.fd, err = unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.NETLINK_ROUTE); err != nil {
		return err
	}
	if err = unix.Bind(w.fd, &unix.SockaddrNetlink{Family: unix.AF_NETLINK, Groups: unix.RTMGRP_LINK | unix.RTMGRP_TC}); err != nil {
		w.close()
	}
	w.owned = map[int]bool{}
	w.buffer, w.ways, w.changed.links = make([]byte, 32<<10), map[int]*netlink.LinkAttrs{}, map[int]bool{}
	return err
}

func (w *watch) close() { _ = unix.Close(w.fd) }

// locked calls do after it has read the notifications so far.
func (w *watch) locked(do func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for range maxDrained {
		n, err := quiet.Receive(w.fd, w.buffer)
		if err == unix.EAGAIN {
			break
		}
		messages, _ := syscall.ParseNetlinkMessage(w.buffer[:n])
		if len(messages) == 0 || len(w.changed.links) >= maxDrained { // as after ENOBUFS
			w.changed.all = true
		}
		for _, m := range messages {
			w.note(m)
		}
	}
	do()
}

func (w *watch) note(m syscall.NetlinkMessage) {
	const size = 20 // struct tcmsg; ifinfomsg has the index at the same place
	if len(m.Data) < size {
		return
	}
	field := func(offset int) uint32 { return binary.NativeEndian.Uint32(m.Data[offset:]) }
	index, object, parent, rank := int(field(4)), field(8), field(12), field(16)>>16
	if !w.changed.all {
		w.changed.links[index] = true
	}
	switch before, known := w.masters[index]; {
	case m.Header.Type == unix.RTM_DELQDISC && parent == netlink.HANDLE_CLSACT, m.Header.Type == unix.RTM_DELLINK && m.Data[0] == unix.AF_UNSPEC:
		delete(w.owned, index)
	case m.Header.Type == unix.RTM_NEWLINK && m.Data[0] == unix.AF_UNSPEC && known && masterOf(m) != before:
		w.masters[index], w.changed.master = masterOf(m), true
	}
	way := w.ways[index]
	if way == nil {
		return
	}
	name := way.Name
	switch m.Header.Type {
	case unix.RTM_NEWLINK:
		// A new port may not need the filters any more, and another program may remove them first.
		if m.Data[0] == unix.AF_UNSPEC && masterOf(m) != 0 && int(masterOf(m)) != way.MasterIndex {
			delete(w.ways, index)
		}
	case unix.RTM_DELQDISC:
		if parent == netlink.HANDLE_CLSACT {
			w.missing = fmt.Errorf("the clsact qdisc of %s: %w", name, os.ErrNotExist)
		}
	case unix.RTM_DELTFILTER:
		// A flush names no handle.
		if parent>>16 == 0xffff && rank == priority && (object == handle || object == 0) {
			w.missing = fmt.Errorf("the tc filter of %s: %w", name, os.ErrNotExist)
		}
	}
}

// masterOf returns the index of an interface's master, or 0.
func masterOf(m syscall.NetlinkMessage) uint32 {
	attributes, _ := syscall.ParseNetlinkRouteAttr(&m)
	for _, a := range attributes {
		if a.Attr.Type == unix.IFLA_MASTER && len(a.Value) == 4 {
			return binary.NativeEndian.Uint32(a.Value)
		}
	}
	return 0
}

// know notes the masters of the interfaces that were just read. A notification that has come since may name another.
func (w *watch) know(links []netlink.Link) {
	masters := map[int]uint32{}
	for _, l := range links {
		masters[l.Attrs().Index] = uint32(l.Attrs().MasterIndex)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.masters = masters
}

// rewired reports whether an interface has got another master since the last call of changes.
func (w *watch) rewired() (master bool) {
	w.locked(func() { master = w.changed.master })
	return master
}

func (w *watch) own(index int, owned bool) {
	w.locked(func() {
		if delete(w.owned, index); owned {
			w.owned[index] = true
		}
	})
}

func (w *watch) owns(index int) (owned bool) {
	w.locked(func() { owned = w.owned[index] })
	return owned
}

// changes returns the changes since the last call.
func (w *watch) changes() (c changes) {
	w.locked(func() { c, w.changed = w.changed, changes{links: map[int]bool{}} })
	return c
}

func (w *watch) lost() (err error) {
	w.locked(func() { err = w.missing })
	return err
}

func (w *watch) forget() { w.locked(func() { w.missing, w.changed.all = nil, true }) }

func (w *watch) add(l netlink.Link) { w.locked(func() { w.ways[l.Attrs().Index] = l.Attrs() }) }

// keep stops watching all other interfaces.
func (w *watch) keep(links []netlink.Link) {
	kept := map[int]bool{}
	for _, l := range links {
		kept[l.Attrs().Index] = true
	}
	w.locked(func() {
		maps.DeleteFunc(w.ways, func(index int, _ *netlink.LinkAttrs) bool { return !kept[index] })
	})
}
