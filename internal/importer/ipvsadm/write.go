// Package ipvsadm implements the user interface of ipvsadm(8), version 1.31. It reads command lines and files
// of commands, writes a table as commands, and prints the same lists.
package ipvsadm

import (
	"bufio"
	"fmt"
	"io"
	"net/netip"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Write writes t in the format of `ipvsadm -Sn` (ipvsadm 1.31), in the order of t.
// `ipvsadm -R` reads this format. To keep all settings of the services, Write differs from
// ipvsadm in three cases:
//
//   - It adds the connection thresholds, -x and -y, at the end of the line.
//   - It adds flag-3 of the schedulers sh and mh.
//   - It prints firewall marks above 2147483647 as positive numbers. ipvsadm prints them as
//     negative numbers, which it cannot read.
//
// The format has no names, comments, timeouts or sync settings. It cannot express port lists and source NAT either,
// so Write adds a comment line for each; see Omission.
func Write(w io.Writer, t ipvs.Table) error {
	b := bufio.NewWriter(w)
	for s := range t.Services() {
		if note := Omission(s); note != "" {
			fmt.Fprintf(b, "# %s\n", note)
		}
		if s.Key.IsList() {
			continue
		}
		key := KeyOption(s.Key)
		fmt.Fprintf(b, "-A %s%s", key, serviceOptions(s))
		if flags := s.Flags &^ ipvs.OnePacket; flags != 0 {
			fmt.Fprintf(b, " -b %s", flags)
		}
		b.WriteString("\n")
		for _, d := range s.Destinations {
			fmt.Fprintf(b, "-a %s -r %s%s\n", key, d.Addr, destinationOptions(d))
		}
	}
	if err := b.Flush(); err != nil {
		return fmt.Errorf("write the table as ipvsadm commands: %w", err)
	}
	return nil
}

// Omission says what Write leaves out of s although clients depend on it. It is empty for most services.
func Omission(s *ipvs.Service) string {
	switch source, translated := s.SourceAddress(); {
	case s.Key.IsList():
		return fmt.Sprintf("%s is left out: ipvsadm has no port lists", s.Key)
	case s.SNAT.IsPool():
		return fmt.Sprintf("%s lacks its source NAT to %s: ipvsadm cannot express it", s.Key, s.SNAT)
	case translated:
		return fmt.Sprintf("%s lacks its source NAT to %s: ipvsadm cannot express it", s.Key, source)
	}
	return ""
}

// KeyOption returns the option of ipvsadm that names a service, such as "-t 10.9.0.100:80".
func KeyOption(k ipvs.ServiceKey) string {
	if k.FWMark != 0 {
		option := fmt.Sprintf("-f %d", k.FWMark)
		if k.Family == ipvs.IPv6 {
			option += " -6"
		}
		return option
	}
	addr := serviceAddr(k).String()
	switch k.Protocol {
	case ipvs.UDP:
		return "-u " + addr
	case ipvs.SCTP:
		return "--sctp-service " + addr
	}
	return "-t " + addr
}

func serviceAddr(k ipvs.ServiceKey) netip.AddrPort { return netip.AddrPortFrom(k.Addr, k.Port) }

// serviceOptions returns all settings except the scheduler's flags.
func serviceOptions(s *ipvs.Service) string {
	var b strings.Builder
	fmt.Fprintf(&b, " -s %s", s.Scheduler)
	if p := s.Persistence; p.Timeout != 0 {
		fmt.Fprintf(&b, " -p %d", uint32(p.Timeout))
		switch {
		case p.Netmask.IsValid():
			fmt.Fprintf(&b, " -M %s", p.Netmask)
		case p.Prefix != 0:
			fmt.Fprintf(&b, " -M %d", p.Prefix)
		}
	}
	if engine := s.Persistence.Engine; engine != "" {
		fmt.Fprintf(&b, " --pe %s", engine)
	}
	if s.Flags&ipvs.OnePacket != 0 {
		b.WriteString(" -o")
	}
	return b.String()
}

func destinationOptions(d ipvs.Destination) string {
	forward := "-g"
	switch d.Forward {
	case ipvs.Masq:
		forward = "-m"
	case ipvs.Tunnel:
		forward = "-i"
	}
	var b strings.Builder
	fmt.Fprintf(&b, " %s -w %d", forward, d.Weight)
	if d.Forward == ipvs.Tunnel {
		fmt.Fprintf(&b, " --tun-type %s", d.Tunnel.Type)
		if d.Tunnel.Type == ipvs.GUE {
			fmt.Fprintf(&b, " --tun-port %d", d.Tunnel.Port)
		}
		if d.Tunnel.Type != ipvs.IPIP {
			fmt.Fprintf(&b, " --tun-%s", d.Tunnel.Checksum)
		}
	}
	if d.Upper != 0 {
		fmt.Fprintf(&b, " -x %d", d.Upper)
	}
	if d.Lower != 0 {
		fmt.Fprintf(&b, " -y %d", d.Lower)
	}
	return b.String()
}

// WriteTimeouts writes t as a command.
func WriteTimeouts(w io.Writer, t ipvs.Timeouts) {
	fmt.Fprintf(w, "--set %d %d %d\n", uint32(t.TCP), uint32(t.TCPFin), uint32(t.UDP))
}

// WriteDaemon writes the command that starts d.
func WriteDaemon(w io.Writer, d ipvs.Daemon) {
	fmt.Fprintf(w, "--start-daemon %s --mcast-interface %s --syncid %d", d.State, d.Interface, d.SyncID)
	if d.MaxLen != 0 {
		fmt.Fprintf(w, " --sync-maxlen %d", d.MaxLen)
	}
	if d.Group.IsValid() {
		fmt.Fprintf(w, " --mcast-group %s", d.Group)
	}
	if d.Port != 0 {
		fmt.Fprintf(w, " --mcast-port %d", d.Port)
	}
	if d.TTL != 0 {
		fmt.Fprintf(w, " --mcast-ttl %d", d.TTL)
	}
	fmt.Fprintln(w)
}
