package e2e_test

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A record is an IPv4 connection, or a persistence template, in a message of the kernels' sync
// protocol.
type record struct {
	client, virtual, server netip.AddrPort
	flags                   uint32
	seconds                 uint32 // until the kernel forgets it
}

// Flags of a record (include/uapi/linux/ip_vs.h).
const (
	toldMasq     = 0
	toldRoute    = 0x83
	toldTemplate = 0x1000
)

const (
	toldGroup = "224.0.0.82"
	toldPort  = 9000
	toldMax   = 255 // records in a message
	toldBurst = 9   // messages that the daemon's socket can hold
)

// messages returns sync messages with all records (struct ip_vs_sync_mesg and ip_vs_sync_v4 in
// net/netfilter/ipvs/ip_vs_sync.c).
func messages(records []record) (all [][]byte) {
	const head, size, established = 8, 36, 1
	for some := range slices.Chunk(records, toldMax) {
		b := []byte{0, 0}
		b = binary.BigEndian.AppendUint16(b, uint16(head+size*len(some)))
		b = append(b, byte(len(some)), 1, 0, 0)
		for _, r := range some {
			state := uint16(established)
			if r.flags&toldTemplate != 0 {
				state = 0
			}
			b = binary.BigEndian.AppendUint16(append(b, 0, unix.IPPROTO_TCP), size)
			b = binary.BigEndian.AppendUint32(b, r.flags)
			for _, v := range []uint16{state, r.client.Port(), r.virtual.Port(), r.server.Port()} {
				b = binary.BigEndian.AppendUint16(b, v)
			}
			b = binary.BigEndian.AppendUint32(b, 0) // firewall mark
			b = binary.BigEndian.AppendUint32(b, r.seconds)
			for _, a := range []netip.AddrPort{r.client, r.virtual, r.server} {
				b = append(b, a.Addr().AsSlice()...)
			}
		}
		all = append(all, b)
	}
	return all
}

// tell gives the node's kernel connections that no packet has created, until known returns nil. The
// kernel learns them from a backup daemon on lo, which runs only during the call. tell returns how long the
// kernel needed.
func (n *node) tell(records []record, known func() error) (took time.Duration) {
	n.lab.t.Helper()
	daemon := func(args ...string) error {
		out, err := exec.Command("ip", append([]string{"netns", "exec", n.ns, "ipvsadm"}, args...)...).CombinedOutput()
		if err != nil {
			return fmt.Errorf("%s: %s", args[0], out)
		}
		return nil
	}
	all := messages(records)
	n.lab.await("connections that "+n.name+" is told of", func() error {
		// The agent stops the daemon when it compares the kernel with the table.
		started := daemon("--start-daemon", "backup", "--mcast-interface", "lo", "--mcast-group", toldGroup, "--mcast-port", strconv.Itoa(toldPort), "--sync-maxlen", "9188")
		began := time.Now()
		err := netlab.Enter(n.ns, func() error { return send(all) })
		if err == nil {
			err = known()
		}
		if took = time.Since(began); err != nil {
			return errors.Join(err, started)
		}
		return nil
	})
	_ = daemon("--stop-daemon", "backup")
	return took
}

// send sends messages on lo of the current thread's network namespace, as fast as the backup daemon
// receives them.
func send(messages [][]byte) error {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	const lo = 1
	if err := unix.SetsockoptIPMreqn(fd, unix.IPPROTO_IP, unix.IP_MULTICAST_IF, &unix.IPMreqn{Ifindex: lo}); err != nil {
		return err
	}
	to := &unix.SockaddrInet4{Port: toldPort, Addr: netip.MustParseAddr(toldGroup).As4()}
	for burst := range slices.Chunk(messages, toldBurst) {
		for _, m := range burst {
			if err := unix.Sendto(fd, m, 0, to); err != nil {
				return fmt.Errorf("send to the sync daemon: %w", err)
			}
		}
		if err := awaitReceived(); err != nil {
			return err
		}
	}
	return nil
}

// awaitReceived waits until the backup daemon has received all messages.
func awaitReceived() error {
	local := fmt.Sprintf(":%04X", toldPort)
	for end := time.Now().Add(patience); time.Now().Before(end); time.Sleep(200 * time.Microsecond) {
		sockets, err := os.ReadFile("/proc/thread-self/net/udp")
		if err != nil {
			return err
		}
		waiting := false
		for line := range strings.Lines(string(sockets)) {
			f := strings.Fields(line)
			waiting = waiting || strings.HasSuffix(f[1], local) && !strings.HasSuffix(f[4], ":00000000")
		}
		if !waiting {
			return nil
		}
	}
	return errors.New("the sync daemon does not receive")
}

// fill gives the node's kernel more connections of 10.9.0.100:80, and returns how long the kernel
// needed.
func (n *node) fill(count int) time.Duration {
	n.lab.t.Helper()
	servers := []netip.AddrPort{netip.MustParseAddrPort("10.9.0.21:80"), netip.MustParseAddrPort("10.9.0.22:80")}
	records := make([]record, count)
	for i := range records {
		const ports = 50_000
		client := netip.AddrFrom4([4]byte{10, 8, 0, byte(i / ports)})
		records[i] = record{netip.AddrPortFrom(client, uint16(10_000+i%ports)), netip.MustParseAddrPort("10.9.0.100:80"), servers[i%2], toldRoute, 900}
	}
	kernel := n.watchKernel()
	defer kernel.close()
	return n.tell(records, func() error {
		has := kernel.filled()
		return unless(has >= count, "%d of %d", has, count)
	})
}

// filled returns how many connections of 10.9.0.100:80 the node's kernel has. It starts no program,
// which would take a processor away from the kernel that is being filled.
func (w *kernelWatch) filled() (sum int) {
	t := w.n.lab.t
	t.Helper()
	destinations, err := w.ipvs.Destinations(t.Context(), ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort("10.9.0.100:80")))
	must(t, err)
	for _, d := range destinations {
		sum += int(d.ActiveConnections + d.InactiveConnections)
	}
	return sum
}

// assigned returns how many connections the node's kernel has assigned to each destination, by
// "service destination". Unlike a list of the connections, this is quick for any number of them.
func (n *node) assigned() map[string]int {
	n.lab.t.Helper()
	counts, service := map[string]int{}, ""
	for line := range strings.Lines(n.ipvsadm("-Ln")) {
		f := strings.Fields(line) // a service, or -> with a destination, its method, weight and connections
		if f[0] != "->" {
			service = f[1]
			continue
		}
		active, errActive := strconv.Atoi(f[4])
		inactive, errInactive := strconv.Atoi(f[5])
		if errActive == nil && errInactive == nil { // not the heading
			counts[service+" "+f[1]] = active + inactive
		}
	}
	return counts
}

// listed returns the fields of each line in two lists of the kernel's connections. One list skips some while others end.
func (n *node) listed() (lines [][]string) {
	n.lab.t.Helper()
	for line := range strings.Lines(n.ipvsadm("-Lnc") + n.ipvsadm("-Lnc")) {
		if f := strings.Fields(line); len(f) == 6 {
			lines = append(lines, f)
		}
	}
	return lines
}

// entries returns the node's connection table, templates included: destinations by protocol, client
// and service. For a minute, the kernel may list a connection a second time, with a former destination.
// It uses the first.
func (n *node) entries() map[string]string {
	n.lab.t.Helper()
	all := map[string]string{}
	for _, f := range n.listed() {
		key := f[0] + " " + f[3] + " " + f[4]
		if _, listed := all[key]; !listed {
			all[key] = f[5]
		}
	}
	return all
}
