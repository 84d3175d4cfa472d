package agent

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/ingress"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

// Keeper is the part of *vip.Keeper that an agent needs. One that has no further methods gets no VIPs of groups.
type Keeper interface {
	Run(ctx context.Context) error
	Set(all []vip.Address, until time.Duration)
	SetRealServer(r vip.RealServer)
	Prepare(soon time.Duration)
	Uplinks() []vip.Uplink
	Relay(ctx context.Context, to []vip.Uplink) error
	Receive(ctx context.Context, from []vip.Uplink) ([]vip.Uplink, error)
	Status() vip.Status
	Changed() <-chan struct{}
	Resigned() <-chan struct{}
}

// withSlots returns k in the form that package ingress needs.
func withSlots(k Keeper) ingress.Keeper {
	if complete, ok := k.(ingress.Keeper); ok {
		return complete
	}
	return &defaultOnly{Keeper: k}
}

// defaultOnly gives a Keeper the slot Default. It confirms no mark, so no address can change groups.
type defaultOnly struct {
	Keeper
	mu    sync.Mutex
	all   []vip.Address
	until time.Duration
}

var errNoGroups = errors.New("this agent's keeper of VIPs knows no groups")

func (k *defaultOnly) Place(all []vip.Address, _ uint64) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.all = slices.DeleteFunc(slices.Clone(all), func(a vip.Address) bool { return a.Slot != slot.Default })
	k.Set(k.all, k.until)
}

func (k *defaultOnly) Hold(id slot.ID, until time.Duration) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if id == slot.Default {
		k.until = until
		k.Set(k.all, until)
	}
}

func (k *defaultOnly) PrepareSlot(id slot.ID, until time.Duration) {
	if id == slot.Default {
		k.Prepare(until)
	}
}

func (k *defaultOnly) SlotUplinks(slot.ID) []vip.Uplink { return k.Uplinks() }

func (k *defaultOnly) RelayTranslated(ctx context.Context, id slot.ID, to []vip.Uplink, _ []netip.Addr) error {
	if id != slot.Default {
		return errNoGroups
	}
	return k.Relay(ctx, to)
}

func (k *defaultOnly) RelayFlows(context.Context, slot.ID) error { return errors.ErrUnsupported }

func (k *defaultOnly) ReceiveSlot(ctx context.Context, id slot.ID, from []vip.Uplink) ([]vip.Uplink, error) {
	if id != slot.Default {
		return nil, errNoGroups
	}
	return k.Receive(ctx, from)
}
