package ipvs

import (
	"encoding/binary"
	"fmt"
	"math"
	"math/bits"
	"net/netip"
	"strconv"
	"strings"
)

// Connection is an entry of a kernel's connection table. An entry without a client port is a
// persistence template: it assigns subsequent connections of a client, or of a client's network, to
// a server.
type Connection struct {
	Protocol string // as the kernel writes it: TCP, UDP, SCTP, or IP for a template of a firewall-mark service
	Client   netip.AddrPort
	Virtual  netip.AddrPort // its address is the mark for a template of a firewall-mark service
	Server   netip.AddrPort
	State    string  // such as ESTABLISHED
	Expires  Seconds // without another packet
	Engine   string  // persistence engine; empty: none
	Data     string  // of the persistence engine
}

// ParseConnection reads a line of /proc/net/ip_vs_conn, except the first one.
func ParseConnection(line string) (c Connection, err error) {
	var columns [11]string // not strings.Fields, because there may be a million lines
	n := 0
	for column := range strings.FieldsSeq(line) {
		if n < len(columns) {
			columns[n] = column
		}
		n++
	}
	if n < 9 {
		return c, fmt.Errorf("connection %q: %d columns, want at least 9", line, n)
	}
	c.Protocol, c.State = columns[0], columns[7]
	for i, to := range []*netip.AddrPort{&c.Client, &c.Virtual, &c.Server} {
		if *to, err = connectionAddr(columns[1+2*i], columns[2+2*i]); err != nil {
			return c, fmt.Errorf("connection %q: %w", line, err)
		}
	}
	expires, err := strconv.ParseUint(columns[8], 10, 64)
	if err != nil {
		return c, fmt.Errorf("connection %q: %w", line, err)
	}
	if expires <= math.MaxUint32 { // the kernel writes a negative time as a large one
		c.Expires = Seconds(expires)
	}
	if n >= 11 {
		c.Engine, c.Data = columns[9], columns[10]
	}
	return c, nil
}

// connectionAddr reads an IPv6 address, or an IPv4 address in hexadecimal, and a hexadecimal port.
func connectionAddr(host, port string) (netip.AddrPort, error) {
	n, err := strconv.ParseUint(port, 16, 16)
	if err != nil {
		return netip.AddrPort{}, err
	}
	if four, err := strconv.ParseUint(host, 16, 32); err == nil && len(host) == 8 {
		return netip.AddrPortFrom(netip.AddrFrom4([4]byte(binary.BigEndian.AppendUint32(nil, uint32(four)))), uint16(n)), nil
	}
	a, err := netip.ParseAddr(host)
	return netip.AddrPortFrom(a, uint16(n)), err
}

// Template reports whether c is a persistence template.
func (c Connection) Template() bool { return c.Client.Port() == 0 }

// Transport returns the protocol of c, or 0 for a template of a firewall-mark service.
func (c Connection) Transport() Protocol {
	switch c.Protocol {
	case "TCP":
		return TCP
	case "UDP":
		return UDP
	case "SCTP":
		return SCTP
	}
	return 0
}

// Service returns the service of t that c belongs to, or nil. The kernel does not report the mark of
// a connection through a firewall-mark service, so only the templates of such services are found.
func (c Connection) Service(t Table) *Service {
	protocol := c.Transport()
	if protocol == 0 {
		mark := binary.BigEndian.Uint32(c.Virtual.Addr().AsSlice())
		return t.Service(t.WrittenKey(ServiceMarked(FamilyOf(c.Virtual.Addr()), mark)))
	}
	return t.ServiceFor(protocol, c.Virtual)
}

// Client returns the address that a persistence template has for a client: that of its network.
func (p Persistence) Client(a netip.Addr) netip.Addr {
	length := a.BitLen()
	if a.Is4() && p.Netmask.IsValid() {
		mask := p.Netmask.As4()
		length = bits.OnesCount32(binary.BigEndian.Uint32(mask[:]))
	} else if a.Is6() && p.Prefix > 0 {
		length = int(p.Prefix)
	}
	return netip.PrefixFrom(a, length).Masked().Addr()
}
