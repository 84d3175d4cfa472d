package ipvsadm_test

import (
	"fmt"
	"net/netip"

	"pgregory.net/rapid"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// tables generates tables with all schedulers, flags, forwarding methods and tunnels, as a kernel
// returns them. The addresses are far apart, because ipvsadm's sort order depends on their distance.
func tables(services, servers int) *rapid.Generator[ipvs.Table] {
	return rapid.Custom(func(t *rapid.T) ipvs.Table {
		doc := ipvs.Document{Sync: &ipvs.Sync{Disabled: true}}
		for _, key := range rapid.SliceOfNDistinct(rapid.Custom(drawKey), 0, services, rapid.ID).Draw(t, "keys") {
			doc.Services = append(doc.Services, drawService(t, key, servers))
		}
		table, err := doc.Table()
		if err != nil {
			t.Fatalf("generated an invalid table: %v", err)
		}
		return table
	})
}

func drawHost(t *rapid.T, f ipvs.Family) netip.Addr {
	n := rapid.IntRange(1, 9).Draw(t, "host")
	if f == ipvs.IPv6 {
		return netip.MustParseAddr(fmt.Sprintf(rapid.SampledFrom([]string{"2001:db8::%d", "fd00:0:0:1::%d", "9::%d:0:0:1", "::%d:1"}).Draw(t, "net"), n))
	}
	return netip.MustParseAddr(fmt.Sprintf(rapid.SampledFrom([]string{"10.9.0.%d", "100.9.0.%d", "172.16.0.%d", "200.200.200.20%d"}).Draw(t, "net"), n))
}

func drawFamily(t *rapid.T) ipvs.Family {
	return rapid.SampledFrom([]ipvs.Family{ipvs.IPv4, ipvs.IPv6}).Draw(t, "family")
}

func drawKey(t *rapid.T) ipvs.ServiceKey {
	f := drawFamily(t)
	if rapid.IntRange(0, 3).Draw(t, "marked") == 0 {
		return ipvs.ServiceMarked(f, rapid.SampledFrom([]uint32{1, 7, 1 << 31, 1<<32 - 1}).Draw(t, "mark"))
	}
	protocol := rapid.SampledFrom([]ipvs.Protocol{ipvs.TCP, ipvs.UDP, ipvs.SCTP}).Draw(t, "protocol")
	port := rapid.SampledFrom([]uint16{0, 53, 80, 65535}).Draw(t, "port")
	return ipvs.ServiceAt(protocol, netip.AddrPortFrom(drawHost(t, f), port))
}

func drawService(t *rapid.T, key ipvs.ServiceKey, servers int) ipvs.Service {
	s := ipvs.Service{Key: key, Scheduler: rapid.SampledFrom(ipvs.Schedulers()).Draw(t, "scheduler")}
	if s.Scheduler == "twos" { // distributions do not build it
		s.Scheduler = "sh"
	}
	for _, f := range []ipvs.Flags{ipvs.Flag1, ipvs.Flag2, ipvs.Flag3} {
		if rapid.IntRange(0, 2).Draw(t, "flag") == 0 {
			s.Flags |= f
		}
	}
	marked := key.FWMark != 0
	if (marked || key.Protocol == ipvs.UDP) && rapid.Bool().Draw(t, "one packet") {
		s.Flags |= ipvs.OnePacket
	}
	if !marked && key.Port == 0 || rapid.Bool().Draw(t, "persistent") {
		s.Persistence.Timeout = ipvs.Seconds(rapid.IntRange(1, int(ipvs.MaxTimeout)).Draw(t, "timeout"))
		if key.Family == ipvs.IPv6 {
			s.Persistence.Prefix = uint8(rapid.SampledFrom([]int{0, 1, 64, 127}).Draw(t, "prefix"))
		} else if rapid.Bool().Draw(t, "masked") {
			s.Persistence.Netmask = netip.MustParseAddr(rapid.SampledFrom([]string{"255.255.255.0", "128.0.0.0"}).Draw(t, "netmask"))
		}
		if (marked || key.Protocol == ipvs.UDP) && rapid.Bool().Draw(t, "sip") {
			s.Persistence.Engine = "sip"
		}
	}
	for range rapid.IntRange(0, servers).Draw(t, "servers") {
		d := drawServer(t, key)
		if _, twice := s.Destination(d.Addr); !twice {
			s.Destinations = append(s.Destinations, d)
			s = s.Normalize()
		}
	}
	return s
}

func drawServer(t *rapid.T, key ipvs.ServiceKey) ipvs.Destination {
	d := ipvs.Destination{
		Forward: rapid.SampledFrom([]ipvs.Forward{ipvs.Masq, ipvs.DRoute, ipvs.Tunnel}).Draw(t, "forward"),
		Weight:  rapid.SampledFrom([]int32{0, 1, 65535, 1<<31 - 1}).Draw(t, "weight"),
		Upper:   rapid.SampledFrom([]int32{0, 100, 1<<31 - 1}).Draw(t, "upper"),
	}
	if d.Upper > 0 {
		d.Lower = rapid.Int32Range(0, 100).Draw(t, "lower")
	}
	family, port := key.Family, key.Port
	switch d.Forward {
	case ipvs.Masq:
		port = rapid.SampledFrom([]uint16{0, 8080}).Draw(t, "port")
	case ipvs.Tunnel:
		family = drawFamily(t)
		d.Tunnel = rapid.SampledFrom([]ipvs.TunnelOptions{
			{},
			{Type: ipvs.GUE, Port: 6080},
			{Type: ipvs.GUE, Port: 65535, Checksum: ipvs.Csum},
			{Type: ipvs.GUE, Port: 1, Checksum: ipvs.RemCsum},
			{Type: ipvs.GRE},
			{Type: ipvs.GRE, Checksum: ipvs.Csum},
		}).Draw(t, "tunnel")
	}
	d.Addr = netip.AddrPortFrom(drawHost(t, family), port)
	return d
}
