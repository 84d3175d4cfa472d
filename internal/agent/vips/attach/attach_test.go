package attach

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/ingress"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/role"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip"
	"github.com/ipvs-ha/ipvs-ha/internal/health"
	"github.com/ipvs-ha/ipvs-ha/internal/health/command"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
)

type fixedHost vip.Status

func (h fixedHost) Status() vip.Status       { return vip.Status(h) }
func (h fixedHost) Changed() <-chan struct{} { return nil }

type checkerFunc func(name string, env []string) (int, error)

func (f checkerFunc) Ask(_ context.Context, name string, env []string) (int, error) {
	return f(name, env)
}

func settings() configs.Config {
	cfg := configs.Default()
	cfg.VIP.Attach.Run, cfg.VIP.Attach.Verify = []string{"/vip", "attach"}, []string{"/vip", "verify"}
	return cfg
}

func TestOwnerIsAttachingBeforeRunHasLooked(t *testing.T) {
	owner := fixedHost{Owner: true, Held: []netip.Addr{vip1}, HeldCount: 1}
	if got := New(settings(), owner, fixedRole{}, nil, nil).Faults(); len(got) != 1 || got[0].Code != fault.Attaching {
		t.Errorf("with vip.attach: %v", got)
	}
	if got := New(configs.Default(), owner, fixedRole{}, nil, nil).Faults(); len(got) > 0 {
		t.Errorf("without: %v", got)
	}
}

func TestOnlyHeldAddressesOfAnOwnerAreClaimed(t *testing.T) {
	r := role.Role{VIPs: &ingress.Placement{Addresses: []vip.Address{{Prefix: netip.PrefixFrom(vip1, 32)}, {Prefix: netip.PrefixFrom(vip2, 32)}}}}
	for _, owner := range []bool{false, true} { // a prepared successor holds the addresses too
		if got := claims(r, vip.Status{Owner: owner, Held: []netip.Addr{vip2}}); !slices.Equal(got, []claim{{vip: vip1}, {vip: vip2, owned: owner}}) {
			t.Errorf("owner: %t: %v", owner, got)
		}
	}
}

func TestExitStatuses(t *testing.T) {
	failed := errors.New("failed")
	for _, tt := range []struct {
		verb    verb
		status  int
		err     error
		answer  answer
		problem string
	}{
		{verify, 0, nil, here, ""},
		{verify, 1, failed, elsewhere, ""},
		{verify, 2, failed, unknown, "vip.attach.verify: failed"},
		{verify, 0, context.DeadlineExceeded, unknown, "vip.attach.verify: the command was killed after 20s"},
		{run, 1, failed, unknown, "vip.attach.run: failed"},
	} {
		a := &Attacher{cfg: settings(), checker: checkerFunc(func(name string, env []string) (int, error) {
			if command := settings().Commands()[name]; (command[1] == "verify") != (tt.verb == verify) ||
				!slices.Contains(env, "IPVS_HA_VIP=192.0.2.1") || !slices.Contains(env, "IPVS_HA_TERM=7") {
				t.Errorf("%s runs %v with %v", tt.verb, command, env)
			}
			return tt.status, tt.err
		})}
		if got := a.execute(t.Context(), job{verb: tt.verb, vip: vip1, term: 7}); got.answer != tt.answer || got.problem != tt.problem {
			t.Errorf("%+v: got %+v", tt, got)
		}
	}
}

func TestOnlyAddressesOfALostNetworkStayAway(t *testing.T) {
	lost, silent := cluster.Isolation{Interface: "eth0", NoGateway: true}, cluster.Isolation{Interface: "eth1", Mutual: true}
	half := func(hears bool, isolated ...cluster.Isolation) cluster.State {
		return cluster.State{Pair: cluster.PairState{Peer: "d2", HearsPeer: hears}, Isolated: isolated}
	}
	routed := half(false, lost)
	routed.Routed = []string{"eth1"}
	for name, tt := range map[string]struct {
		state      cluster.State
		eth0, eth1 bool // their addresses are taken back
	}{
		"one network is lost":              {routed, false, true},
		"the other has no gateway to tell": {half(false, lost), false, false},
		"only the peer is lost":            {half(false, silent), true, true},
		"the peer is heard":                {half(true, lost), true, true},
		"no pair":                          {cluster.State{Isolated: []cluster.Isolation{lost}}, true, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			var current role.Current
			current.Set(role.Role{VIPs: &ingress.Placement{Addresses: []vip.Address{
				{Prefix: netip.PrefixFrom(vip1, 32), Interface: "eth0"}, {Prefix: netip.PrefixFrom(vip2, 32), Interface: "eth1"},
			}}})
			cfg, owner := settings(), fixedHost{Owner: true, Held: []netip.Addr{vip1, vip2}, HeldCount: 2}
			cfg.DataDir = t.TempDir()
			a := New(cfg, owner, &current, func() cluster.State { return tt.state }, slog.New(slog.DiscardHandler))
			var attached sync.Map
			a.checker = checkerFunc(func(name string, env []string) (int, error) {
				v := netip.MustParseAddr(strings.TrimPrefix(env[0], "IPVS_HA_VIP="))
				if cfg.Commands()[name][1] == "attach" {
					attached.Store(v, true)
				} else if _, is := attached.Load(v); !is {
					return 1, errors.New("exit status 1")
				}
				return 0, nil
			})
			time.AfterFunc(time.Second, attached.Clear) // the peer takes both
			ctx, cancel := context.WithTimeout(t.Context(), 4*watchInterval)
			defer cancel()
			if err := a.Run(ctx); err != nil {
				t.Fatal(err)
			}
			_, eth0 := attached.Load(vip1)
			_, eth1 := attached.Load(vip2)
			if eth0 != tt.eth0 || eth1 != tt.eth1 {
				t.Errorf("%s: taken back on eth0: %t, on eth1: %t", name, eth0, eth1)
			}
		})
	}
}

func TestFaultsOfALimitedChecker(t *testing.T) {
	l, err := net.Listen("unix", t.TempDir()+"/s")
	if err != nil {
		t.Fatal(err)
	}
	checker := http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Ipvs-Ha-Limited", "true")
		fmt.Fprintln(w, `{"status": 1}`) // a failure of run, and an answer of verify
	})}
	go func() { _ = checker.Serve(l) }()
	defer checker.Close()
	a, w := &Attacher{cfg: settings(), checker: command.NewClient(l.Addr().String(), health.ErrNoResult)}, newWorld(t, vip1)
	w.own(true)
	for w.hangs = true; w.rules.byVIP[vip1] == nil || !w.rules.byVIP[vip1].gaveUp; w.running = nil {
		w.pass(tick)
		for _, j := range w.running {
			w.rules.finish(w.now, a.execute(t.Context(), j))
		}
	}
	w.want(fault.Attaching, fault.AttachFailed)
	for _, f := range w.rules.faults(w.now) {
		if !strings.Contains(f.Remedy, "ipvs-ha checker privileges root") {
			t.Errorf("%s: remedy %q", f.Code, f.Remedy)
		}
	}
}
