package conns

import (
	"cmp"
	"hash/maphash"
	"net/netip"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A choice is a client of a persistent service, and its server. A template has the same choice as the connections that
// were scheduled with it. The fields are hashes, like a key.
type choice struct{ client, server uint64 }

// choiceOf returns the choice of an entry, and its service (ip_vs_sched_persist). The service is nil if it is not
// persistent, or if a persistence engine keeps the addresses from showing which entries belong together, and for an
// abandoned template. o may be nil.
func (o *owners) choiceOf(c *Connection) (choice, *ipvs.Service) {
	s := o.serviceOf(c)
	if s == nil || s.Persistence.Timeout == 0 || s.Persistence.Engine != "" || c.abandoned(o.table) {
		return choice{}, nil
	}
	client, server := c.Client.Addr(), c.Server
	if c.Flags&Template == 0 {
		client = s.Persistence.Client(client)
		if severalPorts := s.Key.IsList() || s.Key.Port == 0 || s.Key.Port == ftpPort; severalPorts {
			server = netip.AddrPortFrom(server.Addr(), 0)
		}
	} else if ofFormerService := c.Virtual.Port() != 0 && c.Virtual.Port() != s.Key.Port; ofFormerService {
		return choice{}, nil
	}
	type visitor struct {
		service ipvs.ServiceKey
		client  netip.Addr
	}
	return choice{maphash.Comparable(seed, visitor{s.Key, client}), maphash.Comparable(seed, server)}, s
}

// serviceOf returns the service of an entry, or nil.
func (o *owners) serviceOf(c *Connection) *ipvs.Service {
	if o == nil {
		return nil
	}
	if c.Protocol == 0 {
		return o.marking(c, templateMark(c))
	}
	if c.Mark != 0 {
		if s := o.marking(c, c.Mark); s != nil {
			return s
		}
	}
	if s := cmp.Or(o.list(c), o.addressed(c)); s != nil {
		return s
	}
	// Without BPF, a connection has no mark if its server is in several services.
	for _, one := range o.candidates(nil, c) {
		if one.service.Persistence.Timeout != 0 {
			return one.service
		}
	}
	return nil
}
