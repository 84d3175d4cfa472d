package syncd

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

const (
	// burst bounds the memory used by messages queued for the backup daemon. Its socket holds
	// 212,992 bytes unless the host is configured differently.
	burst = 145_000
	// readTimeout is how long the backup daemon may take to read a burst.
	readTimeout = time.Second
	readPoll    = 200 * time.Microsecond

	markLength = 16
	udpHeader  = 8
)

// An Injector sends sync messages to the backup daemon of this host, and to no other host. One
// goroutine at a time may use it.
type Injector struct {
	daemon ipvs.Daemon
	out    *net.UDPConn
	in     *net.UDPConn // receives the marks
	inode  string       // of in
	to     *net.UDPAddr
	id     uint32 // in its marks; those of other Injectors must not pile up in its socket
	waits  int    // memory used by messages that the daemon may not have read yet
	marks  uint64 // sent
}

// OpenInjector returns an Injector for a running backup daemon, as the kernel lists it.
func OpenInjector(d ipvs.Daemon) (_ *Injector, err error) {
	i := &Injector{daemon: d, id: rand.Uint32(), to: &net.UDPAddr{IP: d.Group.AsSlice(), Port: int(d.Port), Zone: d.Interface}}
	defer func() {
		if err != nil {
			err = errors.Join(fmt.Errorf("open a socket for the backup daemon on %s: %w", d.Interface, err), i.Close())
		}
	}()
	if i.in, err = joinGroup(d); err != nil {
		return nil, err
	}
	if err := i.onlyMarks(); err != nil {
		return nil, err
	}
	if err := control(i.in, func(fd int) error {
		var stat unix.Stat_t
		err := unix.Fstat(fd, &stat)
		i.inode = strconv.FormatUint(stat.Ino, 10)
		return err
	}); err != nil {
		return nil, err
	}
	network := "udp4"
	if d.Group.Is6() {
		network = "udp6"
	}
	if i.out, err = net.ListenUDP(network, nil); err != nil {
		return nil, err
	}
	index, err := Host{}.Index(d.Interface)
	if err != nil {
		return nil, err
	}
	return i, control(i.out, func(fd int) error {
		if err := host.BindAcrossVRFs(fd, index); err != nil {
			return err
		}
		// With a time to live of 0, the kernel delivers the packets on this host only.
		if d.Group.Is4() {
			return errors.Join(
				unix.SetsockoptIPMreqn(fd, unix.IPPROTO_IP, unix.IP_MULTICAST_IF, &unix.IPMreqn{Ifindex: int32(index)}),
				unix.SetsockoptInt(fd, unix.IPPROTO_IP, unix.IP_MULTICAST_TTL, 0))
		}
		return errors.Join(
			unix.SetsockoptInt(fd, unix.IPPROTO_IPV6, unix.IPV6_MULTICAST_IF, index),
			unix.SetsockoptInt(fd, unix.IPPROTO_IPV6, unix.IPV6_MULTICAST_HOPS, 0))
	})
}

// Close closes the sockets.
func (i *Injector) Close() error {
	var errs []error
	for _, c := range []*net.UDPConn{i.in, i.out} {
		if c != nil {
			errs = append(errs, c.Close())
		}
	}
	return errors.Join(errs...)
}

// Send sends a message to the backup daemon. It never waits for the daemon; see Ready.
func (i *Injector) Send(message []byte) error {
	i.waits += memory(len(message))
	_, err := i.out.WriteToUDP(message, i.to)
	return err
}

// memory returns how much of a socket's buffer a message of that size takes at most.
func memory(size int) int { return max(size*7/4, 2304) }

// Ready returns at once if the daemon's socket has room for a message of that size, and otherwise when
// the daemon has read all messages. If size is 0, it always waits until then, also for those of other senders.
// It returns an error if the daemon does not read them within a second, or when ctx ends.
//
// The kernel processes the packets of a socket in order. After the last message, Ready therefore
// sends a mark, which another socket receives, and which the daemon ignores. Without it, packets may
// still be in flight while the daemon's socket is empty.
func (i *Injector) Ready(ctx context.Context, size int) error {
	if size > 0 && (i.waits == 0 || i.waits+memory(size) <= burst) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	if err := i.awaitMark(ctx); errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return fmt.Errorf("this host does not receive its own sync messages; let its firewall accept UDP packets to %s, port %d, on %s: %w",
			i.daemon.Group, i.daemon.Port, i.daemon.Interface, ctx.Err())
	} else if err != nil {
		return fmt.Errorf("wait for the backup daemon on %s: %w", i.daemon.Interface, err)
	}
	for {
		sockets, err := readSockets(i.daemon)
		if err != nil {
			return err
		}
		queued := false
		for _, s := range sockets {
			queued = queued || s.queued > 0 && s.inode != i.inode
		}
		if !queued {
			i.waits = 0
			return nil
		}
		if !notify.Sleep(ctx, readPoll) {
			return fmt.Errorf("the backup daemon on %s is not reading its messages: %w", i.daemon.Interface, ctx.Err())
		}
	}
}

// awaitMark sends a mark and waits until this host has received it. The daemon ignores a message
// whose size field differs from its size.
func (i *Injector) awaitMark(ctx context.Context) error {
	i.marks++
	mark := make([]byte, markLength)
	mark[1] = uint8(i.daemon.SyncID)
	binary.BigEndian.PutUint32(mark[4:], i.id)
	binary.BigEndian.PutUint64(mark[8:], i.marks)
	deadline, _ := ctx.Deadline()
	if err := i.in.SetReadDeadline(deadline); err != nil {
		return err
	}
	defer context.AfterFunc(ctx, func() { _ = i.in.SetReadDeadline(time.Unix(1, 0)) })()
	if _, err := i.out.WriteToUDP(mark, i.to); err != nil {
		return err
	}
	for received := make([]byte, markLength); ; {
		if n, err := i.in.Read(received); err != nil {
			return errors.Join(ctx.Err(), err)
		} else if bytes.Equal(received[:n], mark) {
			return nil
		}
	}
}

// onlyMarks makes the kernel drop all packets to i.in but the marks of i.
func (i *Injector) onlyMarks() error {
	return setFilter(i.in,
		bpf.LoadExtension{Num: bpf.ExtLen},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: udpHeader + markLength, SkipFalse: 3},
		bpf.LoadAbsolute{Off: udpHeader + 4, Size: 4},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: i.id, SkipFalse: 1},
		bpf.RetConstant{Val: udpHeader + markLength},
		bpf.RetConstant{Val: 0})
}

// control calls f with the file descriptor of c.
func control(c syscall.Conn, f func(fd int) error) error {
	raw, err := c.SyscallConn()
	if err != nil {
		return err
	}
	var failure error
	if err := raw.Control(func(fd uintptr) { failure = f(int(fd)) }); err != nil {
		return err
	}
	return os.NewSyscallError("setsockopt", failure)
}
