// Package inherited finds the real servers that a kernel uses in a service which the table is about to take over from
// another program. The judge keeps them in use until the checks have worked.
//
// The kernels are read before the change is committed, because afterwards they have the table's weights. All directors
// are asked, because the one that judges need not be the one that carries the clients.
package inherited

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/kernel"
)

// askTimeout limits each of the two requests, by which they delay a write.
const askTimeout = time.Second

// A Service is one that a kernel has.
type Service struct {
	Key     ipvs.ServiceKey  `json:"service"`
	Servers []netip.AddrPort `json:"servers"`           // those with a weight
	Resting []netip.AddrPort `json:"resting,omitempty"` // those of weight 0
	Carries bool             `json:"carries,omitempty"` // the kernel has connections, and has forwarded packets itself
}

// Announce tells the directors which servers their kernels use in the services that after adds. It warns if the active
// director has not heard of them.
func Announce(ctx context.Context, node peers.Node, before, after ipvs.Table) []api.Warning {
	keys := added(before, after)
	if len(keys) == 0 {
		return nil
	}

	state := node.State()
	directors := peers.Directors(state)
	asking, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	found := merge(after, keys, peers.AskAll[[]Service](asking, node, directors, peers.InUse, keys))
	if len(found) == 0 {
		return nil
	}

	telling, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	for _, reply := range peers.AskAll[struct{}](telling, node, directors, peers.Inherit, found) {
		if reply.ID == state.Active && reply.Err != nil {
			return unheard(reply.Node, found, after)
		}
	}
	return nil
}

// added returns the new services with checks. Port lists are left out, because no other program has their keys.
func added(before, after ipvs.Table) (keys []ipvs.ServiceKey) {
	if !after.Checked() {
		return nil
	}

	for have, s := range ipvs.Unshared(before, after) {
		if have == nil && s != nil && s.Checked() && !s.Key.IsList() {
			keys = append(keys, s.Key)
		}
	}
	return keys
}

// merge returns the services that a kernel has. Where one carries clients, the others do not count: an idle kernel
// may still have a weight for a database that is no longer the primary.
func merge(t ipvs.Table, keys []ipvs.ServiceKey, replies []peers.Reply[[]Service]) (list []Service) {
	all := map[ipvs.ServiceKey]Service{}
	for _, reply := range replies {
		for _, s := range reply.Result {
			switch known := all[s.Key]; {
			case known.Carries == s.Carries:
				s.Servers = append(s.Servers, known.Servers...)
				s.Resting = append(s.Resting, known.Resting...)
				all[s.Key] = s
			case s.Carries:
				all[s.Key] = s
			}
		}
	}

	for _, k := range keys {
		s, found := all[k]
		if !found {
			continue
		}

		// A server that the file gives weight 0 is in use too, by its sessions and persistent clients.
		wanted := t.Service(k)
		for _, server := range s.Resting {
			if d, listed := wanted.Destination(server); listed && d.Weight == 0 {
				s.Servers = append(s.Servers, server)
			}
		}

		// The other program may refuse all clients on purpose, as while a database has no primary.
		if len(s.Servers) > 0 || wanted.Health.FailOpen == ipvs.FailOpenNever {
			slices.SortFunc(s.Servers, netip.AddrPort.Compare)
			list = append(list, Service{Key: k, Servers: slices.Compact(s.Servers)})
		}
	}
	return list
}

// unheard warns of the strict services, which certainly lose their servers.
func unheard(active string, found []Service, t ipvs.Table) []api.Warning {
	var names []string
	for _, s := range found {
		if len(s.Servers) > 0 && t.Service(s.Key).Health.Strict() {
			names = append(names, s.Key.String())
		}
	}
	if len(names) == 0 {
		return nil
	}

	return []api.Warning{{Code: impact.BreaksConnections, Message: fmt.Sprintf(
		"%s did not answer, so it keeps the servers of %s out of use until they pass their checks, which may break their connections",
		active, shorten.SomeOf(names))}}
}

// Kernel is the part of *kernel.Client that a Reader uses.
type Kernel interface {
	Destinations(ctx context.Context, key ipvs.ServiceKey) ([]ipvs.DestinationEntry, error)
}

// A Reader answers peers.InUse. Its Kernel may be nil.
type Reader struct{ Kernel Kernel }

// InUse returns those of the services that this director's kernel has.
func (r Reader) InUse(ctx context.Context, keys []ipvs.ServiceKey) (list []Service, err error) {
	if r.Kernel == nil {
		return nil, nil
	}
	if len(keys) > ipvs.MaxServices {
		return nil, fmt.Errorf("request %s: %d services, the limit is %d", peers.InUse, len(keys), ipvs.MaxServices)
	}

	for _, k := range keys {
		destinations, err := r.Kernel.Destinations(ctx, k)
		switch {
		case errors.Is(err, kernel.ErrNoModule): // each further request would run modprobe
			return nil, nil
		case ctx.Err() != nil:
			return nil, ctx.Err()
		case err == nil: // most new services are in no kernel
			list = append(list, serviceOf(k, destinations))
		}
	}
	return list, nil
}

func serviceOf(k ipvs.ServiceKey, destinations []ipvs.DestinationEntry) Service {
	s := Service{Key: k}
	for _, d := range destinations {
		if d.Weight > 0 {
			s.Servers = append(s.Servers, d.Addr)
		} else {
			s.Resting = append(s.Resting, d.Addr)
		}

		connected := d.ActiveConnections > 0 || d.InactiveConnections > 0
		s.Carries = s.Carries || connected && d.Stats.InPackets > 0
	}
	return s
}
