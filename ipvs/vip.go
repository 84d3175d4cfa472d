package ipvs

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/strictjson"
)

// VIP is a virtual address, which only one director holds. It is comparable.
type VIP struct {
	Prefix  netip.Prefix `json:"address"`           // the unmasked address with the prefix length of its subnet
	Network string       `json:"network,omitempty"` // each node maps the network to an interface; empty = the node's vip.interface
	Label   string       `json:"label,omitempty"`   // of an IPv4 address, such as eth0:web
	Routes  List[Route]  `json:"routes,omitzero"`
	Rules   List[Rule]   `json:"rules,omitzero"`
}

// UnmarshalJSON reads a VIP. Its address may omit the prefix length. Unknown fields are errors.
func (v *VIP) UnmarshalJSON(b []byte) error {
	var doc struct {
		Address string      `json:"address"`
		Network string      `json:"network"`
		Label   string      `json:"label"`
		Routes  List[Route] `json:"routes"`
		Rules   List[Rule]  `json:"rules"`
	}
	if err := strictjson.Decode(b, &doc); err != nil {
		return err
	}
	prefix, err := ParsePrefix(doc.Address)
	if err != nil {
		return err
	}
	*v = VIP{Prefix: prefix, Network: doc.Network, Label: doc.Label, Routes: doc.Routes, Rules: doc.Rules}
	return nil
}

// Plain reports whether v is only an address, without a subnet, a network, a label, routes or rules.
func (v VIP) Plain() bool { return v == VIP{Prefix: hostPrefix(v.Prefix.Addr())} }

func hostPrefix(a netip.Addr) netip.Prefix { return netip.PrefixFrom(a, a.BitLen()) }

// compare orders by address, IPv4 first.
func (v VIP) compare(o VIP) int {
	return cmp.Or(v.Prefix.Addr().Compare(o.Prefix.Addr()), cmp.Compare(v.Prefix.Bits(), o.Prefix.Bits()), strings.Compare(v.Network, o.Network))
}

// checkVIP reports why p cannot be the address of a single host in its subnet.
func checkVIP(p netip.Prefix) error {
	a := p.Addr()
	if err := CheckUnicast(a); err != nil {
		return err
	}
	switch {
	case a.IsLinkLocalUnicast():
		return fmt.Errorf("address %s is link-local and cannot be reached from other links", a)
	case a.IsLoopback():
		return fmt.Errorf("address %s is a loopback address, which every host has", a)
	case p.Bits() < 1:
		return fmt.Errorf("%s: the length is not from 1 to %d", p, a.BitLen())
	case a.BitLen()-p.Bits() < 2: // such a subnet has no network and broadcast addresses
	case a == p.Masked().Addr():
		return fmt.Errorf("%s is the subnet itself; write each address that you want from it", p)
	case a.Is4() && a == lastAddr(p):
		return fmt.Errorf("%s is the broadcast address of its subnet", p)
	}
	return nil
}

// validate checks all but the routes and rules, which depend on the other VIPs.
func (v VIP) validate(f *fields, path string) {
	f.add(path+".address", checkVIP(v.Prefix))
	if v.Network != "" {
		f.add(path+".network", CheckNetwork(v.Network))
	}
	f.add(path+".label", v.checkLabel())
}

func (v VIP) checkLabel() error {
	const maxLabel = 15 // like the name of an interface
	switch {
	case v.Label != "" && v.Prefix.Addr().Is6():
		return errors.New("the kernel has labels only for IPv4 addresses")
	case len(v.Label) > maxLabel, strings.ContainsFunc(v.Label, func(r rune) bool { return r <= ' ' || r > '~' }):
		return fmt.Errorf("%q is not a label: at most %d ASCII characters without spaces, such as eth0:web", v.Label, maxLabel)
	}
	return nil
}

// lastAddr returns the last address of an IPv4 prefix.
func lastAddr(p netip.Prefix) netip.Addr {
	b := p.Addr().As4()
	for i := p.Bits(); i < 32; i++ {
		b[i/8] |= 0x80 >> (i % 8)
	}
	return netip.AddrFrom4(b)
}

// CheckNetwork reports why name is not a valid network name. A valid name has 1 to MaxNetwork
// characters from a-z, 0-9 and '-'.
func CheckNetwork(name string) error {
	switch {
	case name == "" || len(name) > MaxNetwork:
		return fmt.Errorf("network %q has %d characters, not from 1 to %d", name, len(name), MaxNetwork)
	case strings.Trim(name, "abcdefghijklmnopqrstuvwxyz0123456789-") != "":
		return fmt.Errorf("network %q has a character other than a-z, 0-9 and '-'", name)
	}
	return nil
}

// VIPs configure the virtual addresses of a table. The zero value means auto: the addresses of
// all services, except services with NoVIP. The document form is "auto" or a list.
type VIPs struct {
	Listed bool  // use the addresses in List, which may be empty, instead of auto
	List   []VIP // without duplicates, at most MaxVIPs; sorted in a Table
}

// MarshalJSON writes "auto" or the list.
func (v VIPs) MarshalJSON() ([]byte, error) {
	if !v.Listed {
		return []byte(`"auto"`), nil
	}
	return json.Marshal(append([]VIP{}, v.List...))
}

// UnmarshalJSON reads "auto" or a list.
func (v *VIPs) UnmarshalJSON(b []byte) error {
	var word string
	if json.Unmarshal(b, &word) == nil {
		if err := v.UnmarshalText([]byte(word)); err != nil {
			return fmt.Errorf("vips: %w", err)
		}
		return nil
	}
	var list []VIP
	if b[0] != '[' {
		return errors.New("vips: must be auto or a list of addresses")
	}
	if err := strictjson.Decode(b, &list); err != nil {
		return fmt.Errorf("vips: %w", err)
	}
	*v = VIPs{Listed: true, List: list}
	return nil
}

// UnmarshalText reads "auto".
func (v *VIPs) UnmarshalText(b []byte) error {
	if string(b) != "auto" {
		return fmt.Errorf("%q is neither auto nor a list", b)
	}
	*v = VIPs{}
	return nil
}

// Validate reports all invalid fields of v, as joined FieldErrors with paths like
// "vips[2].address".
func (v VIPs) Validate() error {
	var f fields
	switch {
	case !v.Listed && len(v.List) > 0:
		f.addf("vips", "auto excludes a list")
	case len(v.List) > MaxVIPs:
		f.addf("vips", "%d addresses, the limit is %d", len(v.List), MaxVIPs)
	}
	if f.errs != nil {
		return f.err()
	}
	seen := make(map[netip.Addr]int, len(v.List))
	for i, vip := range v.List {
		path := fmt.Sprintf("vips[%d]", i)
		vip.validate(&f, path)
		addr := vip.Prefix.Addr()
		if first, twice := seen[addr]; twice && addr.IsValid() {
			f.addf(path+".address", "duplicate: %s is also vips[%d]", addr, first)
			continue
		}
		seen[addr] = i
	}
	if f.errs == nil {
		validateRouting(&f, v, nil)
	}
	return f.err()
}

// Equal reports whether v and o are equal, including the order of their lists.
func (v VIPs) Equal(o VIPs) bool { return v.Listed == o.Listed && slices.Equal(v.List, o.List) }

// normalize returns v with a sorted copy of its list.
func (v VIPs) normalize() VIPs {
	v.List = slices.Clone(v.List)
	if len(v.List) == 0 {
		v.List = nil
	}
	slices.SortFunc(v.List, VIP.compare)
	return v
}

// VIPs returns the virtual addresses, sorted, IPv4 first. With auto, these are the addresses of
// the services and of their SNAT, without link-local and loopback addresses, and without those of groups. The caller may modify the result.
func (t Table) VIPs() []VIP {
	if t.vips.Listed {
		return slices.Clone(t.vips.List)
	}
	var addresses []netip.Addr
	var last netip.Addr
	// Many services may share an address, or a pool.
	pools, sources := map[SNAT]bool{}, map[netip.Addr]bool{}
	for s := range t.Services() {
		if a := s.Key.Addr; a != last && s.Key.FWMark == 0 && !s.NoVIP && checkVIP(hostPrefix(a)) == nil {
			addresses, last = append(addresses, a), a
		}
		if s.SNAT.Address.IsValid() && !pools[s.SNAT] {
			pools[s.SNAT] = true
			for _, a := range s.SNAT.Addresses() {
				sources[a] = true
			}
		}
	}
	addresses = slices.AppendSeq(addresses, maps.Keys(sources))
	slices.SortFunc(addresses, netip.Addr.Compare)
	addresses = slices.DeleteFunc(slices.Compact(addresses), func(a netip.Addr) bool { return t.GroupOf(a) != nil })
	vips := slices.Grow([]VIP(nil), len(addresses))
	for _, a := range addresses {
		vips = append(vips, VIP{Prefix: hostPrefix(a)})
	}
	return vips
}

// ListsVIPs reports whether the table lists its virtual addresses, instead of using auto.
func (t Table) ListsVIPs() bool { return t.vips.Listed }

// LeavesVIPs reports whether the table lists no virtual addresses, instead of using auto. Another
// load balancer, such as keepalived, may then hold them.
func (t Table) LeavesVIPs() bool { return t.ListsVIPs() && len(t.VIPs()) == 0 && len(t.groups) == 0 }

// SameVIPs reports whether t and o, one derived from the other, are known to have the
// same virtual addresses and groups. It does not visit the services, and may return false for equal
// addresses.
func (t Table) SameVIPs(o Table) bool {
	return t.vips.Equal(o.vips) && t.groups.Equal(o.groups) && (t.vips.Listed || t.hosts == o.hosts)
}

// hostsDiffer reports whether s and o may contribute different addresses to VIPs. nil means no
// service.
func hostsDiffer(s, o *Service) bool {
	return (s == nil) != (o == nil) || s != nil && (s.NoVIP != o.NoVIP || s.SNAT != o.SNAT)
}

// Negated is a bool whose document form is its opposite. It is for document fields that are true
// by default.
type Negated bool

// MarshalJSON writes the opposite of n.
func (n Negated) MarshalJSON() ([]byte, error) { return json.Marshal(!bool(n)) }

// UnmarshalJSON reads true or false.
func (n *Negated) UnmarshalJSON(b []byte) error {
	switch string(b) {
	case "true":
		*n = false
	case "false":
		*n = true
	default:
		return errors.New("must be true or false")
	}
	return nil
}
