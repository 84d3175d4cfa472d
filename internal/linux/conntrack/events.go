package conntrack

import (
	"cmp"
	"errors"
	"fmt"
	"os"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/quiet"
)

// eventBuffer is the room for events that wait, in bytes. The kernel doubles it, and needs roughly a kilobyte for each.
const eventBuffer = 16 << 20

// An Event is a change of a Translation. Before Linux 5.11, one that is Gone has neither State nor Timeout.
type Event struct {
	Translation
	New, Gone bool
}

// A Batch is the result of [Events.Read].
type Batch struct {
	Events []Event
	Lost   bool   // events before the next Batch are missing
	Mark   uint32 // a number given to Events.Mark: all earlier events have been read or are Lost; 0 = none
}

// Events reads the changes of translations. One goroutine may read while others call the other methods.
type Events struct {
	socket   *socket
	bell     *os.File // an epoll instance, which has the socket only while Read waits
	overflow bool     // the kernel drops all events until the socket is empty
	entry    entry
}

// Listen returns the changes that others than t make from now on: new and deleted entries, and the states of TCP that
// last longer than a round trip. It leaves out the expiry of a closed connection, whose copies expire too.
func (t *Table) Listen() (*Events, error) {
	s, err := dial(t.netns, func(c *netlink.Conn) error {
		filter, err := eventFilter(t.socket.port)
		return errors.Join(err, c.SetBPF(filter), c.SetReadBuffer(eventBuffer),
			c.JoinGroup(unix.NFNLGRP_CONNTRACK_NEW), c.JoinGroup(unix.NFNLGRP_CONNTRACK_UPDATE), c.JoinGroup(unix.NFNLGRP_CONNTRACK_DESTROY))
	})
	if err != nil {
		return nil, fmt.Errorf("listen to conntrack: %w", err)
	}
	bell, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("listen to conntrack: %w", err), s.Close())
	}
	_ = unix.SetNonblock(bell, true) // otherwise Read fails
	return &Events{socket: s, bell: os.NewFile(uintptr(bell), "conntrack events")}, nil
}

// OnlyDeletions leaves the groups for new and changed entries, or joins them again. The kernel builds no event for a group
// that has no member in any network namespace. Events that wait can still be read.
func (e *Events) OnlyDeletions(only bool) error {
	option := unix.NETLINK_ADD_MEMBERSHIP
	if only {
		option = unix.NETLINK_DROP_MEMBERSHIP
	}
	return control(e.socket.raw, func(fd int) error {
		return errors.Join(
			unix.SetsockoptInt(fd, unix.SOL_NETLINK, option, unix.NFNLGRP_CONNTRACK_NEW),
			unix.SetsockoptInt(fd, unix.SOL_NETLINK, option, unix.NFNLGRP_CONNTRACK_UPDATE),
		)
	})
}

// Mark asks for a Batch with that number, which follows all events so far. It does not come if events are being lost.
func (e *Events) Mark(number uint32) error {
	var r requests
	r.begin(unix.NLMSG_NOOP, unix.NLM_F_ACK, number, unix.AF_UNSPEC)
	return e.socket.send(&r)
}

var errComplete = errors.New("the batch is complete")

// Read waits for something to report. It fills room with the events that are there, up to its capacity.
func (e *Events) Read(room []Event) (Batch, error) {
	b := Batch{Events: room[:0]}
	for {
		err := e.socket.receive(quiet.Receive, func(m message) error { // each has a datagram of its own
			if m.kind == unix.NLMSG_ERROR {
				b.Mark, b.Lost = m.tag, e.overflow
			} else if t, ok := e.entry.translation(m.body); ok {
				gone := m.kind == msgDelete
				b.Events = append(b.Events, Event{t, !gone && m.flags&unix.NLM_F_CREATE != 0, gone})
			}
			if b.Mark != 0 || len(b.Events) >= cap(room) {
				return errComplete
			}
			return nil
		})
		switch {
		case err == errComplete:
			return b, nil
		case err == unix.ENOBUFS:
			e.overflow, err = true, nil
		case err == nil && (len(b.Events) > 0 || e.overflow):
			b.Lost, e.overflow = e.overflow, false
			return b, nil
		case err == nil:
			err = e.wait()
		}
		if err != nil {
			return b, fmt.Errorf("read the events of conntrack: %w", err)
		}
	}
}

// wait returns when the socket may have a message.
func (e *Events) wait() error {
	bell, err := e.bell.SyscallConn()
	if err != nil {
		return err
	}
	return control(e.socket.raw, func(socket int) (failed error) {
		op := unix.EPOLL_CTL_ADD
		err := bell.Read(func(fd uintptr) (done bool) {
			failed = unix.EpollCtl(int(fd), op, socket, &unix.EpollEvent{Events: unix.EPOLLIN})
			done, op = failed != nil || op == unix.EPOLL_CTL_DEL, unix.EPOLL_CTL_DEL
			return done
		})
		return cmp.Or(err, failed)
	})
}

// Close ends a Read.
func (e *Events) Close() error { return errors.Join(e.bell.Close(), e.socket.Close()) }
