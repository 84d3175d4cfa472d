package connsync

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// fakeSyncFence logs what a syncGuard writes.
type fakeSyncFence struct {
	ops    []string
	there  bool
	wanted bool
	refuse error
}

func (f *fakeSyncFence) Build(group netip.AddrPort, senders []netip.Addr) error {
	f.ops = append(f.ops, fmt.Sprintf("%v%v", group, senders))
	f.there, f.wanted = f.there || f.refuse == nil, true
	return f.refuse
}

func (f *fakeSyncFence) Remove() error {
	f.ops, f.there, f.wanted = append(f.ops, "remove"), false, false
	return nil
}

func (f *fakeSyncFence) Check() error {
	if f.there != f.wanted {
		return errors.New("another program has changed the guard")
	}
	return nil
}

func (f *fakeSyncFence) Close() {}

// TestSyncGuard follows a standby through changes in its cluster, one check a second.
func TestSyncGuard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tableWith := func(vips ipvs.VIPs) ipvs.Table {
			table, err := ipvs.Document{VIPs: &vips, Services: []ipvs.Service{{Key: ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort("10.9.0.100:80")), Scheduler: "rr"}}}.Table()
			if err != nil {
				t.Fatal(err)
			}
			return table
		}
		var (
			auto, none = tableWith(ipvs.VIPs{}), tableWith(ipvs.VIPs{Listed: true})
			backup     = ipvs.Daemon{State: ipvs.Backup, Group: netip.MustParseAddr("224.0.0.81"), Port: 8848}

			kernel    = &fakeSyncFence{there: true} // from an earlier run
			table     = auto
			daemon    = backup
			members   = []cluster.Member{{ID: "me", Local: true}, {ID: "d2"}, {ID: "w", Witness: true}, {ID: "new", Waiting: "it has just started"}}
			addresses = map[string]string{} // of the members that answer
		)
		g := &syncGuard{
			fence: kernel, log: slog.New(slog.DiscardHandler),
			table: func() ipvs.Table { return table }, backup: func() ipvs.Daemon { return daemon }, members: func() []cluster.Member { return members },
			ask: func(_ context.Context, id string) ([]netip.Addr, error) {
				if addresses[id] == "" {
					return nil, errors.New("no answer")
				}
				return []netip.Addr{netip.MustParseAddr(addresses[id])}, nil
			},
		}
		// expect checks every second until d has passed, and compares the writes in that time.
		expect := func(what string, d time.Duration, want ...string) {
			t.Helper()
			for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(syncGuardCheck) {
				g.update(t.Context())
			}
			if got := strings.Join(kernel.ops, "; "); got != strings.Join(want, "; ") {
				t.Errorf("%s: %q, want %q", what, got, want)
			}
			kernel.ops = nil
		}
		const at = "224.0.0.81:8848"
		expect("a member that does not answer", syncGuardRound, "remove")
		addresses["d2"] = "10.9.0.12"
		expect("it was updated", syncGuardRound, at+"[10.9.0.12]")
		delete(addresses, "d2")
		expect("it does not answer", 2*syncGuardRound)
		addresses["d2"] = "10.9.0.22"
		expect("it is back, with another address", syncGuardRound, at+"[10.9.0.22]")
		kernel.there = false
		expect("another program flushed the ruleset", syncGuardRound, at+"[10.9.0.22]")

		members, addresses["d1"] = append(members, cluster.Member{ID: "d1"}), "10.9.0.11"
		expect("a new member", syncGuardCheck, at+"[10.9.0.11 10.9.0.22]")
		members = members[:len(members)-1]
		expect("it was removed", syncGuardCheck, at+"[10.9.0.22]")

		daemon = ipvs.Daemon{}
		expect("this director is active", syncGuardCheck, "remove")
		daemon = backup
		expect("a standby again", syncGuardCheck, at+"[10.9.0.22]")

		table = none
		expect("another load balancer has the VIPs", 2*syncGuardRound, "remove")
		table = auto
		expect("it may still send", syncGuardRound-syncGuardCheck)
		expect("its last connections have arrived", syncGuardCheck, at+"[10.9.0.22]")

		kernel.refuse, addresses["d2"] = errors.New("refused"), "10.9.0.32"
		expect("the kernel refuses", 2*syncGuardRound, at+"[10.9.0.32]", at+"[10.9.0.32]")
		kernel.refuse = nil
		expect("the kernel accepts again", 2*syncGuardRound, at+"[10.9.0.32]")
	})
}
