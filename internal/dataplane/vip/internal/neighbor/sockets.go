// Package neighbor announces addresses, hears the announcements of other hosts, and asks who has an address, by ARP and
// neighbour discovery. It needs CAP_NET_RAW.
package neighbor

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/mdlayher/packet"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/quiet"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/rawip"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
)

// SendTimeout bounds the wait for room in an interface's queue.
const SendTimeout = 10 * time.Millisecond

// OnAnnouncement is called when another host announces on a link that a is at mac. It must not
// block.
type OnAnnouncement func(index int, a netip.Addr, mac net.HardwareAddr)

// A Link is an interface with VIPs.
type Link struct {
	host.Link
	IPv6 bool // one of them is
}

// Sockets has two packet sockets for each link, one for ARP and one for neighbour
// advertisements. Packet sockets bypass nftables.
type Sockets struct {
	heard     OnAnnouncement
	open      func(Link) (*linkSockets, error)
	readers   sync.WaitGroup
	links     map[int]*linkSockets // by interface index
	receiving bool
}

type linkSockets struct {
	link      Link
	arp       net.PacketConn
	ip6       net.PacketConn
	sender    syscall.RawConn // of arp
	router    bool
	bind6     func() error // makes ip6 receive; nil: it does
	receive   func(on bool) error
	readError atomic.Pointer[error] // why a reader stopped; nil: both are running
}

// NewSockets opens none yet.
func NewSockets(h OnAnnouncement) *Sockets {
	return &Sockets{heard: h, open: openLinkSockets, links: map[int]*linkSockets{}}
}

// Listen opens sockets on exactly these links. If a socket has failed since the last call,
// Listen returns the error, and the next call opens the socket again.
func (w *Sockets) Listen(links []Link) error {
	wanted := map[int]bool{}
	var errs []error
	for _, l := range links {
		if l.NoARP {
			continue
		}
		wanted[l.Index] = true
		if t := w.links[l.Index]; t != nil {
			t.link = l // the name or MAC address may have changed
			if err := t.readError.Load(); err != nil {
				// Reopen at the next call, not now: the same error may recur at once.
				t.close()
				delete(w.links, l.Index)
				errs = append(errs, fmt.Errorf("listen on %s: %w", l.Name, *err))
			}
			continue
		}
		t, err := w.open(l)
		if err == nil && w.receiving {
			if err = t.receive(true); err != nil {
				t.close()
			}
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("listen on %s: %w", l.Name, err))
			continue
		}
		w.links[l.Index] = t
		for _, conn := range []net.PacketConn{t.arp, t.ip6} {
			w.readers.Go(func() {
				err := w.read(conn, l.Index)
				t.readError.Store(&err)
			})
		}
	}
	for index, t := range w.links {
		if !wanted[index] {
			t.close()
			delete(w.links, index)
		} else if t.link.IPv6 && t.bind6 != nil {
			if err := t.bind6(); err != nil {
				errs = append(errs, fmt.Errorf("listen on %s: %w", t.link.Name, err))
			} else {
				t.bind6 = nil
			}
		}
	}
	return fault.OneLine(errs)
}

// Receive turns the reception of announcements on or off. While it is off, frames do not wake
// this process.
func (w *Sockets) Receive(on bool) error {
	if on == w.receiving {
		return nil
	}
	var errs []error
	for _, t := range w.links {
		if err := t.receive(on); err != nil {
			errs = append(errs, fmt.Errorf("listen on %s: %w", t.link.Name, err))
		}
	}
	if len(errs) == 0 {
		w.receiving = on
	}
	return fault.OneLine(errs)
}

var noFrame = []bpf.Instruction{bpf.RetConstant{Val: 0}}

// onlyFrom accepts the frames that arrive on the interface with that index.
func onlyFrom(index int) []bpf.Instruction {
	return []bpf.Instruction{
		bpf.LoadExtension{Num: bpf.ExtInterfaceIndex},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: uint32(index), SkipTrue: 1},
		bpf.RetConstant{Val: maxFrame},
		bpf.RetConstant{Val: 0},
	}
}

// onlyAdvertisements accepts neighbour advertisements: IPv6 packets whose first header is ICMPv6.
var onlyAdvertisements = []bpf.Instruction{
	bpf.LoadAbsolute{Off: rawip.EtherSize + 6, Size: 1},
	bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: unix.IPPROTO_ICMPV6, SkipTrue: 3},
	bpf.LoadAbsolute{Off: rawip.EtherSize + rawip.IPv6Size, Size: 1},
	bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: rawip.NeighbourAdvertisement, SkipTrue: 1},
	bpf.RetConstant{Val: maxFrame},
	bpf.RetConstant{Val: 0},
}

// maxFrame is longer than any announcement.
const maxFrame = 256

// openLinkSockets opens the sockets so that they cost IPv4 packets nothing. The kernel compares each packet with all
// sockets of its interface. So the one for ARP is bound to none, and the one for IPv6 only when it is needed.
func openLinkSockets(l Link) (*linkSockets, error) {
	var filters [3][]bpf.RawInstruction
	for i, program := range [...][]bpf.Instruction{noFrame, onlyFrom(l.Index), onlyAdvertisements} {
		var err error
		if filters[i], err = bpf.Assemble(program); err != nil {
			return nil, err
		}
	}
	none, every, advertisements := filters[0], filters[1], filters[2]
	device := &net.Interface{Index: l.Index, Name: l.Name, HardwareAddr: l.MAC}
	arp, err := packet.Listen(device, packet.Raw, 0, &packet.Config{Filter: none})
	if errors.Is(err, os.ErrPermission) {
		return nil, fmt.Errorf("to announce VIPs, the agent needs CAP_NET_RAW: %w", err)
	} else if err != nil {
		return nil, err
	}
	ip6, err := packet.Listen(device, packet.Raw, 0, &packet.Config{Filter: none})
	if err != nil {
		_ = arp.Close()
		return nil, err
	}
	forwarding, err := host.Sysctl("net/ipv6/conf/" + l.Name + "/forwarding")
	t := &linkSockets{
		link: l, arp: arp, ip6: ip6, router: err == nil && forwarding != "0",
		bind6: func() error { return bind(ip6, unix.ETH_P_IPV6, l.Index) },
		receive: func(on bool) error {
			if !on {
				return errors.Join(arp.SetBPF(none), ip6.SetBPF(none))
			}
			return errors.Join(arp.SetBPF(every), ip6.SetBPF(advertisements))
		},
	}
	if t.sender, err = arp.SyscallConn(); err == nil {
		err = errors.Join(t.sender.Control(rawip.Control.Set), bind(arp, unix.ETH_P_ARP, 0))
	}
	if err != nil {
		t.close()
		return nil, err
	}
	return t, nil
}

// send sends a frame of any protocol without waiting.
func (t *linkSockets) send(frame []byte, to net.HardwareAddr) (err error) {
	closed := t.sender.Control(func(fd uintptr) { err = quiet.Send(int(fd), frame, rawip.Hop(t.link.Index, to, 0)) })
	return cmp.Or(closed, err)
}

// bind makes conn receive a protocol on the interface with that index; 0 = on all.
func bind(conn *packet.Conn, protocol uint16, index int) error {
	raw, err := conn.SyscallConn()
	if err != nil {
		return err
	}
	failed := raw.Control(func(fd uintptr) {
		err = unix.Bind(int(fd), &unix.SockaddrLinklayer{Protocol: rawip.BigEndian(protocol), Ifindex: index})
	})
	return errors.Join(failed, err)
}

func (t *linkSockets) close() {
	_ = t.arp.Close()
	_ = t.ip6.Close()
}

// read reports announcements until conn fails or is closed, and returns the error.
func (w *Sockets) read(conn net.PacketConn, index int) error {
	buffer := make([]byte, maxFrame)
	for {
		n, _, err := conn.ReadFrom(buffer)
		if errors.Is(err, unix.ENETDOWN) {
			continue // reported once when the interface goes down; the socket stays usable
		} else if err != nil {
			return err
		}
		// A proxy replies too, so only Claimants and its callers can judge replies.
		if a, mac, ok := rawip.ParseAnnouncement(buffer[:n]); ok && !mayAnswerUs(buffer[:n]) {
			w.heard(index, a, mac)
		}
	}
}

// Announce sends one frame that tells neighbours that a is at l, one of the links of Listen.
// With second set, an IPv4 announcement has its other form: see rawip.Announcement.
func (w *Sockets) Announce(l host.Link, a netip.Addr, second bool) error {
	t := w.links[l.Index]
	if t == nil {
		return nil // a link without ARP, or Listen has reported the error
	}
	frame, to := rawip.Announcement(a, l.MAC, second, t.router)
	if err := t.send(frame, to); err != unix.EAGAIN {
		return err
	}
	if err := t.arp.SetWriteDeadline(time.Now().Add(SendTimeout)); err != nil {
		return err
	}
	_, err := t.arp.WriteTo(frame, &packet.Addr{HardwareAddr: to})
	return err
}

// Close closes all sockets and waits for their readers.
func (w *Sockets) Close() {
	for index, t := range w.links {
		t.close()
		delete(w.links, index)
	}
	w.readers.Wait()
}
