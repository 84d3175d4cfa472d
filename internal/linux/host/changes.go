package host

import (
	"context"
	"errors"
	"os"
	"slices"
	"time"

	"github.com/mdlayher/netlink"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

// The groups of notifications.
const (
	LinkChanges    = unix.RTMGRP_LINK
	AddressChanges = unix.RTMGRP_IPV4_IFADDR | unix.RTMGRP_IPV6_IFADDR
	RouteChanges   = unix.RTMGRP_IPV4_ROUTE | unix.RTMGRP_IPV6_ROUTE
	NextHopChanges = 1 << (unix.RTNLGRP_NEXTHOP - 1)
	TCChanges      = unix.RTMGRP_TC
)

// maxDrained is larger than the number of messages that a socket buffer holds.
const maxDrained = 10_000

// An Interest selects notifications.
type Interest struct {
	Groups uint32
	Filter []bpf.Instruction // what it drops does not wake the process; nil: nothing

	// These are for Subscription.Run.
	Relevant func(netlink.Message) bool // nil: all messages are
	Pause    time.Duration              // after a relevant message
}

// A Subscription is a socket that receives the kernel's notifications of changes.
type Subscription struct {
	conn     *netlink.Conn
	interest Interest
}

// Subscribe opens a socket.
func Subscribe(i Interest) (Subscription, error) {
	filter, err := bpf.Assemble(i.Filter)
	if err != nil {
		return Subscription{}, err
	}
	conn, err := netlink.Dial(unix.NETLINK_ROUTE, &netlink.Config{Groups: i.Groups})
	if err == nil && len(filter) > 0 {
		if err = conn.SetBPF(filter); err != nil {
			_ = conn.Close()
		}
	}
	return Subscription{conn, i}, err
}

// Close closes the socket.
func (s Subscription) Close() { _ = s.conn.Close() }

func (s Subscription) interrupt() { _ = s.conn.SetReadDeadline(time.Unix(1, 0)) }

// Run calls changed after each relevant notification until ctx is done, and then closes the socket. Lost notifications
// count as relevant, and so do those of a pause.
func (s Subscription) Run(ctx context.Context, changed func()) {
	defer s.Close()
	defer context.AfterFunc(ctx, s.interrupt)()
	for {
		messages, err := s.conn.Receive()
		if ctx.Err() != nil || errors.Is(err, os.ErrClosed) {
			return
		}
		for more := err != nil || s.interest.Relevant == nil || slices.ContainsFunc(messages, s.interest.Relevant); more; more = s.Drain() {
			changed()
			if !notify.Sleep(ctx, s.interest.Pause) {
				return
			}
		}
	}
}

// Await returns after a change, after limit, or when ctx ends. It discards all notifications.
func (s Subscription) Await(ctx context.Context, limit time.Duration) {
	if s.conn.SetReadDeadline(time.Now().Add(limit)) == nil {
		defer context.AfterFunc(ctx, s.interrupt)()
		s.discard(true)
	}
}

// Drain discards the notifications so far. It reports whether there were any, or whether some were lost.
func (s Subscription) Drain() bool { return s.discard(false) }

func (s Subscription) discard(wait bool) (some bool) {
	raw, err := s.conn.SyscallConn()
	if err != nil {
		return false
	}
	_ = raw.Read(func(fd uintptr) bool {
		var buffer [1]byte // truncates each message
		for range maxDrained {
			if _, err := unix.Read(int(fd), buffer[:]); err == unix.EAGAIN {
				break
			}
			some = true
		}
		return some || !wait
	})
	return some
}
