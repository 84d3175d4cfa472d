package syncd

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"

	"golang.org/x/net/bpf"
	"golang.org/x/net/ipv4"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A Listener hears which nudges reach the backup daemon of this host. Its socket gets the same packets as the
// daemon's, behind the same firewall.
type Listener struct {
	conn   *net.UDPConn
	buffer []byte
}

// Listen returns a Listener for a running backup daemon, as the kernel lists it.
func Listen(backup ipvs.Daemon) (*Listener, error) {
	conn, err := joinGroup(backup)
	if err != nil {
		return nil, fmt.Errorf("listen on sync group %s on %s: %w", backup.Group, backup.Interface, err)
	}
	// A nudge fills a message to its end, so the kernel can drop all messages that end otherwise.
	err = setFilter(conn,
		bpf.LoadAbsolute{Off: udpHeader + 1, Size: 1},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: backup.SyncID, SkipFalse: 6},
		bpf.LoadExtension{Num: bpf.ExtLen},
		bpf.ALUOpConstant{Op: bpf.ALUOpSub, Val: record4 - atVirtual},
		bpf.TAX{},
		bpf.LoadIndirect{Size: 4},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: binary.BigEndian.Uint32(ipvs.NudgeAddress.Addr().AsSlice()), SkipFalse: 1},
		bpf.RetConstant{Val: maxPacket},
		bpf.RetConstant{Val: 0})
	if err != nil {
		return nil, errors.Join(fmt.Errorf("filter the sync messages on %s: %w", backup.Interface, err), conn.Close())
	}
	return &Listener{conn: conn, buffer: make([]byte, ipvs.MaxSyncMaxLen)}, nil
}

// Next waits for a nudge, and reports whether it came on a stream or by multicast. One goroutine at a time may
// call it. Close makes it return an error.
func (l *Listener) Next() (t Token, streamed bool, err error) {
	for {
		n, err := l.conn.Read(l.buffer)
		if err != nil {
			return Token{}, false, err
		}
		record := l.buffer[max(n-record4, 0):n]
		if t, ok := tokenOf(record); ok {
			return t, binary.BigEndian.Uint16(record[atClientPort:]) == streamedPort, nil
		}
	}
}

// Close closes the socket.
func (l *Listener) Close() error { return l.conn.Close() }

// setFilter makes the kernel drop the packets to c for which a program returns 0. It sees the UDP header first.
func setFilter(c *net.UDPConn, program ...bpf.Instruction) error {
	filter, err := bpf.Assemble(program)
	if err != nil {
		return err
	}
	return ipv4.NewPacketConn(c).SetBPF(filter) // the option is the same for IPv6
}
