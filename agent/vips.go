package agent

import (
	"fmt"
	"time"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/fault"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/vip"
)

// mapped holds the table's virtual addresses on this host: those with an interface, and those without one, with the
// reason. It is immutable.
type mapped struct {
	addresses []vip.Address
	refused   []fault.Fault
	unfit     bool // because of refused
}

// newKeeper returns the keeper of the VIPs. It returns nil if the configuration has no
// interface for VIPs, or if the agent does not use this host's kernel.
func (d *director) newKeeper(opts Options) (Keeper, error) {
	if opts.VIPs != nil {
		return opts.VIPs, nil
	}
	if d.cfg.VIP.Interface == "" || d.inMemory || opts.Kernel != nil {
		return nil, nil
	}
	keeper, err := vip.New(vip.Config{
		Fence:   d.cfg.VIP.Fence == configs.NFT,
		Allow:   d.cfg.VIP.Allow,
		DataDir: d.cfg.DataDir,
		Logger:  d.replica.log.With("part", "vip"),
	})
	if err != nil {
		return nil, fmt.Errorf("own VIPs: %w", err)
	}
	return keeper, nil
}

// mapVIPs finds the interface of each virtual address. last is the previous result, nil for none.
func (d *director) mapVIPs(t ipvs.Table, last *mapped) *mapped {
	m := &mapped{unfit: true}
	defer func() {
		var before mapped
		if last != nil {
			before = *last
		}
		fault.Date(m.refused, before.refused, time.Now())
	}()
	vips := t.VIPs()
	if d.keeper == nil {
		// With vips: auto, another program may own the addresses of the services.
		m.unfit = t.ListsVIPs()
		if len(vips) > 0 && d.cfg.VIP.Interface == "" && !d.inMemory {
			m.refused = []fault.Fault{{Code: fault.NoVIPInterface, Object: "vips", Message: fmt.Sprintf(
				"this node's configuration has no vip.interface: it takes none of the table's %d virtual addresses", len(vips))}}
		}
		return m
	}
	for _, v := range vips {
		name := d.cfg.VIP.Interface
		if v.Network != "" {
			name = d.cfg.VIP.Networks[v.Network]
		}
		if name == "" {
			m.refused = append(m.refused, fault.Fault{
				Code:    fault.VIP,
				Object:  "vip " + v.Prefix.String(),
				Message: fmt.Sprintf("this node's configuration names no interface for network %s (vip.networks)", v.Network),
			})
			continue
		}
		m.addresses = append(m.addresses, vip.Address{Prefix: v.Prefix, Interface: name})
	}
	return m
}
