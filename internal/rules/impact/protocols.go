package impact

import (
	"slices"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

const (
	lowPort   = " servers that require a source port below 1024 refuse all clients"
	byAddress = " cannot tell their clients apart by address"
	sipEffect = "SIP needs rport, and the calls and RTP streams that a server begins to a client's own address do not come from the VIP"
)

// needClients lists the protocols that work with masq, but need the client's own address or port.
var needClients = []struct {
	tcp, udp []uint16
	effect   string
}{
	{[]uint16{21}, nil, "the active mode of FTP does not work"},
	{nil, []uint16{69}, "TFTP does not work, unless the server answers from the port of the request"},
	{nil, []uint16{547}, "DHCPv6 relays get no answers, which the server sends to a fixed port"},
	{nil, []uint16{5060}, sipEffect},
	{[]uint16{2049}, []uint16{2049}, "NFS" + lowPort + ", as Linux does without the export option insecure"},
	{[]uint16{513, 514, 515}, nil, "rlogin, rsh and LPD" + lowPort},
	{[]uint16{49}, []uint16{1645, 1646, 1812, 1813}, "RADIUS and TACACS+ servers" + byAddress + ", so all need the same secret"},
	{nil, []uint16{500, 4500}, "IKE servers" + byAddress + ", so a key or a policy for a peer's address does not match"},
	{[]uint16{514}, []uint16{162, 514, 2055, 4739}, "collectors of syslog, SNMP traps, NetFlow and IPFIX" + byAddress},
}

// protocols adds what source NAT does to the protocols that the ports suggest. A port proves nothing, so none Fails.
func (c *conflicts) protocols() {
	if c.SNAT.IsZero() {
		return
	}
	for _, p := range needClients {
		if c.hasPort(ipvs.TCP, p.tcp...) || c.hasPort(ipvs.UDP, p.udp...) || p.effect == sipEffect && c.Persistence.Engine == "sip" {
			c.found = append(c.found, Conflict{SNATProtocol, "with snat, " + p.effect, "if that matters, use droute, or masq without snat; see docs/reference/snat.md#protocols", false})
		}
	}
	ftp, pool := c.hasPort(ipvs.TCP, 21), c.SNAT.IsPool()
	if r := c.Key.PortRanges(); ftp && c.Key.Port != 21 && len(r) == 1 && r[0].First == r[0].Last { // c.ftp judges port 21
		c.found = append(c.found, Conflict{SNATProtocol, "with snat, this service has no data ports for the passive mode of FTP", "use a persistent port list for all ports of FTP; see docs/reference/port-lists.md#ftp", false})
	}
	if pool && ftp {
		c.found = append(c.found, Conflict{SNATProtocol, "with a pool, a data connection of FTP may have another source than its session, which most servers refuse", "give snat one address", false})
	} else if pool && c.persistent {
		c.found = append(c.found, Conflict{
			SNATProtocol, "with a pool, persistence keeps a client's server, but each of its connections may have another source",
			"if the server ties a session to an address, give snat one address; see docs/reference/snat.md#protocols", false,
		})
	}
}

// hasPort reports whether the service or one of its servers has one of the ports. A wide range suggests no protocol.
func (c *conflicts) hasPort(p ipvs.Protocol, ports ...uint16) bool {
	const wide = 100
	return c.Key.Has(p) && slices.ContainsFunc(ports, func(port uint16) bool {
		return c.any(func(d ipvs.Destination) bool { return d.Addr.Port() == port }) ||
			slices.ContainsFunc(c.Key.PortRanges(), func(r ipvs.PortRange) bool { return r.First <= port && port <= r.Last && r.Last-r.First < wide })
	})
}
