package natsets

import (
	"encoding/binary"
	"net/netip"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// ftpData has the further ports that IPVS gives to a persistent TCP service on port 21.
var ftpData = portsOf([]ipvs.PortRange{{First: 20, Last: 20}, {First: 1024, Last: 65535}})

// exemptionsOf returns the elements for the packets of the service k that conntrack calls invalid, because IPVS discards
// its entries. UDP has no such packets, and a service with snat keeps its entries.
func exemptionsOf(t ipvs.Table, k ipvs.ServiceKey) need {
	n, s := need{key: k}, t.Service(k)
	if s == nil || !s.SNAT.IsZero() || k.Protocol == ipvs.UDP {
		return n
	}
	if k.FWMark != 0 {
		n.addKey(RequestMarks, string(binary.NativeEndian.AppendUint32(nil, k.FWMark)))
		n.key.Protocol = ipvs.TCP
	} else {
		n.addPorts(Requests, k.Addr, portsOf(k.PortRanges()), "")
	}
	ftp := k.Protocol == ipvs.TCP && k.Port == 21 && s.Persistence != ipvs.Persistence{}
	if ftp {
		n.addPorts(Requests, k.Addr, ftpData, "")
	}
	for _, d := range s.Destinations {
		if d.Forward != ipvs.Masq {
			continue
		}
		if ftp {
			n.addPorts(Replies, d.Addr.Addr(), ftpData, "")
		}
		answering := ipvs.ServiceAt(ipvs.TCP, d.Addr)
		switch {
		case k.IsList():
			answering = k
		case k.Port == 0: // with persistence, IPVS keeps the client's port
			answering = ipvs.ServiceAt(ipvs.TCP, netip.AddrPortFrom(d.Addr.Addr(), 0))
		}
		n.addPorts(Replies, d.Addr.Addr(), portsOf(answering.PortRanges()), "")
	}
	return n
}
