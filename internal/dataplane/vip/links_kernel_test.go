package vip

import (
	"bytes"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/rawip"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// once makes a keeper announce only when it has a reason.
var once = Announce{Count: 1, Again: time.Hour}

// awaitAnnounced waits for announcements of vip4 and vip6 with b.mac.
func (b *bench) awaitAnnounced(when string) {
	b.t.Helper()
	all, heard := addresses(vip4, vip6), map[netip.Addr]int{}
	if !b.hear(patience, func(f []byte) bool {
		if a, mac, ok := rawip.ParseAnnouncement(f); ok && bytes.Equal(mac, b.mac) {
			heard[a]++
		}
		return heard[all[0].Addr()] >= 2 && heard[all[1].Addr()] >= 1
	}) {
		b.t.Fatalf("%s: announced %v", when, heard)
	}
}

func TestKernelNewHardwareAddress(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.keep(Config{Fence: true, Announce: once})
	b.own(time.Hour, addresses(vip4, vip6)...)
	b.awaitAnnounced("at first")
	b.in(b.director, "ip link set eth0 address 02:00:00:00:00:77")
	b.mac = b.macOf(b.director)
	b.awaitAnnounced("with a new address")
}

func TestKernelWiring(t *testing.T) {
	t.Parallel()
	changes := func(b *bench, name, ns, command string) {
		b.t.Helper()
		wiring := func() (s string) {
			b.network(func(_ rtnetlink, h host.Snapshot) error { s = strings.Join(h.Wiring(h.Links[name]), ","); return nil })
			return s
		}
		before := wiring()
		b.in(ns, command)
		if wiring() == before {
			b.t.Errorf("%s is not noticed: %s", command, before)
		}
	}
	t.Run("carrier", func(t *testing.T) {
		b := newBench(t)
		changes(b, "eth0", b.client, "ip link set eth0 down; ip link set eth0 up")
	})
	t.Run("bond", func(t *testing.T) {
		testenv.Need(t, testenv.Guest) // this host may lack bonding
		b := newBench(t)
		b.in(b.director, `ip link add b0 up type bond mode active-backup
			for n in 1 2; do ip link add far$n up type veth peer name port$n; ip link set port$n master b0; done
			ip link add top link b0 up type macvlan`)
		b.network(func(n rtnetlink, _ host.Snapshot) error {
			for end := time.Now().Add(patience); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
				if h, err := n.Read(); err != nil || h.Links["top"].Carrier && h.Links["b0"].Carrier && h.Links["port1"].Carrier && h.Links["port2"].Carrier {
					return err
				}
			}
			return os.ErrDeadlineExceeded
		})
		changes(b, "top", b.director, "ip link set b0 type bond active_slave port2")
	})
}

func TestKernelAlternativeNames(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	all := addresses(vip4, vip6)
	all[0].Interface, all[1].Interface = "lan0", "a-name-of-more-than-15-bytes"
	for _, a := range all {
		b.in(b.director, "ip link property add dev eth0 altname "+a.Interface)
	}
	b.keep(Config{Fence: true})
	b.standby(all...)
	b.own(time.Hour, all...)
	b.awaitAnnounced("with alternative names")
	for _, a := range all {
		b.awaitAccepted(a.Addr())
		b.inside(b.director, func() error {
			for range 60 { // a busy machine may answer late
				if rival, err := FindRival(t.Context(), a.Interface, b.from(a.Addr())); rival != nil || err != nil {
					return err
				}
			}
			return os.ErrDeadlineExceeded
		})
	}
	b.stop()
	if got := b.in(b.director, "ip addr"); strings.Contains(got, "100/") {
		t.Errorf("VIPs are left:\n%s", got)
	}
}

func TestKernelAnnouncementsHavePriority(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.in(b.director, `nft 'add table netdev t; add chain netdev t out { type filter hook egress device eth0 priority 0; }
		add rule netdev t out meta priority != 0:6 drop'`)
	b.keep(Config{Fence: true})
	b.own(time.Minute, addresses(both...)...)
	for _, v := range addresses(both...) {
		if !b.hear(patience, func(f []byte) bool { a, _, ok := rawip.ParseAnnouncement(f); return ok && a == v.Addr() }) {
			t.Errorf("no announcement of %s has priority", v)
		}
	}
}

// TestKernelNoticesAllButVIPs checks the filter for notifications about addresses.
func TestKernelNoticesAllButVIPs(t *testing.T) {
	testenv.Need(t, testenv.Netns, testenv.EachKernel)
	t.Parallel()
	b := newBench(t)
	var e host.Subscription
	b.inside(b.director, func() (err error) {
		e, err = host.Subscribe(host.Interest{Groups: host.AddressChanges, Filter: skipVIPs})
		return err
	})
	defer e.Close()
	b.in(b.director, "ip addr flush dev eth0") // no link-local address finishes its duplicate detection later
	for _, a := range addresses(both...) {
		for _, c := range []struct {
			kind     changeKind
			lifetime time.Duration
			noticed  bool
		}{
			{addAddress, addressLifetime, false},
			{renewAddress, maxAddressLifetime + time.Second, true},
			{renewAddress, 256*time.Second + addressLifetime, true},
			{renewAddress, host.Forever, true},
			{renewAddress, maxAddressLifetime, false},
			{removeAddress, 0, true},
		} {
			e.Drain()
			b.network(func(n rtnetlink, h host.Snapshot) error {
				return errors.Join(n.Apply([]change{{kind: c.kind, prefix: a.Prefix, index: h.Links["eth0"].Index, lifetime: c.lifetime}})...)
			})
			if c.noticed {
				b.await(fmt.Sprint(a, c), func() error {
					if !e.Drain() {
						return errors.New("not noticed")
					}
					return nil
				})
			} else if e.Drain() {
				t.Errorf("%s: noticed %v", a, c)
			}
			if c.kind == addAddress && a.Addr().Is6() {
				b.awaitDelivered(a)
			}
		}
	}
}
