package firewall

import (
	"errors"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/firewall/ruleset"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// An Admission says whom this host turns away from a TCP port.
type Admission struct {
	// Closed means that the firewall certainly drops or rejects every host's new connection. Named is then empty.
	Closed bool
	// Named has the addresses that a rule or a route turns away, or may, because of what address they are.
	Named []netip.Addr
}

// Admission judges new connections to a port of a service or a program. Named keeps the order of failing. It may wait
// for a reading of the rules. Rules that cannot be read, such as those of iptables-legacy, may name any address.
func (w *Watcher) Admission(port netip.AddrPort, failing []netip.Addr) Admission {
	h, err := w.read()
	if lacksNftables(err) {
		h = &filter{rules: &ruleset.Ruleset{}}
	} else if err != nil {
		return Admission{Named: failing}
	}

	d := w.door(h)
	key := ipvs.ServiceAt(ipvs.TCP, port)
	p := d.first(key, d.serviceOf(key))
	if d.shut(p).Fate == ruleset.Dropped {
		return Admission{Closed: true}
	}
	if slices.ContainsFunc(h.legacyOf(p.IPv6), func(table string) bool { return table != "nat" }) {
		return Admission{Named: failing}
	}

	// A client comes through the interface of the VIP, or through the one that leads back to it.
	arrivals := map[ruleset.Link][]netip.Addr{}
	if own := d.own(port.Addr()); own.Name != "" {
		arrivals[own] = slices.Clone(failing)
	}
	for _, a := range failing {
		if back, _ := h.route(a); !slices.Contains(arrivals[back], a) {
			arrivals[back] = append(arrivals[back], a)
		}
	}

	named := host.Blackholed(failing)
	p.FromPort = clientPort
	w.mu.Lock()
	defer w.mu.Unlock()
	for link, addresses := range arrivals {
		p.In = link
		named = append(named, w.reader.Singled(h.rules, p, addresses)...)
	}
	return Admission{Named: slices.DeleteFunc(slices.Clone(failing), func(a netip.Addr) bool { return !slices.Contains(named, a) })}
}

func lacksNftables(err error) bool {
	return errors.Is(err, unix.EPROTONOSUPPORT) || errors.Is(err, unix.EINVAL)
}
