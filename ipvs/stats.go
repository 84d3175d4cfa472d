package ipvs

import (
	"net/netip"
	"slices"
)

// Stats are 64-bit traffic counters. The kernel updates them every 2 s.
type Stats struct {
	Connections uint64 `json:"connections"`
	InPackets   uint64 `json:"in_packets"`
	OutPackets  uint64 `json:"out_packets"`
	InBytes     uint64 `json:"in_bytes"`
	OutBytes    uint64 `json:"out_bytes"`
	Rates       Rates  `json:"rates"`
}

// Rates are traffic rates per second.
type Rates struct {
	Connections uint64 `json:"connections"`
	InPackets   uint64 `json:"in_packets"`
	OutPackets  uint64 `json:"out_packets"`
	InBytes     uint64 `json:"in_bytes"`
	OutBytes    uint64 `json:"out_bytes"`
}

// ServiceEntry is a virtual service as a kernel reports it, without its
// destinations.
type ServiceEntry struct {
	Service
	Stats Stats
}

// DestinationEntry is a destination as a kernel reports it.
type DestinationEntry struct {
	Destination
	ActiveConnections     uint32
	InactiveConnections   uint32
	PersistentConnections uint32
	Stats                 Stats
}

// Traffic holds the counters of a kernel's virtual services, under the kernel's keys; see Table.KernelKey.
type Traffic map[ServiceKey]ServiceTraffic

// ServiceTraffic holds the counters of a virtual service and of its destinations.
type ServiceTraffic struct {
	Totals
	Rates        Rates
	Entries      uint64               // of the connection table, persistence templates included
	Destinations []DestinationTraffic // sorted by address
}

// DestinationTraffic holds the connections and counters of a destination.
type DestinationTraffic struct {
	Addr                netip.AddrPort
	ActiveConnections   uint32
	InactiveConnections uint32
	Totals
}

// Destination returns the counters of the destination at addr.
func (t ServiceTraffic) Destination(addr netip.AddrPort) (d DestinationTraffic, found bool) {
	i, found := slices.BinarySearchFunc(t.Destinations, addr, func(d DestinationTraffic, a netip.AddrPort) int { return d.Addr.Compare(a) })
	if !found {
		return DestinationTraffic{}, false
	}
	return t.Destinations[i], true
}

// Totals are the totals of Stats since the service or destination was added to the kernel.
type Totals struct {
	Connections uint64
	InPackets   uint64
	OutPackets  uint64
	InBytes     uint64
	OutBytes    uint64
}

// Totals returns s without its rates.
func (s Stats) Totals() Totals {
	return Totals{s.Connections, s.InPackets, s.OutPackets, s.InBytes, s.OutBytes}
}

// Info describes a kernel's IPVS.
type Info struct {
	Version       uint32 // 0x010201 is 1.2.1
	ConnTableSize uint32 // buckets of the connection table; from Linux 7.1 on it varies, and 0 = no table yet
}
