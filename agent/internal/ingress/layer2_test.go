package ingress

import (
	"context"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/vip"
)

// A fakeKeeper records what it is told, and does nothing.
type fakeKeeper struct {
	all               []vip.Address
	until             time.Duration
	status            vip.Status
	changed, resigned notify.Change
}

func (k *fakeKeeper) Run(context.Context) error                  { return nil }
func (k *fakeKeeper) Set(all []vip.Address, until time.Duration) { k.all, k.until = all, until }
func (k *fakeKeeper) SetRealServer(vip.RealServer)               {}
func (k *fakeKeeper) Prepare(time.Duration)                      {}
func (k *fakeKeeper) Uplinks() []vip.Uplink                      { return nil }
func (k *fakeKeeper) Relay(context.Context, []vip.Uplink) error  { return nil }
func (k *fakeKeeper) Receive(context.Context, []vip.Uplink) ([]vip.Uplink, error) {
	return nil, nil
}
func (k *fakeKeeper) Status() vip.Status        { return k.status }
func (k *fakeKeeper) Changed() <-chan struct{}  { return k.changed.Next() }
func (k *fakeKeeper) Resigned() <-chan struct{} { return k.resigned.Next() }
