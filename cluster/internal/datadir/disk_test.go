package datadir

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/peer"
)

// TestAgeOfWrites: the duration of a write is counted in ticks, so that time in which the process is
// suspended does not count.
func TestAgeOfWrites(t *testing.T) {
	d := NewDisk("/somewhere", time.Second)
	age := func(ticks int) {
		for range ticks {
			d.age(t.Context())
		}
	}
	for size, ticks := range map[int]int{0: writeTicks, peer.MinRate: 2 * writeTicks} {
		_ = d.watch("write", size, func() error { age(ticks - 1); return nil })
		age(2)
		if err := d.Failure(); err != nil {
			t.Errorf("%d bytes in time: %v", size, err)
		}
	}
	_ = d.watch("write", 0, func() error { age(writeTicks + 1); return nil })
	if err := d.Failure(); !errors.Is(err, ErrDiskStalled) || !strings.Contains(err.Error(), "/somewhere") {
		t.Errorf("a late write: %v, want ErrDiskStalled and the directory", err)
	}
}

func TestSharedStallFailsNoDisk(t *testing.T) {
	d, others := NewDisk("/somewhere", time.Nanosecond), false
	d.Dispensable = func(context.Context) bool { return others }
	age := func(write bool, ticks int) {
		for others = write; ticks > 0; ticks-- {
			d.age(t.Context())
		}
	}
	_ = d.watch("write", 0, func() error {
		for range 3 {
			age(false, 3*writeTicks)
			age(true, askTicks) // the others have returned first
		}
		if err := d.Failure(); err != nil {
			t.Errorf("while all disks stall: %v", err)
		}
		if since, err := d.StalledSince(), d.Works(t.Context()); since.IsZero() || !errors.Is(err, ErrDiskStalled) {
			t.Errorf("the disk stalls since %v, and tells the others: %v", since, err)
		}
		if age(true, 1); !errors.Is(d.Failure(), ErrDiskStalled) {
			t.Errorf("when only this disk stalls: %v, want ErrDiskStalled", d.Failure())
		}
		return nil
	})
	if since := d.StalledSince(); !since.IsZero() {
		t.Errorf("after the write, the disk stalls since %v", since)
	}
}
