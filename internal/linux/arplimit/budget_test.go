package arplimit

import (
	"errors"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"
)

const eth0, eth1 = 2, 3

// granted returns how many of count frames may be sent at once.
func granted(b *Budget, index int, c Class, count int) (n int) {
	for range count {
		if b.Take(index, c) == 0 {
			n++
		}
	}
	return n
}

func TestLimits(t *testing.T) {
	for _, c := range []struct{ configured, vips, want int }{
		{0, 4, 14}, {0, 5, 1000}, {10, 1, 10}, {100, 4, 14}, {100, 5, 100},
	} {
		synctest.Test(t, func(t *testing.T) {
			b := New(func() int { return c.configured })
			b.SetVIPs(map[int]int{eth0: c.vips})
			if got := granted(b, eth0, Question, 1000); got != c.want {
				t.Errorf("%+v: %d frames", c, got)
			}
			if !b.HasRoom(eth1, Repeat) {
				t.Errorf("%+v: another interface has no room", c)
			}
			if unlimited := b.For(200) == nil; unlimited != (c.configured == 0) {
				t.Errorf("%+v: probes for many new VIPs are unlimited: %t", c, unlimited)
			}
		})
	}
}

// Whatever the others try, the pair's questions fit. So does a takeover, unless the VIPs have just been announced anew.
func TestNoSecondExceedsTheLimit(t *testing.T) {
	for seed := range uint64(300) {
		random := rand.New(rand.NewPCG(seed, 0))
		vips, calm := 1+random.IntN(FewVIPs), seed%2 == 0
		classes := []Class{Question, Probe, Repeat, Urgent, Second, First}

		var w window
		var sent []time.Duration
		try := func(now time.Duration, c Class) bool {
			if w.wait(now, c, Default, vips) > 0 {
				return false
			}
			w.add(now, c)
			sent = append(sent, now)
			if n := len(sent); n > Default && now-sent[n-1-Default] < time.Second {
				t.Fatalf("seed %d: too many frames: %v", seed, sent[n-1-Default:])
			}
			return true
		}

		var ask time.Duration
		for now := time.Duration(0); now < 10*time.Second; now += time.Millisecond {
			if now >= ask {
				try(now, PairQuestion)
				ask = now + PairGap + time.Duration(random.IntN(2)*random.IntN(100))*time.Millisecond
			}
			if random.IntN(40) > 0 {
				continue
			}

			c := classes[random.IntN(len(classes))]
			if calm {
				c = classes[random.IntN(3)]
			}
			for range 1 + random.IntN(8) {
				try(now, c)
			}
		}

		for i := 0; calm && i < vips; i++ {
			if !try(10*time.Second, First) {
				t.Fatalf("seed %d: VIP %d of %d has to wait", seed, i+1, vips)
			}
		}
	}
}

func TestAProbeGoesBeforeRepeats(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := New(func() int { return 0 })
		granted(b, eth0, Repeat, Default)
		if err := b.Await(t.Context(), eth0, Probe, time.Now().Add(time.Second/2)); !errors.Is(err, ErrNoRoom) {
			t.Errorf("with too little time: %v", err)
		}

		done := make(chan error, 1)
		go func() { done <- b.Await(t.Context(), eth0, Probe, time.Now().Add(2*time.Second)) }()
		synctest.Wait()
		time.Sleep(time.Second + slack)
		if n := granted(b, eth0, Repeat, Default); n > 0 {
			t.Errorf("%d repeats have not waited for the probe", n)
		}
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}

func TestOnlyUrgentPairsHoldUpRepeats(t *testing.T) {
	for c, want := range map[Class]bool{Probe: true, Urgent: false} {
		synctest.Test(t, func(t *testing.T) {
			b := New(func() int { return 0 })
			granted(b, eth0, Urgent, Default)
			time.Sleep(time.Second / 2)
			if b.TakeTwo(eth0, c, slack) {
				t.Errorf("class %d: a full second has room", c)
			}

			time.Sleep(time.Second/2 + slack)
			if got := b.HasRoom(eth0, Repeat); got != want {
				t.Errorf("class %d: a repeat has room: %t", c, got)
			}
		})
	}
}
