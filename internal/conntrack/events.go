package conntrack

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/mdlayher/netlink"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"
)

// eventBuffer is the room for events that wait, in bytes. The kernel doubles it, and needs roughly a kilobyte for each.
const eventBuffer = 16 << 20

// An Event is a change of a Translation. One that leaves the state of TCP as it is has the State 0.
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

// Events reads the changes of translations. One goroutine may read while others call Mark and Close.
type Events struct {
	socket   *socket
	overflow bool // the kernel drops all events until the socket is empty
}

// Listen returns the changes that others than t make from now on.
func (t *Table) Listen() (*Events, error) {
	s, err := dial(t.netns)
	if err != nil {
		return nil, err
	}
	const sender = 12 // the offset of nlmsg_pid, which BPF reads as big endian
	filter, err := bpf.Assemble([]bpf.Instruction{
		bpf.LoadAbsolute{Off: sender, Size: 4},
		bpf.JumpIf{Val: binary.BigEndian.Uint32(binary.NativeEndian.AppendUint32(nil, t.socket.PID())), SkipFalse: 1},
		bpf.RetConstant{Val: 0},
		bpf.RetConstant{Val: 1 << 16},
	})
	err = errors.Join(err, s.SetBPF(filter), s.SetReadBuffer(eventBuffer),
		s.JoinGroup(unix.NFNLGRP_CONNTRACK_NEW), s.JoinGroup(unix.NFNLGRP_CONNTRACK_UPDATE), s.JoinGroup(unix.NFNLGRP_CONNTRACK_DESTROY))
	if err != nil {
		return nil, errors.Join(fmt.Errorf("listen to conntrack: %w", err), s.Close())
	}
	return &Events{socket: s}, nil
}

// Mark asks for a Batch with that number, which follows all events so far. It does not come if events are being lost.
func (e *Events) Mark(number uint32) error {
	_, err := e.socket.Send(netlink.Message{Header: netlink.Header{Type: netlink.Noop, Flags: netlink.Request | netlink.Acknowledge, Sequence: number}})
	return err
}

// Read waits for something to report. It fills room with the events that are there, up to its capacity.
func (e *Events) Read(room []Event) (Batch, error) {
	b := Batch{Events: room[:0]}
	for len(b.Events) < cap(room) && b.Mark == 0 {
		messages, err := e.socket.receive(len(b.Events) == 0 && !e.overflow)
		switch {
		case errors.Is(err, unix.ENOBUFS):
			e.overflow = true
		case errors.Is(err, unix.EAGAIN):
			b.Lost, e.overflow = e.overflow, false
			return b, nil
		case err != nil:
			return b, fmt.Errorf("read the events of conntrack: %w", err)
		}
		for _, m := range messages {
			if m.Header.Type == unix.NLMSG_ERROR {
				b.Mark, b.Lost = m.Header.Seq, e.overflow
			} else if t, ok := readTranslation(m.Data); ok {
				gone := m.Header.Type == msgDelete
				b.Events = append(b.Events, Event{t, !gone && m.Header.Flags&unix.NLM_F_CREATE != 0, gone})
			}
		}
	}
	return b, nil
}

// Close ends a Read.
func (e *Events) Close() error { return e.socket.Close() }
