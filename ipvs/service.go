package ipvs

import (
	"cmp"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"net/netip"
	"slices"
)

// Service is a virtual service with its destinations. Its identity is Key. All other fields
// can be edited in place.
type Service struct {
	Key          ServiceKey    `json:"service"`
	Name         string        `json:"name,omitempty"`      // display name, not in the kernel
	Comment      string        `json:"comment,omitempty"`   // not in the kernel
	NoVIP        Negated       `json:"vip,omitzero"`        // this service does not make its address a VIP, see VIPs; not in the kernel
	Scheduler    string        `json:"scheduler,omitempty"` // one of Schedulers; empty: DefaultScheduler in a Table, an error in package kernel
	Persistence  Persistence   `json:"persistence,omitzero"`
	Flags        Flags         `json:"flags,omitzero"`
	SNAT         SNAT          `json:"snat,omitzero"`          // not in the kernel's IPVS table
	Checks       CheckNames    `json:"checks,omitzero"`        // of each destination that has no list of its own; not in the kernel
	Health       Health        `json:"health,omitzero"`        // not in the kernel
	DeleteDelay  Seconds       `json:"delete_delay,omitzero"`  // how long a deleted destination keeps its connections; 0 = see DefaultDeleteDelay; may be NoDelay
	Destinations []Destination `json:"destinations,omitempty"` // sorted by address, without duplicates
}

// UnmarshalJSONFrom reads a service. A delete_delay of 0 becomes NoDelay.
func (s *Service) UnmarshalJSONFrom(dec *jsontext.Decoder) error {
	type plain Service
	read := struct {
		*plain
		DeleteDelay *Seconds `json:"delete_delay"`
	}{plain: (*plain)(s)}
	if err := json.UnmarshalDecode(dec, &read); err != nil {
		return err
	}

	if read.DeleteDelay != nil {
		s.DeleteDelay = cmp.Or(*read.DeleteDelay, NoDelay)
	}
	return nil
}

// Persistence sends all connections of a client to the same destination. The zero value
// disables it.
type Persistence struct {
	Timeout Seconds    `json:"timeout"`          // 1 s .. MaxTimeout
	Netmask netip.Addr `json:"netmask,omitzero"` // IPv4: clients of the same network are one client; unset = 255.255.255.255
	Prefix  uint8      `json:"prefix,omitzero"`  // IPv6: as Netmask, as a prefix length 1..127; unset = 128
	Engine  string     `json:"engine,omitempty"` // persistence engine, "sip", or empty
}

// DefaultScheduler is what Normalize, and so a Table, gives a service that names no scheduler, as ipvsadm does.
const DefaultScheduler = "wlc"

// Schedulers returns the sorted scheduler names of Linux up to 6.12 (net/netfilter/ipvs).
// A valid Table has no other names: for an unknown name, the kernel tries to load a
// module while it holds the lock for all IPVS configuration.
func Schedulers() []string {
	return []string{"dh", "fo", "lblc", "lblcr", "lc", "mh", "nq", "ovf", "rr", "sed", "sh", "twos", "wlc", "wrr"}
}

// Normalize returns s in canonical form: destinations sorted by address, the specific flags of
// its scheduler, and one representation of default schedulers and netmasks. Equal services have
// equal canonical forms. The result shares no writable memory with s.
func (s Service) Normalize() Service {
	s.SNAT = s.SNAT.normalize()
	if s.Scheduler == "" {
		s.Scheduler = DefaultScheduler
	}
	s.Flags = s.Flags.canonical(s.Scheduler)
	if s.Checks == NoChecks {
		s.Checks = ""
	}
	if s.Persistence.Netmask == allOnes {
		s.Persistence.Netmask = netip.Addr{}
	}
	if s.Persistence.Prefix == 128 {
		s.Persistence.Prefix = 0
	}
	s.Destinations = slices.Clone(s.Destinations)
	if len(s.Destinations) == 0 {
		s.Destinations = nil
	}
	slices.SortFunc(s.Destinations, func(a, b Destination) int { return compareAddrPort(a.Addr, b.Addr) })
	return s
}

var allOnes = netip.AddrFrom4([4]byte{255, 255, 255, 255})

// Destination returns the destination at addr.
func (s *Service) Destination(addr netip.AddrPort) (Destination, bool) {
	i, ok := s.find(addr)
	if !ok {
		return Destination{}, false
	}
	return s.Destinations[i], true
}

func (s *Service) find(addr netip.AddrPort) (int, bool) {
	return slices.BinarySearchFunc(s.Destinations, addr, func(d Destination, a netip.AddrPort) int { return compareAddrPort(d.Addr, a) })
}

// Bare returns s without the fields that the kernel does not store, such as names and checks.
// Services with equal bare forms are the same to a kernel.
func (s Service) Bare() Service {
	s.Name, s.Comment, s.NoVIP, s.SNAT, s.Checks, s.Health = "", "", false, SNAT{}, "", Health{}
	s.DeleteDelay = 0
	s.Destinations = slices.Clone(s.Destinations)
	for i, d := range s.Destinations {
		s.Destinations[i] = d.bare()
	}
	return s
}

// SameBare reports whether the bare forms of s and o, both canonical, are equal.
func (s *Service) SameBare(o *Service) bool {
	return s.Key == o.Key && s.Scheduler == o.Scheduler && s.Persistence == o.Persistence && s.Flags == o.Flags &&
		slices.EqualFunc(s.Destinations, o.Destinations, func(a, b Destination) bool { return a.bare() == b.bare() })
}

// Equal reports whether s and o are the same in every field.
func (s *Service) Equal(o *Service) bool {
	return s.sameSettings(o) && slices.Equal(s.Destinations, o.Destinations)
}

// sameSettings compares all fields except the destinations.
func (s *Service) sameSettings(o *Service) bool {
	return s.Key == o.Key && s.Name == o.Name && s.Comment == o.Comment && s.NoVIP == o.NoVIP && s.SNAT.Equal(o.SNAT) &&
		s.Scheduler == o.Scheduler && s.Persistence == o.Persistence && s.Flags == o.Flags && s.Checks == o.Checks && s.Health == o.Health &&
		s.DeleteDelay == o.DeleteDelay
}

// settings returns s without its destinations.
func (s Service) settings() Service {
	s.Destinations = nil
	return s
}

// MixedFamilies returns a destination with a different address family than the service.
func (s *Service) MixedFamilies() (Destination, bool) {
	for _, d := range s.Destinations {
		if FamilyOf(d.Addr.Addr()) != s.Key.Family {
			return d, true
		}
	}
	return Destination{}, false
}
