package conns

import (
	"net/netip"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// abandonedPort is the server's port in a template that a kernel has given up (ip_vs_check_template).
const abandonedPort = 65535

// portAloneAbandons means that this kernel uses no template with abandonedPort, even if a real server has that port.
var portAloneAbandons = host.Linux().AtLeast(7, 1)

// Abandoned reports whether a template with these addresses is one that a kernel has given up, and only keeps until it
// expires. t is the operator's table.
//
// Before Linux 7.1, such a template also gets the virtual port 65535. Since then it keeps the key of its successor, so
// it must enter no index, and a record for it would change the successor's timeout.
func Abandoned(t ipvs.Table, protocol ipvs.Protocol, virtual, server netip.AddrPort) bool {
	if server.Port() != abandonedPort {
		return false
	}

	// The templates of a service with several ports have none, whatever its servers have (ip_vs_sched_persist).
	if portAloneAbandons || virtual.Port() == 0 {
		return true
	}
	s := t.Service(ipvs.ServiceAt(protocol, virtual))
	if s == nil {
		return true
	}
	_, isServer := s.Destination(server)
	return !isServer
}

// AbandonedRecord is like Abandoned for a record of a sync message, which need not be a template.
func AbandonedRecord(t ipvs.Table, b []byte) bool {
	r := record(b)
	if len(r) < fixed4 || len(r) < r.fixed() || !r.template() {
		return false
	}
	c := r.connection()
	return c.abandoned(t)
}

func (c *Connection) abandoned(t ipvs.Table) bool {
	return c.Flags&Template != 0 && Abandoned(t, ipvs.Protocol(c.Protocol), c.Virtual, c.Server)
}

// abandoned reports whether r is an abandoned template, of this kernel or of another.
func (s services) abandoned(r record) bool {
	if s.written == nil {
		return AbandonedRecord(ipvs.Table{}, r)
	}
	return AbandonedRecord(s.written.table, r)
}

// withoutAbandoned returns a function that calls each for all entries but the abandoned templates.
func withoutAbandoned(t ipvs.Table, each func(*Connection) error) func(*Connection) error {
	return func(c *Connection) error {
		if c.abandoned(t) {
			return nil
		}
		return each(c)
	}
}
