package hooks

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/events"
	"github.com/ipvs-ha/ipvs-ha/internal/health"
	"github.com/ipvs-ha/ipvs-ha/internal/health/judge"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

var web = ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort("10.9.0.100:80"))

func server(i int) netip.AddrPort {
	return netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 8, byte(i >> 8), byte(i)}), 80)
}

// fakeServers is a cluster with the service web, whose servers are numbered from 1.
type fakeServers struct {
	mu       sync.Mutex
	table    ipvs.Table
	verdicts ipvs.Verdicts
	standby  bool
	unknown  bool // this director has no results
}

func (f *fakeServers) Followed() (ipvs.Table, ipvs.Verdicts, bool, bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.table, f.verdicts, !f.standby, true
}

func (f *fakeServers) Results(_ context.Context, key ipvs.ServiceKey) (list []judge.Server) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, d := range f.table.Service(key).Destinations {
		list = append(list, judge.Server{Address: d.Addr, Check: "tcp", Share: f.verdicts.Of(key).Share(d.Addr), New: f.unknown, Reason: "refused"})
	}
	return list
}

func (f *fakeServers) with(change func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	change()
}

func (f *fakeServers) have(n int) {
	s := ipvs.Service{Key: web, Scheduler: "rr", Checks: "tcp"}
	for i := range n {
		s.Destinations = append(s.Destinations, ipvs.Destination{Addr: server(i + 1), Weight: 1})
	}
	f.with(func() { f.table = ipvs.TableOf(s) })
}

// fail lets the first n servers be down.
func (f *fakeServers) fail(n int) {
	f.with(func() {
		v := ipvs.Verdict{Down: n == len(f.table.Service(web).Destinations)}
		for i := range n {
			v.Shares = append(v.Shares, ipvs.Share{Address: server(i + 1)})
		}
		f.verdicts = f.verdicts.With(ipvs.ServiceVerdict{Key: web, Verdict: v})
	})
}

func rule(assume string) configs.HealthHook {
	return configs.HealthHook{Up: []string{"/bin/up"}, Down: []string{"/bin/down"}, Assume: assume}
}

// withHost runs test with a director that has two servers and no role hooks.
func withHost(t *testing.T, test func(t *testing.T, h *hookHost)) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		h := newHookHost(t, dir)
		h.cfg.Hooks.Active, h.cfg.Hooks.Standby = nil, nil
		h.servers.have(2)
		test(t, h)
	})
}

// soon is like expect, two seconds later.
func (h *hookHost) soon(what string, want ...string) {
	h.t.Helper()
	time.Sleep(2 * time.Second)
	h.expect(what, want...)
}

// shows checks the problems in status. The empty text stands for none.
func (h *hookHost) shows(text string) {
	h.t.Helper()
	got := ""
	for _, notice := range h.hooks.Notices() {
		if f := notice(); f != nil {
			got += f.Message + "\n"
		}
	}
	if !strings.Contains(got, text) || text == "" && got != "" {
		h.t.Errorf("status has %q, want %q", got, text)
	}
}

const (
	service     = " tcp://10.9.0.100:80"
	firstUp     = "up it passes its checks" + service + " 10.8.0.1:80"
	firstDown   = "down check tcp: refused" + service + " 10.8.0.1:80"
	secondUp    = "up it passes its checks" + service + " 10.8.0.2:80"
	secondDown  = "down check tcp: refused" + service + " 10.8.0.2:80"
	serviceUp   = "up enough servers are up" + service
	serviceDown = "down too few servers are up" + service
)

func TestServersAndServices(t *testing.T) {
	withHost(t, func(t *testing.T, h *hookHost) {
		h.cfg.Hooks.Servers, h.cfg.Hooks.Services = []configs.HealthHook{rule("up")}, []configs.HealthHook{rule("up")}
		h.start()
		h.soon("start")
		h.servers.fail(1)
		h.soon("one fails", firstDown)
		h.servers.fail(2)
		h.soon("both fail", secondDown, serviceDown)
		h.servers.fail(0)
		h.soon("both return", firstUp, secondUp, serviceUp)
		h.servers.have(1)
		h.soon("one is deleted")
		h.shows("")
		h.stop()
		h.expect("stop")
	})
}

func TestFirstStateNeedsAResult(t *testing.T) {
	for _, standby := range []bool{false, true} {
		withHost(t, func(t *testing.T, h *hookHost) {
			h.cfg.Hooks.Servers, h.cfg.Hooks.Services = []configs.HealthHook{rule("nothing")}, []configs.HealthHook{rule("down")}
			h.servers.standby, h.servers.unknown = standby, true
			h.start()
			defer h.stop()
			h.soon("no result")
			time.Sleep(firstResults)
			if !standby {
				h.soon("still no result")
				h.servers.with(func() { h.servers.unknown = false })
			}
			h.soon("results", firstUp, secondUp, serviceUp)
		})
	}
}

func TestNewServerIsNotDown(t *testing.T) {
	withHost(t, func(t *testing.T, h *hookHost) {
		h.cfg.Hooks.Servers = []configs.HealthHook{rule("up")}
		h.servers.standby, h.servers.unknown = true, true
		h.start()
		defer h.stop()
		time.Sleep(time.Minute)
		h.servers.have(3)
		h.servers.with(func() {
			h.servers.verdicts = h.servers.verdicts.With(ipvs.ServiceVerdict{Key: web, Verdict: ipvs.Verdict{Shares: []ipvs.Share{{Address: server(3)}}}})
		})
		h.soon("before its first result")
		h.servers.fail(0)
		h.soon("after it")
		time.Sleep(firstResults)
		h.servers.fail(1)
		h.soon("a failure", firstDown)
	})
}

func TestDownAtStop(t *testing.T) {
	withHost(t, func(t *testing.T, h *hookHost) {
		r := rule("up")
		r.DownAtStop = true
		h.cfg.Hooks.Servers, h.cfg.Hooks.Services = []configs.HealthHook{r}, []configs.HealthHook{r}
		h.servers.have(3)
		h.servers.fail(1)
		h.start()
		h.soon("start", firstDown)
		h.servers.have(2)
		h.soon("deleted", "down it was deleted from the table"+service+" 10.8.0.3:80")
		h.stop()
		h.expect("stop", "down the agent stops"+service+" 10.8.0.2:80", "down the agent stops"+service)
	})
}

func TestDownAtStopIsRepeatedForAService(t *testing.T) {
	withHost(t, func(t *testing.T, h *hookHost) {
		r := rule("down")
		r.DownAtStop = true
		h.cfg.Hooks.Servers, h.cfg.Hooks.Services = []configs.HealthHook{r}, []configs.HealthHook{r}
		h.servers.fail(2)
		h.start()
		h.soon("start")
		h.stop()
		h.expect("stop", "down the agent stops"+service)
	})
}

func TestRulesThatNameSomething(t *testing.T) {
	withHost(t, func(t *testing.T, h *hookHost) {
		second, third, other := rule("up"), rule("up"), rule("up")
		second.Service, second.Server = web, server(2)
		third.Server = netip.AddrPortFrom(server(3).Addr(), 0)
		other.Service = ipvs.ServiceMarked(ipvs.IPv4, 7)
		h.cfg.Hooks.Servers, h.cfg.Hooks.Services = []configs.HealthHook{second, third}, []configs.HealthHook{other}
		h.start()
		defer h.stop()
		h.servers.fail(2)
		h.soon("both fail", secondDown)
		h.shows("hooks.servers[1] never runs: the table has no server 10.8.0.3; correct or delete the entry, and 1 more")
		h.servers.have(3)
		h.soon("a third")
		h.shows("hooks.services[0] never runs: the table has no service " + other.Service.String())
	})
}

func TestFailuresOfServerCommands(t *testing.T) {
	withHost(t, func(t *testing.T, h *hookHost) {
		h.cfg.Hooks.Servers = []configs.HealthHook{rule("up")}
		h.commands.fail(errors.New("exit status 3"))
		h.start()
		defer h.stop()
		h.servers.fail(2)
		h.soon("both fail", firstDown, secondDown)
		time.Sleep(time.Minute)
		h.expect("no second try")
		h.shows("hooks.servers[0].down for 10.8.0.2:80 of tcp://10.9.0.100:80: exit status 3; 1 more")
		h.commands.fail(fmt.Errorf("no checker: %w", health.ErrNoResult))
		h.servers.fail(0)
		h.soon("without a checker", firstUp)
		h.commands.fail(nil)
		time.Sleep(retry)
		h.soon("with one", firstUp, secondUp)
		h.shows("")
	})
}

// TestStorm lets 10,000 servers flap while each command takes a second.
func TestStorm(t *testing.T) {
	withHost(t, func(t *testing.T, h *hookHost) {
		h.cfg.Hooks.Servers, h.cfg.Hooks.Active = []configs.HealthHook{rule("up")}, []string{"/bin/active"}
		h.commands.takes = time.Second
		h.servers.have(10_000)
		h.servers.fail(10_000)
		h.start()
		defer h.stop()
		time.Sleep(maxBacklog + poll)
		h.shows("more than a minute behind")
		h.commands.mu.Lock()
		ran := len(h.commands.started)
		h.commands.started = nil
		h.commands.mu.Unlock()
		h.add(events.Active, "e1")
		h.expect("a failover", "active e1")
		for range 20 {
			h.servers.fail(0)
			h.servers.fail(10_000)
		}
		h.servers.fail(0)
		time.Sleep(3 * time.Minute)
		var want []string
		for i := range ran {
			want = append(want, "up it passes its checks"+service+" "+server(i+1).String())
		}
		h.expect("only those that were told down", want...)
		h.shows("")
	})
}

func TestOnlyTheNewState(t *testing.T) {
	withHost(t, func(t *testing.T, h *hookHost) {
		c := &h.cfg.Hooks
		c.Active, c.Standby, c.Fault, c.SkipStandby = []string{"/bin/active"}, []string{"/bin/standby"}, []string{"/bin/fault"}, true
		h.start()
		h.soon("start", "standby start")
		h.add(events.Active, "e1")
		h.soon("active", "active e1")
		h.lacks.Store("eth1")
		h.add(events.Standby, "e2")
		h.soon("fault", "fault eth1")
		h.lacks.Store("")
		h.soon("its end", "standby the fault has ended")
		h.stop()
		c.Stop = []string{"/bin/stop"}
		h.start()
		h.soon("restart", "standby start")
		h.add(events.Active, "e3")
		h.soon("active", "active e3")
		h.stop()
		h.expect("stop", "stop end")
	})
}

func TestSeveralCommands(t *testing.T) {
	withHost(t, func(t *testing.T, h *hookHost) {
		h.cfg.Hooks.Standby, h.cfg.Hooks.Then = []string{"/bin/standby"}, map[string][][]string{"standby": {{"/missing"}, {"/last"}}}
		h.commands.errs = map[string]error{`["/missing"]`: health.ErrNoResult}
		h.start()
		defer h.stop()
		h.expect("start", "standby start", `standby start by ["/missing"]`, `standby start by ["/last"]`)
		h.soon("only the one that did not start", `standby start by ["/missing"]`)
		h.shows("hooks.standby: command 2, /missing: ")
	})
}
