package beacon

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/quiet"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/rawip"
)

const (
	// socketBuffer holds fewer than maxDrained packets, so that many reads get all that had arrived.
	socketBuffer = 128 << 10
	maxDrained   = 1024
)

// A socket never waits, and no goroutine waits for it. If err is set, it is not open.
type socket struct {
	fd  int
	err error
}

func openSocket(family, kind, protocol int, setUp func(fd int) error) socket {
	fd, err := unix.Socket(family, kind|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, protocol)
	if errors.Is(err, os.ErrPermission) {
		return socket{err: errors.New("the agent lacks CAP_NET_RAW")}
	} else if err != nil {
		return socket{err: fmt.Errorf("open a socket: %w", err)}
	}
	if err := errors.Join(unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUF, socketBuffer), setUp(fd)); err != nil {
		_ = unix.Close(fd)
		return socket{err: fmt.Errorf("set up a socket: %w", err)}
	}
	return socket{fd: fd}
}

// openSender opens a packet socket that receives nothing.
func openSender() socket {
	return openSocket(unix.AF_PACKET, unix.SOCK_DGRAM, 0, func(fd int) error {
		rawip.Control.Set(uintptr(fd))
		return nil
	})
}

// openReceiver opens a packet socket for all interfaces. The kernel would compare each IP packet with
// a socket that is bound to its interface.
func openReceiver(protocol uint16, filter []bpf.Instruction) socket {
	return openSocket(unix.AF_PACKET, unix.SOCK_DGRAM, 0, func(fd int) error { return rawip.Receive(fd, protocol, filter) })
}

// openFrames opens the socket for the beacons that begin with prefix.
func openFrames(prefix []byte) socket {
	return openReceiver(etherType, []bpf.Instruction{
		bpf.LoadAbsolute{Off: 4, Size: 4},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: binary.BigEndian.Uint32(prefix[4:]), SkipTrue: 1},
		bpf.RetConstant{Val: maxBeacon},
		bpf.RetConstant{},
	})
}

// openARP opens the socket for ARP replies, except those that announce an address.
func openARP() socket {
	return openReceiver(unix.ETH_P_ARP, []bpf.Instruction{
		bpf.LoadAbsolute{Off: 6, Size: 2}, // the operation
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: rawip.ARPReply, SkipTrue: 5},
		bpf.LoadAbsolute{Off: 14, Size: 4}, // the sender
		bpf.TAX{},
		bpf.LoadAbsolute{Off: 24, Size: 4}, // the target
		bpf.JumpIfX{Cond: bpf.JumpEqual, SkipTrue: 1},
		bpf.RetConstant{Val: maxBeacon},
		bpf.RetConstant{},
	})
}

// openAdvertisements opens the socket for neighbour advertisements. Unlike a packet socket, it sees no
// forwarded packet.
func openAdvertisements() socket {
	return openSocket(unix.AF_INET6, unix.SOCK_RAW, unix.IPPROTO_ICMPV6, func(fd int) error {
		var blocked unix.ICMPv6Filter
		for i := range blocked.Data {
			blocked.Data[i] = ^uint32(0)
		}
		blocked.Data[rawip.NeighbourAdvertisement/32] &^= 1 << (rawip.NeighbourAdvertisement % 32)
		return errors.Join(
			host.BindAcrossVRFs(fd, 0),
			unix.SetsockoptICMPv6Filter(fd, unix.IPPROTO_ICMPV6, unix.ICMPV6_FILTER, &blocked),
			unix.SetsockoptInt(fd, unix.IPPROTO_IPV6, unix.IPV6_RECVPKTINFO, 1),
			unix.SetsockoptInt(fd, unix.IPPROTO_IPV6, unix.IPV6_RECVHOPLIMIT, 1))
	})
}

func (s socket) send(index int, f frame) error {
	if s.err != nil {
		return s.err
	}
	return quiet.Send(s.fd, f.body, rawip.Hop(index, f.to[:], f.protocol))
}

// drainFrames empties a packet socket. visit gets each frame's interface, source and body.
func (s socket) drainFrames(buffer []byte, visit func(index int, from mac, body []byte)) {
	for i := 0; i < maxDrained && s.err == nil; i++ {
		var from unix.RawSockaddrLinklayer
		n, err := quiet.ReceiveFrame(s.fd, buffer, &from)
		if err == unix.EAGAIN {
			return
		}
		// The frames of a VLAN that this host lacks appear on the parent, as those of another host.
		if err == nil && from.Pkttype != unix.PACKET_OTHERHOST {
			visit(int(from.Ifindex), mac(from.Addr[:]), buffer[:n])
		}
	}
}

// drainICMP empties the socket of openAdvertisements. visit gets the messages of neighbours.
func (s socket) drainICMP(buffer []byte, visit func(index int, message []byte)) {
	var control [128]byte
	for i := 0; i < maxDrained && s.err == nil && !quiet.Empty(s.fd); i++ {
		n, size, _, _, err := unix.Recvmsg(s.fd, buffer, control[:], 0)
		if err == unix.EAGAIN {
			return
		} else if err != nil {
			continue
		}
		var index, hops uint32
		messages, _ := unix.ParseSocketControlMessage(control[:size])
		for _, m := range messages {
			switch {
			case m.Header.Type == unix.IPV6_PKTINFO && len(m.Data) >= unix.SizeofInet6Pktinfo:
				index = binary.NativeEndian.Uint32(m.Data[16:])
			case m.Header.Type == unix.IPV6_HOPLIMIT && len(m.Data) >= 4:
				hops = binary.NativeEndian.Uint32(m.Data)
			}
		}
		if hops == rawip.NeighbourHops {
			visit(int(index), buffer[:n])
		}
	}
}

// detach returns the socket, and leaves a closed one in its place.
func (s *socket) detach() (old socket) {
	old, *s = *s, socket{err: os.ErrClosed}
	return old
}

// close takes milliseconds for a packet socket.
func (s socket) close() {
	if s.err == nil {
		_ = unix.Close(s.fd)
	}
}
