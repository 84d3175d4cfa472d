package clsact

import (
	"encoding/binary"
	"fmt"
	"os"
	"sync"
	"syscall"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// maxDrained is larger than the number of datagrams that the socket holds.
const maxDrained = 10_000

// A watch reads the kernel's notifications about interfaces and filters. Asking the kernel instead would wait for the RTNL
// lock, and the fence must be checked while another program holds it.
type watch struct {
	mu      sync.Mutex
	fd      int
	buffer  []byte
	names   map[int]string // of the interfaces with filters
	stale   bool           // something has changed since the last call of changed
	missing error
}

func (w *watch) open() (err error) {
	if w.fd, err = unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.NETLINK_ROUTE); err != nil {
		return err
	}
	if err = unix.Bind(w.fd, &unix.SockaddrNetlink{Family: unix.AF_NETLINK, Groups: unix.RTMGRP_LINK | unix.RTMGRP_TC}); err != nil {
		w.close()
	}
	w.buffer, w.names = make([]byte, 32<<10), map[int]string{}
	return err
}

func (w *watch) close() { _ = unix.Close(w.fd) }

// locked calls do after it has read the notifications so far.
func (w *watch) locked(do func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for range maxDrained {
		n, err := unix.Read(w.fd, w.buffer)
		if err == unix.EAGAIN {
			break
		}
		w.stale = true // also after ENOBUFS
		messages, _ := syscall.ParseNetlinkMessage(w.buffer[:max(n, 0)])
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
	name, covered := w.names[index]
	if !covered {
		return
	}
	switch m.Header.Type {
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

// changed reports whether an interface, a qdisc or a filter has changed since the last call.
func (w *watch) changed() (stale bool) {
	w.locked(func() { stale, w.stale = w.stale, false })
	return stale
}

func (w *watch) lost() (err error) {
	w.locked(func() { err = w.missing })
	return err
}

func (w *watch) forget() { w.locked(func() { w.missing, w.stale = nil, true }) }

func (w *watch) add(index int, name string) { w.locked(func() { w.names[index] = name }) }

// keep watches only these interfaces.
func (w *watch) keep(links []netlink.Link) {
	w.locked(func() {
		clear(w.names)
		for _, l := range links {
			w.names[l.Attrs().Index] = l.Attrs().Name
		}
	})
}
