package configs

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func (c *Config) initialVIP(i int) reader {
	return likeVIP(prefixItem(&c.VIP.Initial, i, c.checkInitialVIP, "addresses: put them into a table file"))
}

// checkInitialVIP returns why p cannot be the next entry of vip.initial.
func (c *Config) checkInitialVIP(p netip.Prefix) error {
	if slices.ContainsFunc(c.VIP.Initial, func(o netip.Prefix) bool { return o.Addr() == p.Addr() }) {
		return fmt.Errorf("%s is in the list twice", p.Addr())
	}
	err := ipvs.VIPs{Listed: true, List: []ipvs.VIP{{Prefix: p}}}.Validate()
	if field, ok := errors.AsType[*ipvs.FieldError](err); ok {
		return errors.New(field.Reason) // its path is that of a table
	}
	return err
}

// checkInitial reports the settings that contradict vip.initial.
func (c *Config) checkInitial(f *file) {
	switch {
	case len(c.VIP.Initial) == 0:
	case c.Role == Witness:
		f.failf("vip.initial", "is for directors: a witness takes no virtual addresses")
	case c.VIP.Interface == "":
		f.failf("vip.initial", "needs vip.interface; without it this node takes no virtual addresses")
	}
	for _, p := range c.VIP.Initial {
		if a := p.Addr(); a == c.Cluster.Address || slices.Contains(c.Cluster.Join, a.String()) {
			f.failf("vip.initial", "%s is the own address of a node: choose a free address", a)
		}
	}
}
