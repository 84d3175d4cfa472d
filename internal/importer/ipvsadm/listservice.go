package ipvsadm

import (
	"fmt"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// title returns the lines above the services. Each format has its own.
func (l *lister) title() string {
	columns := func(format string, names ...any) string {
		return fmt.Sprintf("%-33s"+format+"\n  -> RemoteAddress:Port\n", append([]any{"Prot LocalAddress:Port"}, names...)...)
	}
	const counters, limits = " %8s %8s %8s %8s %8s", " %-10s %-10s %-10s %-10s"
	switch f := l.format; {
	case f.Stats:
		return columns(counters, "Conns", "InPkts", "OutPkts", "InBytes", "OutBytes")
	case f.Rate:
		return columns(counters, "CPS", "InPPS", "OutPPS", "InBPS", "OutBPS")
	case f.Thresholds:
		return columns(limits, "Uthreshold", "Lthreshold", "ActiveConn", "InActConn")
	case f.PersistentConns:
		return columns(" %-9s %-11s %-10s %-10s", "Weight", "PersistConn", "ActiveConn", "InActConn")
	case f.TunnelInfo:
		return "Prot LocalAddress:Port Scheduler Flags\n  -> RemoteAddress:Port           Forward TunnelInfo    Weight ActiveConn InActConn\n"
	}
	return "Prot LocalAddress:Port Scheduler Flags\n  -> RemoteAddress:Port           Forward Weight ActiveConn InActConn\n"
}

// service writes a service with its real servers.
func (l *lister) service(s ipvs.ServiceEntry, servers []ipvs.DestinationEntry) {
	name := l.serviceName(s.Key)
	switch {
	case l.format.Stats:
		fmt.Fprintf(l, "%-33s%s", name, l.counters(s.Stats))
	case l.format.Rate:
		fmt.Fprintf(l, "%-33s%s", name, l.rates(s.Stats.Rates))
	default:
		fmt.Fprintf(l, "%s %s%s", name, s.Scheduler, settings(&s.Service))
	}
	l.WriteString("\n")
	for _, d := range servers {
		l.server(s.Key.Protocol, d)
	}
}

func (l *lister) serviceName(k ipvs.ServiceKey) string {
	switch {
	case k.FWMark != 0 && k.Family == ipvs.IPv6:
		return fmt.Sprintf("FWM  %d IPv6", int32(k.FWMark))
	case k.FWMark != 0:
		return fmt.Sprintf("FWM  %d", int32(k.FWMark))
	}
	protocol := "?"
	switch k.Protocol {
	case ipvs.TCP, ipvs.UDP, ipvs.SCTP:
		protocol = strings.ToUpper(k.Protocol.String())
	}
	name := fmt.Sprintf("%-4s %s", protocol, l.address(serviceAddr(k), k.Protocol))
	if k.Family == ipvs.IPv6 {
		return name
	}
	return cut(name, 33)
}

// settings returns the settings after the scheduler.
func settings(s *ipvs.Service) string {
	var b strings.Builder
	if s.Flags&^ipvs.OnePacket != 0 {
		fmt.Fprintf(&b, " (%s)", namedFlags(s))
	}
	if p := s.Persistence; p.Timeout != 0 {
		fmt.Fprintf(&b, " persistent %d", uint32(p.Timeout))
		switch {
		case p.Netmask.IsValid():
			fmt.Fprintf(&b, " mask %s", p.Netmask)
		case p.Prefix != 0:
			fmt.Fprintf(&b, " mask %d", p.Prefix)
		}
		if p.Engine != "" {
			fmt.Fprintf(&b, " pe %s", p.Engine)
		}
	}
	if s.Flags&ipvs.OnePacket != 0 {
		b.WriteString(" ops")
	}
	return b.String()
}

// namedFlags returns the scheduler's flags that ipvsadm shows: it has no name for flag-3 of sh and mh.
func namedFlags(s *ipvs.Service) ipvs.Flags {
	flags := s.Flags &^ ipvs.OnePacket
	if s.Scheduler == "sh" || s.Scheduler == "mh" {
		flags &^= ipvs.Flag3
	}
	return flags
}

func (l *lister) server(p ipvs.Protocol, d ipvs.DestinationEntry) {
	name := l.address(d.Addr, p)
	if d.Addr.Addr().Is4() {
		name = cut(name, 28)
	}
	fmt.Fprintf(l, "  -> %-28s", name)
	active, inactive := d.ActiveConnections, d.InactiveConnections
	switch f := l.format; {
	case f.Stats:
		l.WriteString(l.counters(d.Stats))
	case f.Rate:
		r := d.Stats.Rates
		fmt.Fprintf(l, " %8d %8d %8d%s%s", r.Connections, r.InPackets, r.OutPackets, l.large(r.InBytes), l.large(r.OutBytes))
	case f.Thresholds:
		fmt.Fprintf(l, " %-10d %-10d %-10d %-10d", d.Upper, d.Lower, active, inactive)
	case f.PersistentConns:
		fmt.Fprintf(l, " %-9d %-11d %-10d %-10d", d.Weight, d.PersistentConnections, active, inactive)
	case f.TunnelInfo:
		fmt.Fprintf(l, " %-7s %-13s %-6d %-10d %-10d", forwardName(d.Forward), tunnelInfo(d.Destination), d.Weight, active, inactive)
	default:
		fmt.Fprintf(l, " %-7s %-6d %-10d %-10d", forwardName(d.Forward), d.Weight, active, inactive)
	}
	l.WriteString("\n")
}

func forwardName(f ipvs.Forward) string {
	switch f {
	case ipvs.Masq:
		return "Masq"
	case ipvs.LocalNode:
		return "Local"
	case ipvs.Tunnel:
		return "Tunnel"
	case ipvs.DRoute:
		return "Route"
	}
	return "(null)"
}

func tunnelInfo(d ipvs.Destination) string {
	if d.Forward != ipvs.Tunnel {
		return "n/a"
	}
	checksum := map[ipvs.Checksum]string{ipvs.NoCsum: "-c", ipvs.Csum: "+c", ipvs.RemCsum: "r+c"}[d.Tunnel.Checksum]
	switch d.Tunnel.Type {
	case ipvs.IPIP:
		return "ipip"
	case ipvs.GUE:
		return fmt.Sprintf("gue:%d:%s", d.Tunnel.Port, checksum)
	case ipvs.GRE:
		return "gre:" + checksum
	}
	return "n/a"
}

func (l *lister) counters(s ipvs.Stats) string {
	return l.large(s.Connections) + l.large(s.InPackets) + l.large(s.OutPackets) + l.large(s.InBytes) + l.large(s.OutBytes)
}

func (l *lister) rates(r ipvs.Rates) string {
	return l.large(r.Connections) + l.large(r.InPackets) + l.large(r.OutPackets) + l.large(r.InBytes) + l.large(r.OutBytes)
}

// large returns a number with at most 8 digits and a unit, or with all digits.
func (l *lister) large(n uint64) string {
	switch {
	case l.format.Exact:
		return fmt.Sprintf(" %8d", n)
	case n < 100e6:
		return fmt.Sprintf("%9d", n)
	case n < 1e9:
		return fmt.Sprintf("%8dK", n/1e3)
	case n < 100e9:
		return fmt.Sprintf("%8dM", n/1e6)
	case n < 100e12:
		return fmt.Sprintf("%8dG", n/1e9)
	}
	return fmt.Sprintf("%8dT", n/1e12)
}

// saved writes a service with its real servers as commands. Unlike Write, it leaves out what ipvsadm -S
// leaves out.
func (l *lister) saved(s ipvs.ServiceEntry, servers []ipvs.DestinationEntry) {
	key := l.savedKey(s.Key)
	flags := ""
	if s.Flags&^ipvs.OnePacket != 0 {
		flags = " -b " + namedFlags(&s.Service).String()
	}
	fmt.Fprintf(l, "-A %s%s%s\n", key, serviceOptions(&s.Service), flags)
	for _, d := range servers {
		d.Upper, d.Lower = 0, 0
		fmt.Fprintf(l, "-a %s -r %s%s\n", key, l.address(d.Addr, s.Key.Protocol), destinationOptions(d.Destination))
	}
}

func (l *lister) savedKey(k ipvs.ServiceKey) string {
	if k.FWMark != 0 {
		return strings.Replace(KeyOption(k), fmt.Sprint(k.FWMark), fmt.Sprint(int32(k.FWMark)), 1)
	}
	option, _, _ := strings.Cut(KeyOption(k), " ")
	return option + " " + l.address(serviceAddr(k), k.Protocol)
}
