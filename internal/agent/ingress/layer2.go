package ingress

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Keeper is the part of *vip.Keeper that Layer2 uses.
type Keeper interface {
	Run(ctx context.Context) error
	Place(all []vip.Address, mark uint64)
	Hold(id slot.ID, until time.Duration)
	SetRealServer(r vip.RealServer)
	PrepareSlot(id slot.ID, until time.Duration)
	SlotUplinks(id slot.ID) []vip.Uplink
	RelayTranslated(ctx context.Context, id slot.ID, to []vip.Uplink, sources []netip.Addr) error
	RelayFlows(ctx context.Context, id slot.ID) error
	ReceiveSlot(ctx context.Context, id slot.ID, from []vip.Uplink) ([]vip.Uplink, error)
	Status() vip.Status
	Changed() <-chan struct{}
	Resigned() <-chan struct{}
}

// Layer2 is the Path of a host on the same link as its VIPs: it adds them to its interfaces, behind the fence, and
// announces them to its neighbours.
type Layer2 struct {
	cfg    configs.VIP
	keeper Keeper
	node   peers.Node
	log    *slog.Logger
}

// NewLayer2 returns the Path through the interfaces that cfg names.
func NewLayer2(cfg configs.VIP, keeper Keeper, node peers.Node, log *slog.Logger) *Layer2 {
	return &Layer2{cfg: cfg, keeper: keeper, node: node, log: log}
}

// Run implements Path.
func (l *Layer2) Run(ctx context.Context) error { return l.keeper.Run(ctx) }

// TakesVIPs implements Path.
func (l *Layer2) TakesVIPs() bool { return true }

// Place finds the interface of each virtual address.
func (l *Layer2) Place(t ipvs.Table, last *Placement) *Placement {
	p := Placement{Unfit: true}
	for _, v := range t.OwnedVIPs() {
		name := l.cfg.Interface
		if v.Network != "" {
			name = l.cfg.Networks[v.Network]
		}
		if name == "" {
			p.Refused = append(p.Refused, fault.Fault{
				Code:    fault.VIP,
				Subject: fault.Subject{Address: v.Prefix.Addr()},
				Object:  "vip " + v.Prefix.String(),
				Message: fmt.Sprintf("this node's configuration names no interface for network %s (vip.networks)", v.Network),
			})
			continue
		}
		p.Addresses = append(p.Addresses, vip.Address{Prefix: v.Prefix, Interface: name, Label: v.Label, Routes: v.Routes, Rules: v.Rules})
	}
	return p.dated(last)
}

// Set implements Path.
func (l *Layer2) Set(p *Placement) { l.keeper.Place(p.Addresses, p.Mark) }

// Serve implements Path.
func (l *Layer2) Serve(id slot.ID, until time.Duration) { l.keeper.Hold(id, until) }

// ServeLocally implements Path.
func (l *Layer2) ServeLocally(vips []netip.Addr, members []cluster.Member) {
	r := vip.RealServer{VIPs: vips}
	if len(vips) > 0 {
		r.Directors = otherMACs(members)
	}
	l.keeper.SetRealServer(r)
}

// Prepare implements Path.
func (l *Layer2) Prepare(id slot.ID, until time.Duration) { l.keeper.PrepareSlot(id, until) }

// Prepared implements Path.
func (l *Layer2) Prepared(id slot.ID) bool {
	s := l.keeper.Status().Slot(id)
	return !l.fenced() || s.Prepared || s.MayServe()
}

// fenced reports whether the keeper adds VIPs behind the fence before this node has the lease.
func (l *Layer2) fenced() bool { return l.cfg.Fence.On() }

// Status implements Path.
func (l *Layer2) Status() vip.Status { return l.keeper.Status() }

// Changed implements Path.
func (l *Layer2) Changed() <-chan struct{} { return l.keeper.Changed() }

// Resigned implements Path.
func (l *Layer2) Resigned() <-chan struct{} { return l.keeper.Resigned() }

// Rival implements Path.
func (l *Layer2) Rival(ctx context.Context, a vip.Address) (*vip.Rival, error) {
	if network := NetworkOf(l); network != nil {
		return network.keeper.FindRival(ctx, a.Interface, a.Prefix.Addr())
	}
	return vip.FindRival(ctx, a.Interface, a.Prefix.Addr())
}
