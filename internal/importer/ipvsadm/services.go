package ipvsadm

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// services is a table under construction. Unlike in an ipvs.Table, a change takes the same time however
// many real servers its service has.
type services struct {
	byKey   map[ipvs.ServiceKey]*service
	servers int
}

type service struct {
	ipvs.Service // without destinations
	servers      map[netip.AddrPort]*ipvs.Destination
}

// apply makes the change of c, unless ipvsadm or a table would refuse it.
func (t *services) apply(c *Command) error {
	key, addr := c.Service.Key, c.Destination.Addr
	s := t.byKey[key]
	var part *ipvs.Service // s with only the real server of c
	if s != nil {
		part = new(s.Service)
		if d := s.servers[addr]; d != nil {
			part.Destinations = []ipvs.Destination{*d}
		}
	}
	change, err := c.Change(part)
	if err != nil {
		return err
	}
	switch change.Op {
	case ipvs.AddService, ipvs.SetService:
		if err := change.Service.Validate(); err != nil {
			return fmt.Errorf("%s: %w", key, err)
		}
		if s == nil {
			s = &service{servers: map[netip.AddrPort]*ipvs.Destination{}}
			t.byKey[key] = s
		}
		s.Service = *change.Service
	case ipvs.DeleteService:
		t.servers -= len(s.servers)
		delete(t.byKey, key)
	case ipvs.DeleteDestination:
		t.servers--
		delete(s.servers, addr)
	default:
		part.Destinations = []ipvs.Destination{*change.Destination}
		if part.Validate() != nil {
			change.Op = ipvs.AddDestination
			_, err := ipvs.TableOf(s.Service).Apply(change) // its error names the real server
			return err
		}
		if change.Op == ipvs.AddDestination {
			t.servers++
		}
		s.servers[addr] = change.Destination
	}
	return nil
}

// checkLimits returns an error if the table, or its service with the given key, is too large.
func (t *services) checkLimits(key ipvs.ServiceKey) error {
	switch s := t.byKey[key]; {
	case len(t.byKey) > ipvs.MaxServices:
		return fmt.Errorf("more than the limit of %d services", ipvs.MaxServices)
	case t.servers > ipvs.MaxDestinations:
		return fmt.Errorf("more than the limit of %d real servers", ipvs.MaxDestinations)
	case s != nil && len(s.servers) > ipvs.MaxServiceDestinations:
		return fmt.Errorf("%s has more than the limit of %d real servers in a service", key, ipvs.MaxServiceDestinations)
	}
	return nil
}

// table returns the finished table. t must not be used afterwards.
func (t *services) table() ipvs.Table {
	var b ipvs.Builder
	for s := range maps.Values(t.byKey) {
		s.Destinations = slices.Grow(s.Destinations, len(s.servers))
		for _, d := range s.servers {
			s.Destinations = append(s.Destinations, *d)
		}
		b.Set(new(s.Normalize()))
		s.Destinations, s.servers = nil, nil
	}
	return b.Table()
}
