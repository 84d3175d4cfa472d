package impact

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

const (
	// ClientMemory is how long after its last client a service counts as in use.
	ClientMemory = time.Minute
	// MaxTakers limits Cutoff.Takers. The clients of any further one count as lost.
	MaxTakers = 64
)

// A Cutoff is a service that a change takes away from its clients, wholly or on some ports.
type Cutoff struct {
	Service ipvs.ServiceKey `json:"service"`
	// Takers are the services of the new table that get some of those clients.
	Takers []ipvs.ServiceKey `json:"takers,omitempty"`

	// stays means that the service is a port list which goes on with other ports.
	stays bool
}

// Cutoffs returns the services that after deletes, or leaves without a port, without their servers or without their VIP.
// It leaves out a service if others take all its ports. It visits all services only if one is cut off, or a VIP goes.
func Cutoffs(before, after ipvs.Table) (list []Cutoff) {
	released := releasedAddresses(before, after)
	serves := func(s *ipvs.Service) bool { return s != nil && len(s.Destinations) > 0 && !released[s.Key.Addr] }

	var closed []ipvs.ServiceKey
	examine := func(s *ipvs.Service) {
		if len(s.Destinations) > 0 && !serves(after.Service(s.Key)) {
			closed = append(closed, s.Key)
		}
	}
	for s := range ipvs.Unshared(before, after) {
		if s != nil && !released[s.Key.Addr] {
			examine(s)
		}
	}
	if len(released) > 0 {
		for s := range before.Services() {
			if released[s.Key.Addr] {
				examine(s)
			}
		}
	}
	if len(closed) == 0 {
		return nil
	}

	// A firewall mark may stand for any address, so each new service may take its clients.
	var added []ipvs.ServiceKey
	atAddress := map[netip.Addr][]ipvs.ServiceKey{}
	for s := range after.Services() {
		if s.Key.FWMark != 0 || !serves(s) {
			continue
		}

		// A single port that had its own service has none of a closed one's clients.
		isNew := before.Service(s.Key) == nil
		if isNew || s.Key.Port == 0 || s.Key.IsList() {
			atAddress[s.Key.Addr] = append(atAddress[s.Key.Addr], s.Key)
		}
		if isNew && len(added) < MaxTakers {
			added = append(added, s.Key)
		}
	}

	heirs := after.EditedLists(before)
	for _, k := range closed {
		if k.FWMark != 0 {
			list = append(list, Cutoff{Service: k, Takers: added})
			continue
		}

		if takers, all := takersOf(k, atAddress[k.Addr]); !all {
			heir, isEdited := heirs[k]
			list = append(list, Cutoff{Service: k, Takers: takers, stays: isEdited && serves(after.Service(heir))})
		}
	}
	return list
}

// releasedAddresses returns the VIPs that after lacks.
func releasedAddresses(before, after ipvs.Table) map[netip.Addr]bool {
	change := VIPs(before, after)
	if change == nil {
		return nil
	}

	released := map[netip.Addr]bool{}
	for _, a := range change.Removed {
		released[a] = true
	}
	return released
}

// takersOf returns those of the services at the address of k that share a port with it, and whether they have all its ports.
func takersOf(k ipvs.ServiceKey, others []ipvs.ServiceKey) (takers []ipvs.ServiceKey, all bool) {
	all = true
	for _, p := range k.Protocols() {
		open := k.PortRanges()
		for _, other := range others {
			// The comparison of single ports keeps this quick for thousands of services at one address.
			isOtherPort := k.Port != 0 && other.Port != 0 && other.Port != k.Port
			if isOtherPort || !other.Has(p) {
				continue
			}

			left := portsOutside(open, other.PortRanges())
			if !slices.Equal(left, open) && len(takers) < MaxTakers && !slices.Contains(takers, other) {
				takers = append(takers, other)
			}
			open = left
		}
		all = all && len(open) == 0
	}
	return takers, all
}

// portsOutside returns the parts of ranges that are outside taken. Both ascend.
func portsOutside(ranges, taken []ipvs.PortRange) (left []ipvs.PortRange) {
	for _, r := range ranges {
		next := int(r.First)
		for _, t := range taken {
			if t.First > r.Last || int(t.Last) < next {
				continue
			}
			if int(t.First) > next {
				left = append(left, ipvs.PortRange{First: uint16(next), Last: t.First - 1})
			}
			next = int(t.Last) + 1
		}
		if next <= int(r.Last) {
			left = append(left, ipvs.PortRange{First: uint16(next), Last: r.Last})
		}
	}
	return left
}

// Seen says whether a Cutoff would lose clients of the last ClientMemory.
type Seen struct {
	Clients bool
	// Unknown says why there may be such clients although none was seen, or is empty.
	Unknown string
}

// LostClients names the cutoffs that lose clients, or may. found has an element for each cutoff.
func LostClients(cutoffs []Cutoff, found []Seen) []api.Warning {
	var w warnings
	for i, c := range cutoffs {
		lost := "the service"
		if c.stays {
			lost = "a port"
		}

		switch seen := found[i]; {
		case seen.Clients:
			w.add(c.Service, api.Warning{Code: HasClients, Message: fmt.Sprintf(
				"the new table would take %s away from its clients of the last minute; check the address, the ports and the servers in the file", lost)})
		case seen.Unknown != "":
			w.add(c.Service, api.Warning{Code: HasClients, Message: fmt.Sprintf(
				"the new table would take %s away, and whether it had clients in the last minute is unknown (%s)", lost, seen.Unknown)})
		}
	}
	return w.list("service")
}
