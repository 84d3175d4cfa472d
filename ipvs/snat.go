package ipvs

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// SNAT makes a director replace the address of each client with a VIP, so that real servers need no route back to the
// clients. The zero value disables it. The document form is "auto" or a list of addresses. SNAT is comparable.
//
// Two or more addresses are a pool, which only SNATFrom makes. Setting Address to another value replaces the whole pool.
type SNAT struct {
	Auto    bool       // use the address of the service
	Address netip.Addr // or this one; the lowest of a pool
	pool    string     // all addresses of a pool, sorted, 16 bytes each
}

// SNATFrom returns the SNAT with 1 to MaxSNATAddresses different addresses. Their order does not matter.
func SNATFrom(addresses ...netip.Addr) (SNAT, error) {
	switch n := len(addresses); {
	case n == 0:
		return SNAT{}, errors.New("the list has no address; omit snat to disable it")
	case n > MaxSNATAddresses:
		return SNAT{}, fmt.Errorf("%d addresses, the limit is %d", n, MaxSNATAddresses)
	case n == 1 && addresses[0].IsValid():
		return SNAT{Address: addresses[0]}, nil
	}
	sorted := slices.SortedFunc(slices.Values(addresses), netip.Addr.Compare)
	var pool []byte
	for i, a := range sorted {
		if err := CheckUnicast(a); err != nil {
			return SNAT{}, err
		}
		if i > 0 && a == sorted[i-1] {
			return SNAT{}, fmt.Errorf("%s is in the list twice; remove one", a)
		}
		b := a.As16()
		pool = append(pool, b[:]...)
	}
	return SNAT{Address: sorted[0], pool: string(pool)}, nil
}

// at returns an address of the pool.
func (n SNAT) at(i int) netip.Addr {
	return netip.AddrFrom16([16]byte([]byte(n.pool[16*i:][:16]))).Unmap()
}

// IsPool reports whether n has two or more addresses.
func (n SNAT) IsPool() bool { return n.pool != "" && n.at(0) == n.Address }

// Addresses returns the addresses that n names, sorted; auto names none. The caller may modify the result.
func (n SNAT) Addresses() []netip.Addr {
	switch {
	case !n.Address.IsValid():
		return nil
	case !n.IsPool():
		return []netip.Addr{n.Address}
	}
	list := make([]netip.Addr, len(n.pool)/16)
	for i := range list {
		list[i] = n.at(i)
	}
	return list
}

// normalize drops a pool that a new Address has replaced.
func (n SNAT) normalize() SNAT {
	if !n.IsPool() {
		n.pool = ""
	}
	return n
}

// Equal reports whether n and o have the same document form.
func (n SNAT) Equal(o SNAT) bool { return n.normalize() == o.normalize() }

// IsZero reports whether n is disabled.
func (n SNAT) IsZero() bool { return !n.Auto && !n.Address.IsValid() }

// String returns "auto", the addresses between commas, or "none".
func (n SNAT) String() string {
	switch {
	case n.Auto:
		return "auto"
	case n.IsZero():
		return "none"
	}
	var words []string
	for _, a := range n.Addresses() {
		words = append(words, a.String())
	}
	return strings.Join(words, ",")
}

// MarshalJSON writes "auto" or the list. The zero value is null.
func (n SNAT) MarshalJSON() ([]byte, error) {
	switch {
	case n.Auto:
		return []byte(`"auto"`), nil
	case n.IsZero():
		return []byte("null"), nil
	}
	return json.Marshal(n.Addresses())
}

// UnmarshalJSON reads "auto", a list of addresses, or null.
func (n *SNAT) UnmarshalJSON(b []byte) error {
	var word *string
	var list []netip.Addr
	switch err := json.Unmarshal(b, &word); {
	case err == nil && word == nil:
		*n = SNAT{}
	case err == nil && *word == "auto":
		*n = SNAT{Auto: true}
	case json.Unmarshal(b, &list) == nil:
		read, err := SNATFrom(list...)
		if err != nil {
			return fmt.Errorf("snat: %w", err)
		}
		*n = read
	default:
		return errors.New("snat: must be auto or a list of addresses")
	}
	return nil
}

// SourceAddress returns the address that the destinations of s see in place of a client's, or false without SNAT.
// Of a pool, it returns only the lowest; see SourceAddresses.
func (s *Service) SourceAddress() (netip.Addr, bool) {
	if s.SNAT.Auto {
		return s.Key.Addr, true
	}
	return s.SNAT.Address, s.SNAT.Address.IsValid()
}

// SourceAddresses returns all addresses that the destinations of s see in place of the clients', sorted, or nil
// without SNAT. The caller may modify the result.
func (s *Service) SourceAddresses() []netip.Addr {
	if s.SNAT.Auto {
		return []netip.Addr{s.Key.Addr}
	}
	return s.SNAT.Addresses()
}

// DefaultForward returns the forwarding method that table files and commands give a destination of s which names none.
func (s *Service) DefaultForward() Forward {
	if s.SNAT.IsZero() {
		return DefaultDestination.Forward
	}
	return Masq
}

// UsesSNAT reports whether a service of t has SNAT.
func (t Table) UsesSNAT() bool { return t.counts.snat > 0 }

// UsesSNATPool reports whether a service of t has two or more source addresses.
func (t Table) UsesSNATPool() bool { return t.counts.pools > 0 }

// checkSNAT reports why the other settings of s exclude its SNAT.
func (s *Service) checkSNAT() error {
	switch {
	case s.SNAT.IsZero():
		return nil
	case s.SNAT.Auto && s.SNAT.Address.IsValid():
		return errors.New("auto excludes an address")
	case s.Key.FWMark != 0:
		return errors.New("is for services with an address, not for fwmark; for several ports, write a list such as tcp://ADDRESS:80,443")
	case s.Key.Protocol == SCTP:
		return errors.New("is for tcp and udp, not sctp")
	case s.Key.Port == 0 && !s.Key.IsList():
		return errors.New("is not possible with port 0; write the ports as a range, such as 1-65535")
	case s.Flags&OnePacket != 0:
		return errors.New("is not possible with one-packet, which keeps no connection for the answer; remove one of them")
	}
	for _, source := range s.SourceAddresses() {
		if FamilyOf(source) != s.Key.Family {
			return fmt.Errorf("%s is not %s like the service", source, s.Key.Family)
		}
		if err := checkVIP(hostPrefix(source)); err != nil {
			return fmt.Errorf("needs a VIP, but %w", err)
		}
	}
	return nil
}

// checkSource reports what the destinations of s and the settings of t have against its SNAT. The answers of real
// servers must reach the director that has the connection, so the address must move with that of the service.
func (t Table) checkSource(s *Service) error {
	if s.SNAT.IsZero() || s.checkSNAT() != nil {
		return nil
	}
	var f fields
	own, sources := t.GroupOf(s.Key.Addr), s.SourceAddresses()
	if own != nil && own.Everywhere {
		f.addf("snat", "cannot work in the anycast group %s, because answers may reach another director; use tunnel or droute", own.Name)
		return f.err()
	}
	for _, source := range sources {
		_, listed := slices.BinarySearchFunc(t.vips.List, source, func(v VIP, a netip.Addr) int { return v.Prefix.Addr().Compare(a) })
		switch other := t.GroupOf(source); {
		case own != other:
			f.addf("snat", "%s is in the group %s, but the service is in %s, so answers may reach another director; put both addresses into one group", source, nameOf(other), nameOf(own))
		case own != nil:
		case t.vips.Listed && !listed:
			f.addf("snat", "%s is not a VIP, so no director would get the answers; add it to vips, or remove snat", source)
		case !t.vips.Listed && bool(s.NoVIP) && source == s.Key.Addr:
			f.addf("snat", "needs %s as a VIP; remove vip: false, or name another address", source)
		}
	}
	if t.sync.Disabled {
		f.addf("snat", "needs sync, or a client could get the answers to another one after a failover; enable sync, or remove snat")
	}
	for i, d := range s.Destinations {
		if d.Forward != Masq {
			f.addf(fmt.Sprintf("destinations[%d].forward", i), "%s has %s, but snat needs masq", d.Addr, d.Forward)
		}
		if slices.Contains(sources, d.Addr.Addr()) {
			f.addf("snat", "%s is a destination; name a VIP, or write auto", d.Addr.Addr())
		}
	}
	return f.err()
}

// nameOf returns the name of g, which is nil for the default group.
func nameOf(g *Group) string {
	if g == nil {
		return "default"
	}
	return g.Name
}
