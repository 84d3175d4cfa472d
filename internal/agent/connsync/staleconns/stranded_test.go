package staleconns

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mdlayher/netlink"
	"github.com/mdlayher/netlink/nltest"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/ingress"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/role"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

var theVIP = netip.MustParseAddr("10.9.0.100")

// A world is a fake path and host.
type world struct {
	ingress.None
	rival   string
	served  []netip.Addr
	err     error
	owner   atomic.Bool
	changed notify.Change
	sweeps  int
}

func (w *world) Status() vip.Status       { return vip.Status{Owner: w.owner.Load(), Served: w.served} }
func (w *world) Changed() <-chan struct{} { return w.changed.Next() }
func (w *world) clean(addresses) bool     { return false }

func (w *world) Rival(context.Context, vip.Address) (*vip.Rival, error) {
	if w.rival == "" {
		return nil, nil
	}
	return &vip.Rival{MAC: w.rival}, nil
}

func (w *world) sweep(addresses, ipvs.Table, func() bool) (int, int, error) {
	w.sweeps++
	return 0, 0, w.err
}

func TestWhenConnectionsEnd(t *testing.T) {
	for name, tt := range map[string]struct {
		*world
		seconds []time.Duration // with and without the VIP in turn; then the agent stops
		sweeps  int
	}{
		"owner":                {&world{rival: "d2"}, []time.Duration{99}, 0},
		"two moves":            {&world{rival: "d2"}, []time.Duration{1, 1, 1, 99}, 2},
		"lapses":               {&world{}, []time.Duration{1, 14, 1, 14, 99}, 0},
		"proxy ARP":            {&world{rival: "router"}, []time.Duration{1, 14}, 0},
		"link down":            {&world{}, []time.Duration{1, 16}, 1},
		"stop with a handover": {&world{rival: "d2"}, []time.Duration{1, 0}, 1},
		"stop without":         {&world{}, []time.Duration{1, 0}, 0},
		"start after a crash":  {&world{rival: "d2"}, []time.Duration{0, 1, 1}, 1},
		"real server":          {&world{rival: "d2", served: []netip.Addr{theVIP}}, []time.Duration{1, 99}, 0},
		"failure":              {&world{rival: "d2", err: errors.New("no")}, []time.Duration{1, 99}, 2},
	} {
		synctest.Test(t, func(t *testing.T) {
			var current role.Current
			current.Set(role.Role{VIPs: &ingress.Placement{Addresses: []vip.Address{{Prefix: netip.PrefixFrom(theVIP, 32)}}}})
			s := &Sweeper{host: tt.world, cfg: Config{
				Path: tt.world, Role: &current, Logger: slog.New(slog.DiscardHandler),
				Members: func() []cluster.Member { return []cluster.Member{{MACs: "other d2"}} },
				Table:   func() ipvs.Table { return ipvs.Table{} },
			}}
			ctx, cancel := context.WithCancel(t.Context())
			go func() {
				defer cancel()
				for i, d := range tt.seconds {
					tt.owner.Store(i%2 == 0 && d > 0)
					tt.changed.Tell()
					time.Sleep(d * time.Second)
				}
			}()
			if err := s.Run(ctx); err != nil || tt.world.sweeps != tt.sweeps || (s.Fault() != nil) != (tt.err != nil) {
				t.Errorf("%s: %d sweeps, want %d; fault %v, error %v", name, tt.world.sweeps, tt.sweeps, s.Fault(), err)
			}
		})
	}
}

func TestWhichFlowsEnd(t *testing.T) {
	names := strings.NewReplacer("vip", theVIP.String(), "host", "10.9.0.11", "client", "10.9.0.2", "inner", "172.17.0.2", "marked", "10.9.0.21")
	at := func(s string) netip.AddrPort { return netip.MustParseAddrPort(names.Replace(s)) }
	tcp := func(from, to string) tuple { return tuple{unix.IPPROTO_TCP, at(from), at(to)} }
	f := flowFilter{vips: addresses{theVIP: true}, own: addresses{at("host:1").Addr(): true}, ended: map[tuple]bool{tcp("host:1", "vip:22"): true}}
	list, err := ipvs.ParseServiceKey(names.Replace("tcp+udp://vip:7000-7009"))
	if err != nil {
		t.Fatal(err)
	}
	f.setTable(ipvs.TableOf(
		ipvs.Service{Key: list},
		ipvs.Service{Key: ipvs.ServiceAt(unix.IPPROTO_TCP, at("vip:80"))},
		ipvs.Service{Key: ipvs.ServiceMarked(ipvs.IPv4, 1), Destinations: []ipvs.Destination{{Addr: at("marked:0")}}},
	))
	for entry, want := range map[string]bool{
		"host:1 vip:22 vip:22 host:1 open: an old local client":    true,
		"host:2 vip:22 vip:22 host:2 open: to the new owner":       false,
		"inner:2 vip:22 vip:22 host:2 closed: masqueraded to it":   false,
		"inner:2 vip:22 vip:22 inner:2 open: routed to it":         false,
		"client:2 vip:22 vip:22 client:2 closed: served here":      true,
		"client:2 vip:81 inner:81 client:2 open: a published port": true,
		"inner:2 client:9 client:9 vip:2 open: source NAT":         true,
		"vip:2 client:9 client:9 vip:2 open: from the VIP":         true,
		"client:2 vip:80 inner:80 vip:2 open: a service":           false,
		"client:2 vip:7009 inner:7009 vip:2 open: a port list":     false,
		"client:2 vip:7010 inner:7010 vip:2 open: beside it":       true,
		"client:2 vip:82 marked:82 client:2 open: a firewall mark": false,
		"client:2 host:81 inner:81 client:2 open: no VIP":          false,
	} {
		w := strings.Fields(entry)
		if got := f.stranded(tcp(w[0], w[1]), tcp(w[2], w[3]), w[4] == "open:"); got != want {
			t.Errorf("%s: ends: %t", entry, got)
		}
	}
}

func TestMissingSupportIsReported(t *testing.T) {
	conn := nltest.Dial(func(requests []netlink.Message) ([]netlink.Message, error) {
		return nltest.Error(int(unix.EOPNOTSUPP), requests)
	})
	defer conn.Close()
	if n, err := destroy(conn, []socket{{}}, func() bool { return true }); n != 0 || err == nil || !strings.Contains(err.Error(), "CONFIG_INET_DIAG_DESTROY") {
		t.Errorf("%d ended, error %v", n, err)
	}
}
