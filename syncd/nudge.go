package syncd

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"strconv"

	"golang.org/x/net/ipv4"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/quiet"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

const (
	// wakeRate is the number of full messages at which the master daemon wakes at once, rather than after 20 ms
	// (IPVS_SYNC_WAKEUP_RATE).
	wakeRate = 8
	// maxBuffers limits the cost of a nudge if the sysctl sync_ports is large.
	maxBuffers = 16

	ipHeader  = 20
	tcpHeader = 20
)

// cycle holds the TCP flags of a connection that yields two records whatever the sysctls say, because the kernel
// sends every change to a closing state: SYN, FIN (TIME_WAIT) and RST (CLOSE).
var cycle = [...]byte{0x02, 0x01, 0x04}

// A Nudger makes the master daemon send a partly filled message, which the kernel would hold back for up to 3 s.
// It fills the message with records of ipvs.NudgeAddress, whose service must be in the kernel. One goroutine at a
// time may use it.
type Nudger struct {
	conn    *ipv4.PacketConn
	packets [len(cycle)][ipHeader + tcpHeader]byte
	batch   []ipv4.Message // fills each buffer of the daemon once
	buffers int

	counters int    // a file descriptor; -1 = they cannot be read
	text     []byte // of counters
	parsed   []byte // the text that counted is from
	counted  uint64
	expected uint64 // packets that IPVS has counted if there were none but nudges
}

// OpenNudger returns a Nudger for a running master daemon, as the kernel lists it. It needs CAP_NET_RAW.
func OpenNudger(master ipvs.Daemon) (*Nudger, error) {
	conn, err := dialerAt(0, nil).Dial("ip4:255", ipvs.NudgeAddress.Addr().String()) // IPPROTO_RAW: we write the IP header
	if err != nil {
		return nil, fmt.Errorf("open a raw socket: %w", err)
	}
	n := &Nudger{conn: ipv4.NewPacketConn(conn.(*net.IPConn)), buffers: syncPorts(), text: make([]byte, 4<<10)}
	n.counters, _ = unix.Open("/proc/thread-self/net/ip_vs_stats_percpu", unix.O_RDONLY|unix.O_CLOEXEC, 0)
	records := (int(master.MaxLen)/record4 + 1) * min(n.buffers, maxBuffers)
	for range (records + 1) / 2 {
		for i := range cycle {
			n.batch = append(n.batch, ipv4.Message{Buffers: [][]byte{n.packets[i][:]}})
		}
	}
	return n, nil
}

// Close closes the socket.
func (n *Nudger) Close() error {
	if n.counters >= 0 {
		_ = unix.Close(n.counters) // only read
		n.counters = -1
	}
	return n.conn.Close()
}

// Ordered reports whether the records of a nudge follow all earlier ones. That is not so if the daemon spreads
// its records over several buffers (sysctl sync_ports).
func (n *Nudger) Ordered() bool { return n.buffers == 1 }

// Nudge makes the daemon send the records that it holds, and after them some that carry t. That takes
// 20 ms. An urgent nudge takes no time, but costs eight times as much.
func (n *Nudger) Nudge(t Token, urgent bool) error {
	for i, flags := range cycle {
		writePacket(n.packets[i][:], t, flags)
	}
	times := 1
	if urgent {
		times = wakeRate
	}
	for range times {
		for rest := n.batch; len(rest) > 0; {
			sent, err := n.conn.WriteBatch(rest, 0)
			if err != nil {
				return fmt.Errorf("send to %s: %w", ipvs.NudgeAddress, err)
			}
			n.expected += uint64(sent)
			rest = rest[sent:]
		}
	}
	return nil
}

// Needed reports whether IPVS has seen other packets than nudges since the last call, or cannot tell. Only
// packets produce records.
func (n *Nudger) Needed() bool {
	counted, err := n.count()
	needed := err != nil || counted != n.expected
	n.expected = counted
	return needed
}

// count returns the incoming packets of IPVS. Only the counters for each CPU are current; the kernel adds
// them up every 2 s.
func (n *Nudger) count() (uint64, error) {
	const maxText = 1 << 20
	for n.counters >= 0 && len(n.text) <= maxText {
		size, err := quiet.ReadStart(n.counters, n.text) // the file is one record, which the kernel gives whole
		if err != nil {
			return 0, err
		} else if size < len(n.text) {
			return n.parse(n.text[:size])
		}
		n.text = make([]byte, 2*len(n.text))
	}
	return 0, errors.ErrUnsupported
}

// parse is sumPackets, but does no work for the same text as before, which is what an idle director reads.
func (n *Nudger) parse(text []byte) (uint64, error) {
	if n.parsed == nil || !bytes.Equal(text, n.parsed) {
		sum, err := sumPackets(text)
		if err != nil {
			return 0, err
		}
		n.parsed, n.counted = append(n.parsed[:0], text...), sum
	}
	return n.counted, nil
}

// sumPackets adds up the third column of the lines that begin with the number of a CPU. All are hexadecimal.
func sumPackets(text []byte) (sum uint64, err error) {
	err = errors.New("no counters")
	for line := range bytes.Lines(text) {
		columns := bytes.Fields(line)
		if len(columns) != 6 || string(columns[0]) == "CPU" || string(columns[0]) == "~" {
			continue
		}
		var packets uint64
		if packets, err = strconv.ParseUint(string(columns[2]), 16, 64); err != nil {
			return 0, err
		}
		sum += packets
	}
	return sum, err
}

// writePacket fills p with a TCP packet. The kernel completes the IP header.
func writePacket(p []byte, t Token, flags byte) {
	clear(p)
	p[0], p[8], p[9] = 0x45, 1, 6 // version and length, time to live, TCP
	client, virtual := t.client(), ipvs.NudgeAddress.Addr().As4()
	copy(p[12:], client[:])
	copy(p[16:], virtual[:])
	tcp := p[ipHeader:]
	binary.BigEndian.PutUint16(tcp, nudgePort)
	binary.BigEndian.PutUint16(tcp[2:], ipvs.NudgeAddress.Port())
	tcp[12], tcp[13] = tcpHeader/4<<4, flags
	// Without the service the packet reaches TCP, which would count a wrong checksum as an error.
	sum := uint32(p[9]) + tcpHeader
	for i := 12; i < len(p); i += 2 {
		sum += uint32(binary.BigEndian.Uint16(p[i:]))
	}
	sum = sum>>16 + sum&0xffff
	binary.BigEndian.PutUint16(tcp[16:], ^uint16(sum+sum>>16))
}

// syncPorts returns the number of the master daemon's buffers. Each is sent to a port of its own.
func syncPorts() int {
	value, _ := host.Sysctl("net/ipv4/vs/sync_ports")
	ports, _ := strconv.Atoi(value)
	return min(max(ports, 1), 64)
}
