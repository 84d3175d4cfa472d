package syncd

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"os"
	"strconv"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A socket is a UDP socket of this host that receives or sends the messages of a sync daemon.
type socket struct {
	local  string // address and port, as the kernel lists them
	inode  string
	queued uint64 // unread bytes
	drops  uint64 // packets that did not fit into the queue
}

// The columns with the addresses of a socket.
const (
	localColumn  = 1
	remoteColumn = 2
)

// readSockets returns the sockets that are bound to d's group and port, the daemon's own
// included.
func readSockets(d ipvs.Daemon) ([]socket, error) { return socketsWith(d, localColumn) }

// socketsWith returns the sockets that have d's group and port in that column.
func socketsWith(d ipvs.Daemon, column int) ([]socket, error) {
	name := "/proc/thread-self/net/udp"
	if d.Group.Is6() {
		name += "6"
	}
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	address := listedAddress(d)
	var sockets []socket
	lines := bufio.NewScanner(f)
	for lines.Scan() {
		// sl local_address rem_address st tx_queue:rx_queue tr:when retrnsmt uid timeout inode ref pointer drops
		columns := strings.Fields(lines.Text())
		if len(columns) < 13 || columns[column] != address {
			continue
		}
		_, queue, _ := strings.Cut(columns[4], ":")
		queued, err := strconv.ParseUint(queue, 16, 64)
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", name, err)
		}
		drops, err := strconv.ParseUint(columns[12], 10, 64)
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", name, err)
		}
		sockets = append(sockets, socket{local: columns[localColumn], inode: columns[9], queued: queued, drops: drops})
	}
	return sockets, lines.Err()
}

// listedAddress returns the group and the port of d as the kernel lists them: four-byte words in
// host byte order, and the port.
func listedAddress(d ipvs.Daemon) string {
	var s strings.Builder
	for group := d.Group.AsSlice(); len(group) > 0; group = group[4:] {
		fmt.Fprintf(&s, "%08X", binary.NativeEndian.Uint32(group))
	}
	fmt.Fprintf(&s, ":%04X", d.Port)
	return s.String()
}
