package ipvs

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"unique"
)

// bothProtocols is the scheme of a port list for TCP and UDP.
const bothProtocols = "tcp+udp"

// PortRange is the ports from First to Last, both included.
type PortRange struct{ First, Last uint16 }

// String returns FIRST-LAST, or the only port.
func (r PortRange) String() string {
	if r.First == r.Last {
		return strconv.Itoa(int(r.First))
	}
	return fmt.Sprintf("%d-%d", r.First, r.Last)
}

// PortList holds the ports of a ServiceKey that is a list; see ServiceKey.PortRanges. It is comparable.
type PortList struct {
	handle unique.Handle[string] // sorted ranges that do not touch, each as two big-endian numbers; it keeps keys small
}

// Equal reports whether l and o have the same ports.
func (l PortList) Equal(o PortList) bool { return l == o }

func (l PortList) bytes() string {
	if l == (PortList{}) {
		return ""
	}
	return l.handle.Value()
}

// all yields the ranges.
func (l PortList) all(yield func(PortRange) bool) {
	for b := l.bytes(); b != ""; b = b[4:] {
		if !yield(PortRange{uint16(b[0])<<8 | uint16(b[1]), uint16(b[2])<<8 | uint16(b[3])}) {
			return
		}
	}
}

// namesSeveral reports whether ports is meant as a list. A negative port, or a name such as http-alt, is not.
func namesSeveral(ports string) bool {
	return strings.ContainsAny(ports, ",-") && ports[0] >= '0' && ports[0] <= '9'
}

// portsHint shows how to write several ports, if ADDRESS:PORTS seems to have them in another program's syntax.
func portsHint(s string) string {
	host, ports, _ := strings.Cut(s[strings.LastIndex(s, "]")+1:], ":")
	numbers := strings.FieldsFunc(ports, func(r rune) bool { return r < '0' || r > '9' })
	if len(numbers) < 2 || !strings.Contains(host, ".") && !strings.HasPrefix(s, "[") {
		return ""
	}
	return "; write a range of ports as 10000-20000, and a list as 80,443"
}

// parseList reads ADDRESS:PORTS. p is 0 for both TCP and UDP. A single port of one protocol gives a plain key.
func parseList(p Protocol, s string) (ServiceKey, error) {
	_, ports, err := net.SplitHostPort(s)
	if err != nil {
		return ServiceKey{}, fmt.Errorf("%q is not ADDRESS:PORTS or [IPv6]:PORTS%s", s, portsHint(s))
	}
	ranges, err := parseRanges(ports)
	if err != nil {
		return ServiceKey{}, err
	}
	first, err := ParseAddrPort(strings.TrimSuffix(s, ports) + strconv.Itoa(int(ranges[0].First)))
	if err != nil {
		return ServiceKey{}, err
	}
	k := ServiceAt(p, first)
	if p != 0 && len(ranges) == 1 && ranges[0].First == ranges[0].Last {
		return k, nil
	}
	var b []byte
	for _, r := range ranges {
		b = binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint16(b, r.First), r.Last)
	}
	k.Port, k.Ports = 0, PortList{unique.Make(string(b))}
	return k, nil
}

// parseRanges reads ports and ranges between commas. It sorts them, and joins those that touch.
func parseRanges(s string) ([]PortRange, error) {
	if n := strings.Count(s, ",") + 1; n > MaxPortRanges {
		return nil, fmt.Errorf("%d ports and ranges, the limit is %d: join some to a range, or use two services", n, MaxPortRanges)
	}
	var ranges []PortRange
	for part := range strings.SplitSeq(s, ",") {
		from, to, isRange := strings.Cut(part, "-")
		if !isRange {
			to = from
		}
		first, errFirst := strconv.ParseUint(from, 10, 16)
		last, errLast := strconv.ParseUint(to, 10, 16)
		switch {
		case errors.Join(errFirst, errLast) != nil || first == 0:
			return nil, fmt.Errorf("%q is neither a port from 1 to 65535 nor a range such as 7000-7009; write a list as 80,443", part)
		case first > last:
			return nil, fmt.Errorf("the range %s ends before it begins", part)
		}
		ranges = append(ranges, PortRange{uint16(first), uint16(last)})
	}
	slices.SortFunc(ranges, func(a, b PortRange) int { return cmp.Compare(a.First, b.First) })
	joined := ranges[:1]
	for _, r := range ranges[1:] {
		if last := &joined[len(joined)-1]; r.First-1 <= last.Last {
			last.Last = max(last.Last, r.Last)
		} else {
			joined = append(joined, r)
		}
	}
	return joined, nil
}

// listString is String for a port list.
func (k ServiceKey) listString() string {
	scheme := bothProtocols
	if k.Protocol != 0 {
		scheme = k.Protocol.String()
	}
	var ports []string
	for r := range k.Ports.all {
		ports = append(ports, r.String())
	}
	return scheme + "://" + net.JoinHostPort(k.Addr.String(), strings.Join(ports, ","))
}

// IsList reports whether k is a port list: it has several ports, or both TCP and UDP. A kernel knows such a service
// only by a firewall mark; see Table.KernelKey.
func (k ServiceKey) IsList() bool { return k.Ports != PortList{} }

// Has reports whether p is one of the Protocols of k.
func (k ServiceKey) Has(p Protocol) bool {
	if k.Protocol == 0 {
		return k.IsList() && (p == TCP || p == UDP)
	}
	return k.Protocol == p
}

// Protocols returns the protocols of k. A firewall-mark service has none.
func (k ServiceKey) Protocols() []Protocol {
	switch {
	case k.Protocol != 0:
		return []Protocol{k.Protocol}
	case k.IsList():
		return []Protocol{TCP, UDP}
	}
	return nil
}

// PortRanges returns the ports of k in ascending order. Port 0 gives 1 to 65535, and a firewall-mark service has none.
func (k ServiceKey) PortRanges() []PortRange { return slices.Collect(k.ranges) }

func (k ServiceKey) ranges(yield func(PortRange) bool) {
	switch {
	case k.IsList():
		k.Ports.all(yield)
	case k.Port != 0:
		yield(PortRange{k.Port, k.Port})
	case k.FWMark == 0:
		yield(PortRange{1, math.MaxUint16})
	}
}

// Covers reports whether k has the protocol p, and the address and port of to.
func (k ServiceKey) Covers(p Protocol, to netip.AddrPort) bool {
	return k.Addr == to.Addr() && k.Has(p) && k.meets(PortRange{to.Port(), to.Port()})
}

// meets reports whether k has one of the ports in o.
func (k ServiceKey) meets(o PortRange) bool {
	for r := range k.ranges {
		if r.First <= o.Last && o.First <= r.Last {
			return true
		}
	}
	return false
}

// ServiceFor returns the service that gets packets without a foreign firewall mark, or nil.
func (t Table) ServiceFor(p Protocol, to netip.AddrPort) *Service {
	for _, k := range t.lists.candidates(p, to) {
		if k.Covers(p, to) {
			return t.Service(k)
		}
	}
	if s := t.Service(ServiceAt(p, to)); s != nil {
		return s
	}
	return t.Service(ServiceAt(p, netip.AddrPortFrom(to.Addr(), 0)))
}
