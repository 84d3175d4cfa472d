package ingress

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// None is the Path of a node that takes no VIPs.
type None struct {
	// Unconfigured means that the node would take them, but its configuration has no vip.interface.
	Unconfigured bool
	// Trial means that the node is not meant to carry traffic, so that no VIP is a mistake.
	Trial bool
}

// Place places no address.
func (n None) Place(t ipvs.Table, last *Placement) *Placement {
	// With vips: auto, another program may own the addresses of the services.
	p := Placement{Unfit: t.ListsVIPs() || len(t.Owned()) > 0}
	if vips := t.OwnedVIPs(); len(vips) > 0 && n.Unconfigured {
		p.Refused = []fault.Fault{{Code: fault.NoVIPInterface, Object: "vips", Message: fmt.Sprintf(
			"this node's configuration has no vip.interface: it takes none of the table's %d virtual addresses", len(vips))}}
	}
	return p.dated(last)
}

// Receive refuses.
func (None) Receive(context.Context, slot.ID, []vip.Uplink) ([]vip.Uplink, error) {
	return nil, errors.New("this director takes no VIPs")
}

// The other methods of Path have nothing to do.

func (None) Run(context.Context) error                                 { return nil }
func (None) TakesVIPs() bool                                           { return false }
func (None) Set(*Placement)                                            {}
func (None) Serve(slot.ID, time.Duration)                              {}
func (None) ServeLocally([]netip.Addr, []cluster.Member)               {}
func (None) Prepare(slot.ID, time.Duration)                            {}
func (None) Prepared(slot.ID) bool                                     { return true }
func (None) Relay(context.Context, slot.ID, string, []netip.Addr) bool { return false }

// RelayFlows implements Path.
func (None) RelayFlows(context.Context, slot.ID) bool               { return false }
func (None) Status() vip.Status                                     { return vip.Status{} }
func (None) Changed() <-chan struct{}                               { return nil }
func (None) Resigned() <-chan struct{}                              { return nil }
func (None) Rival(context.Context, vip.Address) (*vip.Rival, error) { return nil, nil }
