package vip

import (
	"sync"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/boottime"
	"github.com/ipvs-ha/ipvs-ha/internal/model/timing"
)

// stallRun blocks Run, as SIGSTOP would, until the test ends.
func (b *bench) stallRun() {
	var stalled sync.WaitGroup
	stalled.Add(1)
	go b.k.call(b.t.Context(), func() error { stalled.Done(); <-b.t.Context().Done(); return nil })
	stalled.Wait()
}

// TestKernelStallInALongLease stalls the keeper for longer than an address lives in a calm cluster.
func TestKernelStallInALongLease(t *testing.T) {
	t.Parallel()
	for _, kind := range []FenceKind{BPF, NFT} {
		t.Run(string(kind), func(t *testing.T) {
			t.Parallel()
			b, all := newBench(t), addresses(both...)
			b.keep(Config{Fence: true, Kind: kind})
			b.standby(all...)
			b.await("an owner with a short lease", func() error {
				if b.k.Set(all, boottime.Now()+2*time.Second); b.k.Status().HeldCount != len(all) || !b.k.Status().Owner {
					return errRefused
				}
				return nil
			})
			until := boottime.Now() + timing.MaxLease
			b.k.Set(all, until)
			b.await("the renewals", func() error {
				return b.k.call(t.Context(), func() error {
					if b.k.guard.permits[0].granted != until || b.k.expires < until {
						return errRefused
					}
					return nil
				})
			})
			b.stallRun()
			time.Sleep(addressLifetime + time.Second)
			for _, v := range all {
				if !b.accepts(v.Addr()) && boottime.Now() < until-timing.MaxLease/timing.Slew {
					t.Errorf("%s is lost %v before the end of the lease", v, until-boottime.Now())
				}
			}
		})
	}
}

// TestKernelStallAfterAShrink stalls the keeper as soon as Set has returned. With BPF it stalls before.
func TestKernelStallAfterAShrink(t *testing.T) {
	t.Parallel()
	eachFence(t, func(t *testing.T, fenced Config) {
		b, v := newBench(t), address(vip4)
		b.keep(fenced)
		b.standby(v)
		b.own(time.Minute, v)
		if fenced.Kind == BPF {
			b.stallRun()
		}
		until := boottime.Now() + time.Second
		b.k.Set([]Address{v}, until)
		if fenced.Kind != BPF {
			b.stallRun()
		}
		b.passesUntil(v, until, timing.FenceLateness, nil)
	})
}
