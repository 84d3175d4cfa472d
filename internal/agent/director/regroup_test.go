package director

import (
	"context"
	"net/netip"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/vips/anycast"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/kernel/memkernel"
)

// slowAnnouncer keeps its addresses until the test lets go of them.
type slowAnnouncer struct {
	wishes  atomic.Pointer[[]anycast.Wish]
	lacks   atomic.Bool
	changed notify.Change
}

func (a *slowAnnouncer) Set(wishes []anycast.Wish, _ time.Duration) { a.wishes.Store(&wishes) }
func (a *slowAnnouncer) Status() anycast.Status                     { return anycast.Status{} }
func (a *slowAnnouncer) Changed() <-chan struct{}                   { return a.changed.Next() }
func (a *slowAnnouncer) Lacks(addrs []netip.Addr) bool {
	return a.lacks.Load() || !slices.Contains(addrs, anycastVIP)
}

// TestAnycastAddressChangesGroups moves an address to a group with one owner, and back before the wait has ended.
func TestAnycastAddressChangesGroups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path, announcer := &slottedPath{mark: 1000}, &slowAnnouncer{}
		d, node := startStandby(t, memkernel.New(), path, &fakeConnections{}, func(c *Config) { c.Announcer = announcer })
		write := func(id, keys string, wishes int) {
			t.Helper()
			table := parseTable(t, "{services: [], groups: {edge: {vips: [192.0.2.6]"+keys+"}}}")
			if _, err := node.Replica.Write(t.Context(), api.Write{ID: id, Replace: &table, AllowDeletes: new(1), Wait: api.WaitNone}); err != nil {
				t.Fatal(err)
			}
			if time.Sleep(time.Second); len(*announcer.wishes.Load()) != wishes {
				t.Errorf("%s: the wishes are %v", id, *announcer.wishes.Load())
			}
		}
		write("anycast", ", everywhere: true", 1)
		write("owned", "", 0)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		go func() { time.Sleep(time.Second); announcer.lacks.Store(true); announcer.changed.Tell() }()
		if err := d.AwaitPlaced(ctx, node.Replica.State().Slots().Since()); err != nil || !announcer.lacks.Load() {
			t.Errorf("the director confirms an address that it still announces, or never: %v", err)
		}
		write("waiting", ", everywhere: true", 0)
	})
}
