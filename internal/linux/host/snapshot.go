package host

import (
	"errors"
	"fmt"
	"os"
	"slices"
)

// A Snapshot has the interfaces and addresses of the host.
type Snapshot struct {
	Links     map[string]Link // by primary name
	Addresses []Address       // without a label that is the name of the link
}

// Read returns a complete Snapshot.
func (c *Conn) Read() (Snapshot, error) {
	links, err := Complete("network interfaces", c.Links)
	if err != nil {
		return Snapshot{}, err
	}
	s := Snapshot{Links: map[string]Link{}}
	for _, l := range links {
		s.Links[l.Name] = l
	}
	if s.Addresses, err = Complete("addresses", c.Addresses); err != nil {
		return Snapshot{}, err
	}
	subnets := map[int]bool{} // indexes of links with an IPv4 subnet
	ipv6 := map[int]bool{}    // and of those with an IPv6 address
	for i, a := range s.Addresses {
		if a.Prefix.Addr().Is6() {
			ipv6[a.Index] = true
		}
		if a.Prefix.Addr().Is4() && !a.Prefix.IsSingleIP() {
			subnets[a.Index] = true
		}
		if s.Links[a.Label].Index == a.Index {
			s.Addresses[i].Label = ""
		}
	}
	if !arpIgnore("all") {
		for name, l := range s.Links {
			l.AnswersForOthers = subnets[l.Index] && !l.NoARP && !arpIgnore(name)
			s.Links[name] = l
		}
	}
	for name, l := range s.Links {
		if l.Up && !ipv6[l.Index] && ipv6Disabled(name) {
			l.NoIPv6 = true
			s.Links[name] = l
		}
	}
	return s, nil
}

// ipv6Disabled reports whether an interface certainly accepts no IPv6 address. It has no settings for IPv6 if the kernel
// has none, or if its MTU is too small.
func ipv6Disabled(name string) bool {
	value, err := Sysctl("net/ipv6/conf/" + name + "/disable_ipv6")
	if errors.Is(err, os.ErrNotExist) {
		_, err = Sysctl("net/ipv4/conf/" + name + "/arp_ignore") // otherwise the sysctls are hidden
		return err == nil
	}
	return err == nil && value != "0"
}

// arpIgnore reports whether sysctl arp_ignore of an interface, or of "all", restricts ARP replies
// to the interface that has the address. The kernel uses the larger of the two values.
func arpIgnore(name string) bool {
	value, _ := Sysctl("net/ipv4/conf/" + name + "/arp_ignore")
	return value != "0"
}

// Named returns the interface with that name or alternative name, or the zero Link.
func (s Snapshot) Named(name string) Link {
	if l, ok := s.Links[name]; ok {
		return l
	}
	for _, l := range s.Links {
		if slices.Contains(l.AltNames, name) {
			return l
		}
	}
	return Link{}
}

// Wiring describes how frames reach l. If it changes, what neighbours and switches have learned may be
// wrong. It covers the interfaces below l, such as the bond below a VLAN.
func (s Snapshot) Wiring(l Link) []string {
	var all []string
	seen := map[int]bool{l.Index: true}
	for queue := []Link{l}; len(queue) > 0; queue = queue[1:] {
		l := queue[0]
		all = append(all, fmt.Sprint(l.Index, l.MAC, l.Carrier, l.CarrierChanges, l.ActivePort))
		for _, below := range s.Links {
			if !seen[below.Index] && (below.Index == l.Parent || below.Master == l.Index) {
				seen[below.Index] = true
				queue = append(queue, below)
			}
		}
	}
	slices.Sort(all)
	return all
}
