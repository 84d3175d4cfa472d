package kernel

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

const connectionsFile = "/proc/thread-self/net/ip_vs_conn"

// ClientConnections calls each with the connections of a client, and with the persistence templates
// of the networks that contain the client, in the network namespace of the calling thread. It takes
// no lock that delays packets or changes to the table.
//
// The kernel can only list all connections, and before Linux 6.14 it takes four times as long for twice
// as many: about a second for 35,000. If ctx ends first, ClientConnections returns the error of ctx,
// and each has been called for some of the connections. The error matches ErrNoModule if the kernel
// has no IPVS.
func ClientConnections(ctx context.Context, client netip.Addr, each func(ipvs.Connection)) error {
	f, err := os.Open(connectionsFile)
	if errors.Is(err, os.ErrNotExist) {
		err = ErrNoModule
	}
	if err != nil {
		return fmt.Errorf("list the connections of %s: %w", client, err)
	}
	defer f.Close()
	return clientConnections(limited{ctx, f}, client, each)
}

// clientConnections reads the connections of a client from a list in the format of connectionsFile.
func clientConnections(list io.Reader, client netip.Addr, each func(ipvs.Connection)) error {
	networks := map[string]bool{} // in the kernel's format, so that the other lines are not parsed
	for bits := range client.BitLen() + 1 {
		network, err := client.Prefix(bits)
		if err != nil {
			return err
		}
		networks[listed(network.Addr())] = true
	}
	lines := bufio.NewScanner(list)
	lines.Scan() // the header
	for lines.Scan() {
		_, rest, _ := bytes.Cut(lines.Bytes(), []byte(" "))
		address, _, _ := bytes.Cut(bytes.TrimLeft(rest, " "), []byte(" "))
		if !networks[string(address)] {
			continue
		}
		c, err := ipvs.ParseConnection(lines.Text())
		if err != nil {
			return err
		}
		if c.Template() || c.Client.Addr() == client {
			each(c)
		}
	}
	return lines.Err()
}

// listed returns an address as it appears in connectionsFile.
func listed(a netip.Addr) string {
	if a.Is4() {
		return strings.ToUpper(fmt.Sprintf("%x", a.AsSlice()))
	}
	return a.StringExpanded()
}

// limited is a reader that ends with its context.
type limited struct {
	ctx context.Context
	io.Reader
}

func (p limited) Read(b []byte) (int, error) {
	if err := p.ctx.Err(); err != nil {
		return 0, err
	}
	return p.Reader.Read(b)
}
