package health

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// errSourceElsewhere is the normal state of a standby, not a fault.
var errSourceElsewhere = noResult{errors.New("the source is a virtual address, which only the active director has")}

// sourceOf returns the address from which c probes server, or the zero value if the kernel chooses. Its
// errors match ErrNoResult. It does not leave the test to bind, which takes any address with ip_nonlocal_bind.
func (p *Prober) sourceOf(c *ipvs.Check, server netip.Addr) (netip.Addr, error) {
	if c.Source == "" {
		return netip.Addr{}, nil
	}
	list := p.named.Load().Sources[c.Source]
	i := slices.IndexFunc(list, func(a netip.Addr) bool { return a.Is4() == server.Is4() })
	if i < 0 {
		return netip.Addr{}, noResult{fmt.Errorf("checks.sources of this director has no %s address for %q", ipvs.FamilyOf(server), c.Source)}
	}
	switch from := list[i]; {
	case hasAddress(from, ""), c.Network != "" && hasAddress(from, p.config.Networks[c.Network]): // the interface may be in a VRF
		return from, nil
	case p.config.IsVirtual != nil && p.config.IsVirtual(from):
		return netip.Addr{}, errSourceElsewhere
	default:
		return netip.Addr{}, noResult{fmt.Errorf("this host lacks the address %s: add it, or correct checks.sources", from)}
	}
}

// hasAddress reports whether a is an address of this host, in the routing table of device if that is not empty.
func hasAddress(a netip.Addr, device string) bool {
	way, _ := host.RouteOf(host.Packet{To: a, Device: device})
	return way.Local
}

// outcome returns err, the outcome of a probe, unless the probe has failed and its source address is gone.
func (p *Prober) outcome(c *ipvs.Check, t Target, err error) error {
	if err == nil || errors.Is(err, ErrNoResult) {
		return err
	}
	if _, gone := p.sourceOf(c, t.Address.Addr()); gone != nil {
		return gone
	}
	return err
}
