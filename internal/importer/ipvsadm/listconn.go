package ipvsadm

import (
	"bufio"
	"fmt"
	"os"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// connectionsFile lists the connections in the network namespace of the calling thread.
const connectionsFile = "/proc/thread-self/net/ip_vs_conn"

// connections writes the kernel's connections.
func (l *lister) connections() error {
	f, err := os.Open(connectionsFile)
	if err != nil {
		return fmt.Errorf("list the connections: %w", err)
	}
	defer f.Close()
	l.WriteString("IPVS connection entries\n")
	if l.format.PersistentConns {
		fmt.Fprintf(l, "pro expire %-11s %-18s %-18s %-18s %-16s %s\n", "state", "source", "virtual", "destination", "pe name", "pe_data")
	} else {
		fmt.Fprintf(l, "pro expire %-11s %-18s %-18s %s\n", "state", "source", "virtual", "destination")
	}
	lines := bufio.NewScanner(f)
	lines.Scan() // the title
	for lines.Scan() {
		c, err := ipvs.ParseConnection(lines.Text())
		if err != nil {
			return fmt.Errorf("%s: %w", connectionsFile, err)
		}
		if c.Virtual != ipvs.NudgeAddress {
			l.connection(c)
		}
	}
	if err := lines.Err(); err != nil {
		return fmt.Errorf("list the connections: %w", err)
	}
	return nil
}

// connection writes a connection.
func (l *lister) connection(c ipvs.Connection) {
	protocol := c.Transport()
	fmt.Fprintf(l, "%-3s %-6s %-11s %-18s %-18s ", c.Protocol, fmt.Sprintf("%02d:%02d", c.Expires/60, c.Expires%60), c.State,
		l.address(c.Client, protocol), l.address(c.Virtual, protocol))
	if server := l.address(c.Server, protocol); l.format.PersistentConns && c.Engine != "" {
		fmt.Fprintf(l, "%-16s %-18s %s\n", server, c.Engine, c.Data)
	} else {
		fmt.Fprintf(l, "%s\n", server)
	}
}
