package vip

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip/fence"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/boottime"
	"github.com/ipvs-ha/ipvs-ha/internal/model/timing"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// fatalFence stops the process, in effect, after it has granted one more permit.
type fatalFence struct {
	packetFence
	armed atomic.Bool
	begun chan struct{}             // closed before that permit is granted
	last  func(permit func() error) // grants the permit
	given chan struct{}             // closed after the permit was granted
	end   chan struct{}             // closed by the test to end its goroutines
}

func (f *fatalFence) PermitSlots(permits ...fence.Permit) error {
	if !f.armed.Load() {
		return f.packetFence.PermitSlots(permits...)
	}
	close(f.begun)
	f.last(func() error { return f.packetFence.PermitSlots(permits...) })
	close(f.given)
	<-f.end
	return nil
}

// TestKernelLastPermit kills a keeper that has just renewed its permit. No packet may pass after
// the lease, whatever delays the renewal and whatever the clocks do.
func TestKernelLastPermit(t *testing.T) {
	testenv.Need(t, testenv.Guest)
	const lease, every = 600 * time.Millisecond, 50 * time.Millisecond
	atOnce := func(_ *bench, permit func() error) error { return permit() }
	setBack := func(b *bench, permit func() error) error {
		err := permit()
		b.stepClock(-time.Hour)
		return err
	}
	for _, tc := range []struct {
		name string
		tick int64 // length of a clock tick in us; 0: unchanged
		last func(b *bench, permit func() error) error
		late time.Duration
	}{
		{"after a stop", 0, func(_ *bench, permit func() error) error {
			time.Sleep(lease / 2) // the previous permit lasts longer
			return permit()
		}, timing.FenceLateness},
		{"behind another program's transaction", 0, func(b *bench, permit func() error) error {
			for ranges := 4000; ; ranges *= 2 { // double the load until it takes long enough
				for through := b.block(ranges); !isClosed(through); {
					began := boottime.Now()
					err := permit()
					if errors.Is(err, os.ErrDeadlineExceeded) {
						err = nil // the kernel processes the request all the same
					}
					if err != nil || boottime.Now() > began+lease/3 {
						<-through
						return err
					}
				}
			}
		}, timing.FenceLateness},
		{"the clock is set back", 0, setBack, timing.FenceLateness},
		{"slow clocks", 9_000, atOnce, timing.FenceLateness},
		{"slow clocks, set back", 9_000, setBack, timing.FenceLateness},
	} {
		test := func(t *testing.T, fenced Config) {
			b := newBench(t)
			v := address(vip4)
			f := &fatalFence{begun: make(chan struct{}), given: make(chan struct{}), end: make(chan struct{})}
			f.last = func(permit func() error) {
				if err := tc.last(b, permit); err != nil {
					t.Errorf("the last permit: %v", err)
				}
			}
			b.wrap = func(real packetFence) packetFence { f.packetFence = real; return f }
			b.keep(fenced)
			t.Cleanup(sync.OnceFunc(func() { close(f.end) })) // before the keeper is stopped
			b.standby(v)
			b.own(time.Minute, v)
			if tc.tick != 0 {
				b.setTick(tc.tick)
			}
			var until time.Duration
			for renewals := 0; ; renewals++ {
				until = boottime.Now() + lease
				b.k.Set([]Address{v}, until)
				select {
				case <-f.begun:
					b.passesUntil(v, until, tc.late, f.given)
					return
				case <-time.After(every):
				}
				f.armed.Store(renewals > 10)
			}
		}
		t.Run(tc.name, func(t *testing.T) {
			if strings.Contains(tc.name, "transaction") { // a BPF permit waits for none
				test(t, Config{Fence: true, Kind: NFT})
			} else {
				eachFence(t, test)
			}
		})
	}
}

// TestKernelSlewedClocks checks that NTP corrections do not affect the time since boot.
func TestKernelSlewedClocks(t *testing.T) {
	testenv.Need(t, testenv.Guest)
	b := newBench(t)
	for _, tick := range []int64{9_000, 11_000} {
		b.setTick(tick)
		var began, ended unix.Timespec
		raw := boottime.Now()
		err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &began)
		time.Sleep(time.Second)
		raw = boottime.Now() - raw
		if err == nil {
			err = unix.ClockGettime(unix.CLOCK_BOOTTIME, &ended)
		}
		if err != nil {
			t.Fatal(err)
		}
		rate := float64(ended.Nano()-began.Nano()) / float64(raw)
		if want := float64(tick) / 10_000; rate < want-0.01 || rate > want+0.01 {
			t.Errorf("with ticks of %d us CLOCK_BOOTTIME runs at %.3f of the time since boot, want %.3f", tick, rate, want)
		}
	}
}

// block keeps nftables on the director busy with another program's transaction, for which all
// others wait. It returns a channel that is closed after the transaction.
func (b *bench) block(ranges int) <-chan struct{} {
	b.t.Helper()
	var transaction strings.Builder
	transaction.WriteString("add table ip filler\nadd set ip filler s { type ipv4_addr . inet_service; flags interval; }\nadd element ip filler s {\n")
	for i := range ranges { // the kernel sorts these slowly
		fmt.Fprintf(&transaction, "10.%d.%d.%d/31 . %d-%d,\n", i>>15, i>>7&255, i&127*2, i%60_000, i%60_000+1)
	}
	transaction.WriteString("}\ndelete table ip filler\n")
	cmd := exec.Command("ip", "netns", "exec", b.director, "nft", "-f", "-")
	cmd.Stdin = strings.NewReader(transaction.String())
	through := make(chan struct{})
	go func() {
		defer close(through)
		if out, err := cmd.CombinedOutput(); err != nil {
			b.t.Errorf("nft: %v\n%s", err, out)
		}
	}()
	return through
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// setTick makes the clocks of the whole machine too slow or too fast until the test ends, like an
// NTP client that corrects them. CLOCK_MONOTONIC_RAW is not affected.
func (b *bench) setTick(us int64) {
	b.t.Helper()
	set := func(us int64) error {
		x := unix.Timex{Modes: unix.ADJ_TICK}
		x.Tick = unix.NsecToTimespec(us).Nsec // a long, whose size depends on the processor
		_, err := unix.Adjtimex(&x)
		return err
	}
	b.t.Cleanup(func() { _ = set(10_000) })
	if err := set(us); err != nil {
		b.t.Fatal(err)
	}
}

// stepClock sets the wall clock of the whole machine.
func (b *bench) stepClock(by time.Duration) {
	b.t.Helper()
	now := unix.NsecToTimespec(time.Now().Add(by).UnixNano())
	if err := unix.ClockSettime(unix.CLOCK_REALTIME, &now); err != nil {
		b.t.Errorf("set the clock: %v", err)
	}
}
