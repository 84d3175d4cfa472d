package ipvs

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"
)

// SNAT makes a director replace the address of each client with a VIP, so that real servers need no route back to the
// clients. The zero value disables it. The document form is "auto" or a list of one address. SNAT is comparable.
type SNAT struct {
	Auto    bool       // use the address of the service
	Address netip.Addr // or this one
}

// IsZero reports whether n is disabled.
func (n SNAT) IsZero() bool { return n == SNAT{} }

// String returns "auto", the address, or "none".
func (n SNAT) String() string {
	switch {
	case n.Auto:
		return "auto"
	case n.IsZero():
		return "none"
	}
	return n.Address.String()
}

// MarshalJSON writes "auto" or the list. The zero value is null.
func (n SNAT) MarshalJSON() ([]byte, error) {
	switch {
	case n.Auto:
		return []byte(`"auto"`), nil
	case n.IsZero():
		return []byte("null"), nil
	}
	return json.Marshal([]netip.Addr{n.Address})
}

// UnmarshalJSON reads "auto", a list of one address, or null.
func (n *SNAT) UnmarshalJSON(b []byte) error {
	var word *string
	var list []netip.Addr
	switch err := json.Unmarshal(b, &word); {
	case err == nil && word == nil:
		*n = SNAT{}
	case err == nil && *word == "auto":
		*n = SNAT{Auto: true}
	case json.Unmarshal(b, &list) == nil && len(list) == 1 && list[0].IsValid():
		*n = SNAT{Address: list[0]}
	default:
		return errors.New("snat: must be auto or a list of one address")
	}
	return nil
}

// SourceAddress returns the address that the destinations of s see in place of a client's, or false without SNAT.
func (s *Service) SourceAddress() (netip.Addr, bool) {
	if s.SNAT.Auto {
		return s.Key.Addr, true
	}
	return s.SNAT.Address, s.SNAT.Address.IsValid()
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

// checkSNAT reports why the other settings of s exclude its SNAT.
func (s *Service) checkSNAT() error {
	source, ok := s.SourceAddress()
	switch {
	case !ok:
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
	case FamilyOf(source) != s.Key.Family:
		return fmt.Errorf("%s is not %s like the service", source, s.Key.Family)
	}
	if err := checkVIP(hostPrefix(source)); err != nil {
		return fmt.Errorf("needs a VIP, but %w", err)
	}
	return nil
}

// checkSource reports what the destinations of s and the settings of t have against its SNAT. The answers of real
// servers must reach the director that has the connection, so the address must move with that of the service.
func (t Table) checkSource(s *Service) error {
	source, ok := s.SourceAddress()
	if !ok || s.checkSNAT() != nil {
		return nil
	}
	var f fields
	own, other := t.GroupOf(s.Key.Addr), t.GroupOf(source)
	switch {
	case own != nil && own.Everywhere:
		f.addf("snat", "cannot work in the anycast group %s, because answers may reach another director; use tunnel or droute", own.Name)
		return f.err()
	case own != other:
		f.addf("snat", "%s is in the group %s, but the service is in %s, so answers may reach another director; put both addresses into one group", source, nameOf(other), nameOf(own))
	case own != nil:
	case t.vips.Listed && !slices.ContainsFunc(t.vips.List, func(v VIP) bool { return v.Prefix.Addr() == source }):
		f.addf("snat", "%s is not a VIP, so no director would get the answers; add it to vips, or remove snat", source)
	case !t.vips.Listed && bool(s.NoVIP) && source == s.Key.Addr:
		f.addf("snat", "needs %s as a VIP; remove vip: false, or name another address", source)
	}
	if t.sync.Disabled {
		f.addf("snat", "needs sync, or a client could get the answers to another one after a failover; enable sync, or remove snat")
	}
	for i, d := range s.Destinations {
		if d.Forward != Masq {
			f.addf(fmt.Sprintf("destinations[%d].forward", i), "%s has %s, but snat needs masq", d.Addr, d.Forward)
		}
		if d.Addr.Addr() == source {
			f.addf("snat", "%s is a destination; name a VIP, or write auto", source)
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
