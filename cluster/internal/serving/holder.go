package serving

import (
	"context"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

// A Holder uses one lease. See cluster.Holder.
type Holder interface {
	Prepare()
	AwaitReady(ctx context.Context)
	Hold(until time.Duration)
	Leave(ctx context.Context, next string)
	Release(ctx context.Context, next string) error
	Record(t Tenure)
}

// A Group has the fields of cluster.Group.
type Group struct {
	Slot     slot.ID
	Name     string
	Usable   bool
	Fitness  Fitness
	Rank     int
	Failback time.Duration
	Pinned   bool
	Holder   Holder
}

// Equal reports whether g and o say the same. It compares Fitness.Failed and Passing by their addresses, and ignores Holder.
func (g *Group) Equal(o *Group) bool {
	a, b := &g.Fitness, &o.Fitness
	return g.Slot == o.Slot && g.Name == o.Name && g.Usable == o.Usable && g.Rank == o.Rank && g.Failback == o.Failback &&
		g.Pinned == o.Pinned &&
		a.Class == b.Class && a.Preference == b.Preference && slices.Equal(a.Reasons, b.Reasons) && a.Weights == b.Weights &&
		a.Barred == b.Barred && a.Failed == b.Failed && a.Fresh == b.Fresh && a.Content == b.Content && a.Settle == b.Settle &&
		a.Dead == b.Dead && a.Unstarted == b.Unstarted && a.Passing == b.Passing && a.Patient == b.Patient
}

// Nobody is a Holder that owns nothing.
type Nobody struct{}

func (Nobody) Fitness() Fitness                      { return Fitness{} }
func (Nobody) Prepare()                              {}
func (Nobody) AwaitReady(context.Context)            {}
func (Nobody) Hold(time.Duration)                    {}
func (Nobody) Leave(context.Context, string)         {}
func (Nobody) Release(context.Context, string) error { return nil }
func (Nobody) Record(Tenure)                         {}
