package unserved

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/handshakes"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/serverprobe"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/syncd/conns"
)

// States of TCP connections in the kernel.
const established, halfOpen, finished = 1, 3, 4

// A world is a director with one service, and a Watcher of it.
type world struct {
	*Watcher
	t       *testing.T
	service ipvs.Service
	verdict ipvs.Verdict
	moved   bool

	counters      []ipvs.DestinationTraffic
	connections   []conns.Connection
	deaf          map[netip.AddrPort]bool // to the probe
	unreadable    error
	readTakes     time.Duration
	probes, reads atomic.Int32
}

func inWorld(t *testing.T, name string, servers int, test func(*world)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			w := &world{t: t, service: ipvs.Service{Key: web, Scheduler: "rr", Checks: "tcp"}, deaf: map[netip.AddrPort]bool{}}
			for i := range servers {
				at := netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, 0, byte(i + 1)}), 80)
				w.service.Destinations = append(w.service.Destinations, ipvs.Destination{Addr: at, Forward: ipvs.DRoute, Weight: 1})
				w.counters = append(w.counters, ipvs.DestinationTraffic{Addr: at})
			}
			w.Watcher = New(Config{
				Table: w.table, Connections: w.each, Logger: slog.New(slog.DiscardHandler),
				Carries:    func(ipvs.Table, ipvs.ServiceKey) bool { return !w.moved },
				IsDirector: func(netip.Addr) bool { return false },
			})
			w.probe = func(_ context.Context, s *suspect) serverprobe.Finding {
				w.probes.Add(1)
				if w.deaf[s.probe.Addr] {
					return serverprobe.Finding{Code: fault.ServerSetup, Message: "no VIP"}
				}
				return serverprobe.Finding{}
			}
			w.scan()
			test(w)
		})
	})
}

func (w *world) table() ipvs.Effective {
	s := w.service
	s.Destinations = slices.Clone(s.Destinations)
	return ipvs.Effective{}.WithTable(ipvs.TableOf(s)).WithVerdicts(ipvs.ServiceVerdict{Key: web, Verdict: w.verdict})
}

func (w *world) each(_ context.Context, each func(*conns.Connection) error) error {
	w.reads.Add(1)
	time.Sleep(w.readTakes)
	for i := range w.connections {
		_ = each(&w.connections[i])
	}
	return w.unreadable
}

// open adds connections to a server.
func (w *world) open(server, count int, state uint16) {
	c := &w.counters[server]
	for range count {
		client := netip.AddrPortFrom(netip.MustParseAddr("198.51.100.1"), uint16(1024+len(w.connections)))
		w.connections = append(w.connections, conns.Connection{
			Protocol: uint8(ipvs.TCP), State: state, Client: client, Virtual: netip.AddrPortFrom(web.Addr, web.Port), Server: c.Addr, Local: true,
		})
		c.ActiveConnections++
		c.Connections++
		c.InPackets += 3
	}
}

func (w *world) scan() { w.scanAfter(10 * time.Second) }

func (w *world) scanAfter(pause time.Duration) {
	time.Sleep(pause)
	service := ipvs.ServiceTraffic{Destinations: slices.Clone(w.counters), Entries: uint64(len(w.connections))}
	w.look(w.t.Context(), ipvs.Traffic{web: service}, time.Now())
}

// breakServers makes servers fail until they are reported.
func (w *world) breakServers(servers ...int) {
	for range 2 {
		for _, i := range servers {
			w.deaf[w.counters[i].Addr] = true
			w.open(i, 2, halfOpen)
		}
		w.scan()
	}
}

// reports compares the codes of the faults, and whether some or all clients are unserved.
func (w *world) reports(want string) {
	w.t.Helper()
	var got []string
	faults, services := w.Report()
	for _, f := range faults {
		got = append(got, fmt.Sprintf("%s*%d", f.Code, f.More+1))
		if f.Service != web {
			w.t.Errorf("the subject of %+v is not the service", f)
		}
	}
	for _, s := range services {
		got = append(got, map[bool]string{false: "some", true: "all"}[s.All])
	}
	if strings.Join(got, " ") != want {
		w.t.Errorf("the report is %q, want %q", got, want)
	}
}

func (w *world) hasCost(probes, reads int32) {
	w.t.Helper()
	if w.probes.Load() != probes || w.reads.Load() != reads {
		w.t.Errorf("%d probes and %d reads, want %d and %d", w.probes.Load(), w.reads.Load(), probes, reads)
	}
}

func TestBrokenServers(t *testing.T) {
	inWorld(t, "beside old connections, until the repair", 2, func(w *world) {
		w.open(0, 50, finished)
		for range 4 {
			w.scan()
		}
		broke := time.Now()
		w.breakServers(0)
		w.reports("server-setup*1 some")
		for range 40 {
			w.scan()
		}
		w.reports("server-setup*1 some")
		if _, services := w.Report(); len(services) != 1 || services[0].AgeMS != time.Since(broke).Milliseconds() {
			w.t.Errorf("%+v after %v", services, time.Since(broke))
		}
		clear(w.deaf)
		w.scan()
		w.reports("")
	})
	inWorld(t, "one connection a minute", 1, func(w *world) {
		w.deaf[w.counters[0].Addr] = true
		for range enough {
			w.reports("")
			w.open(0, 1, halfOpen)
			for range 6 {
				w.scan()
			}
		}
		w.reports("server-setup*1 all")
	})
	inWorld(t, "more than one scan may probe", 2*maxProbes, func(w *world) {
		var all []int
		for i := range w.counters {
			all = append(all, i)
		}
		w.breakServers(all...)
		w.hasCost(2*maxProbes, 2)
		w.breakServers(all...)
		w.reports("server-setup*16 all")
	})
	for name, change := range map[string]func(*world){
		"weight 0":        func(w *world) { w.service.Destinations[0].Weight = 0 },
		"deleted":         func(w *world) { w.service.Destinations = nil },
		"another method":  func(w *world) { w.service.Destinations[0].Forward = ipvs.Masq },
		"the check fails": func(w *world) { w.verdict.Shares = []ipvs.Share{{Address: w.counters[0].Addr}} },
		"the group moves": func(w *world) { w.moved = true },
		"a client is served": func(w *world) {
			w.open(0, 1, established)
			w.open(0, 1, halfOpen)
			w.open(0, 1, established)
			w.scan()
		},
	} {
		inWorld(t, "until "+name, 1, func(w *world) {
			w.breakServers(0)
			w.reports("server-setup*1 all")
			change(w)
			w.reports("")
		})
	}
}

func TestFloodOfReportedServer(t *testing.T) {
	flooded := func(name string, test func(*world)) {
		inWorld(t, name, 2, func(w *world) {
			w.readTakes = 500 * time.Millisecond
			w.breakServers(0)
			for range 3 {
				w.open(0, 100, halfOpen)
				w.scan()
			}
			w.reports("server-setup*1 some")
			w.hasCost(5, 2)

			test(w)
		})
	}

	flooded("a repair is noticed at once", func(w *world) {
		clear(w.deaf)
		w.scan()
		w.reports("")
	})
	flooded("another failure is noticed at once", func(w *world) {
		for range 2 {
			w.open(0, 100, halfOpen)
			w.deaf[w.counters[1].Addr] = true
			w.open(1, 2, halfOpen)
			w.scan()
		}
		w.reports("server-setup*2 all")
	})
	flooded("a served client is noticed within a minute", func(w *world) {
		w.open(0, 1, established)
		for range 3 {
			w.open(0, 100, halfOpen)
			w.scan()
		}
		w.reports("")
	})
}

func TestWorkingServices(t *testing.T) {
	inWorld(t, "one server", 1, func(w *world) {
		works := func(when string, want bool) {
			t.Helper()
			if got := slices.Contains(w.Working(), web); got != want {
				w.t.Errorf("%s, the service works: %t", when, got)
			}
		}
		w.scan()
		works("without traffic", false)
		w.deaf[w.counters[0].Addr] = true
		w.open(0, 2, halfOpen)
		w.scan()
		works("before the server is reported", false)
		w.breakServers(0)
		works("with a broken server", false)
		clear(w.deaf)
		for range 2 {
			w.open(0, 2, established)
			w.scan()
		}
		works("after the repair", true)
		w.moved = true
		w.open(0, 2, established)
		w.scan()
		works("after a move", false)
	})
}

func TestLastingConnectionsShowThatAServiceWorks(t *testing.T) {
	for name, firewall := range map[string]bool{"a pool of connections": false, "the same, and a firewall": true} {
		inWorld(t, name, 1, func(w *world) {
			w.deaf[w.counters[0].Addr] = firewall
			w.open(0, 20, established)
			for scan := range 2 { // the second may follow the examination at once
				if w.scan(); !slices.Contains(w.Working(), web) {
					w.t.Errorf("the service does not work at scan %d", scan)
				}
			}
		})
	}
	inWorld(t, "a flood, and a firewall", 1, func(w *world) {
		w.deaf[w.counters[0].Addr] = true
		for range 2 {
			w.open(0, 100, halfOpen)
			w.open(0, 3, established)
			w.scan()
		}
		if !slices.Contains(w.Working(), web) {
			w.t.Error("the service does not work")
		}
	})
}

func TestFailedProbeIsNoSignOfAWorkingService(t *testing.T) {
	for name, prepare := range map[string]func(*world){
		"beside the last owner's connections": func(w *world) {
			w.connections = slices.Repeat([]conns.Connection{{
				Protocol: uint8(ipvs.TCP), State: established, Virtual: netip.AddrPortFrom(web.Addr, web.Port), Server: w.counters[0].Addr,
			}}, 20)
		},
		"connections cannot be read": func(w *world) { w.unreadable = errors.New("too many") },
		"the probe cannot be sent": func(w *world) {
			w.probe = func(_ context.Context, s *suspect) serverprobe.Finding {
				if w.deaf[s.probe.Addr] {
					return serverprobe.Finding{Code: fault.Unchecked, Message: "too many open files"}
				}
				return serverprobe.Finding{}
			}
		},
	} {
		inWorld(t, name, 1, func(w *world) {
			prepare(w)
			w.deaf[w.counters[0].Addr] = true
			for scan := range 6 {
				w.open(0, 2, halfOpen)
				if w.scan(); len(w.Working()) > 0 {
					w.t.Errorf("the service works at scan %d", scan)
				}
			}
			clear(w.deaf)
			w.open(0, 2, established)
			if w.scan(); len(w.Working()) == 0 {
				w.t.Error("the service does not work after the repair")
			}
		})
	}
}

func TestNoFalseAlarm(t *testing.T) {
	inWorld(t, "without traffic", 2, func(w *world) {
		w.deaf[w.counters[0].Addr] = true
		w.scan()
		w.hasCost(0, 0)
	})
	for name, c := range map[string]struct {
		prepare       func(*world)
		served        int // beside 100 half-open ones, before each scan
		probes, reads int32
	}{
		"a flood":                    {func(w *world) { clear(w.deaf) }, 0, 2, 0},
		"a flood, and a firewall":    {func(*world) {}, 3, 4, 4},
		"a standby":                  {func(w *world) { w.moved = true }, 0, 0, 0},
		"connections cannot be read": {func(w *world) { w.unreadable = errors.New("too many") }, 0, 2, 2},
	} {
		inWorld(t, name, 1, func(w *world) {
			w.deaf[w.counters[0].Addr] = true
			c.prepare(w)
			for range 6 {
				w.open(0, 100, halfOpen)
				w.open(0, c.served, established)
				w.scan()
				w.reports("")
			}
			w.hasCost(c.probes, c.reads)
		})
	}
}

func TestOpenConnectionsSpeakForAServer(t *testing.T) {
	for name, local := range map[string]bool{"a scan, and a firewall": true, "the same after a move": false} {
		inWorld(t, name, 1, func(w *world) {
			w.open(0, 20, established)
			for i := range w.connections {
				w.connections[i].Local = local
			}
			for range 4 {
				w.breakServers(0)
				w.reports("")
			}
			w.open(0, 20, halfOpen)
			for range 3 {
				w.breakServers(0)
			}
			w.reports("server-setup*1 all")

			w.connections = w.connections[:20] // the half-open ones expire
			w.breakServers(0)
			w.reports("server-setup*1 all")
		})
	}
}

func TestDirectorsGetNoProbe(t *testing.T) {
	inWorld(t, "with snat", 1, func(w *world) {
		w.cfg.IsDirector = func(netip.Addr) bool { return true }
		w.service.SNAT = ipvs.SNAT{Address: web.Addr}
		w.service.Destinations[0].Forward = ipvs.Masq
		w.breakServers(0)
		w.hasCost(0, 0)
	})
}

func TestScanWithOldTotals(t *testing.T) {
	inWorld(t, "near the limit", 1, func(w *world) {
		w.service.Destinations[0].Upper = 100
		w.open(0, 90, finished)
		w.scan()
		w.counters[0].Connections += 20 // as many have expired
		w.counters[0].InPackets += 100
		w.scan()
		w.scanAfter(time.Second)
		w.reports("")
	})
}

func TestFullService(t *testing.T) {
	inWorld(t, "until a limit is raised", 3, func(w *world) {
		servers := w.service.Destinations
		servers[0].Upper, servers[1].Upper, servers[2].Weight = 2, 2, 0
		w.open(0, 2, established)
		w.scan()
		w.reports("")
		w.open(1, 2, established)
		w.scan()
		w.reports("servers-full*1 all")
		servers[1].Upper = 3
		w.reports("")
	})
	inWorld(t, "beside a broken server", 2, func(w *world) {
		w.service.Destinations[1].Upper = 2
		w.open(1, 2, established)
		w.breakServers(0)
		w.reports("server-setup*1 servers-full*1 all")
	})
}

// loseClients opens connections to a server that the director has seen fail.
func (w *world) loseClients(server int, measured *handshakes.Service) {
	w.open(server, 3, halfOpen)
	measured.Lost = append(measured.Lost, w.connections[len(w.connections)-1].Client)
}

func TestClientsOverruleTheProbe(t *testing.T) {
	measure := func(w *world) *handshakes.Service {
		measured := &handshakes.Service{Fails: true}
		w.cfg.Measured = func() map[ipvs.ServiceKey]handshakes.Service {
			return map[ipvs.ServiceKey]handshakes.Service{web: *measured}
		}
		return measured
	}

	inWorld(t, "replies that a director drops", 2, func(w *world) {
		measured := measure(w)
		for range 2 {
			w.loseClients(0, measured)
			w.loseClients(1, measured)
			w.scan()
		}
		w.reports("server-silent*2 all")
		if faults, _ := w.Report(); !strings.Contains(faults[0].Remedy, "accept_local=1") {
			t.Errorf("the remedy is %q", faults[0].Remedy)
		}

		measured.Completed = time.Now().Add(time.Second)
		w.reports("")
	})

	inWorld(t, "one server, while the totals stand still", 2, func(w *world) {
		measured := measure(w)
		for range 2 {
			w.loseClients(0, measured)
			w.open(1, 3, finished)
			for i := range w.counters {
				w.counters[i].Connections, w.counters[i].InPackets = 0, 0
			}
			w.scan()
		}
		w.reports("server-silent*1 some")
	})

	inWorld(t, "a flood, beside a client that fails elsewhere", 1, func(w *world) {
		measure(w).Lost = []netip.AddrPort{netip.MustParseAddrPort("203.0.113.1:1")}
		for range 5 {
			w.open(0, 100, halfOpen)
			w.scan()
		}
		w.reports("")
	})
}

func TestBansAndFloodsBlameNoServer(t *testing.T) {
	serving := func(w *world) *handshakes.Service {
		measured := &handshakes.Service{Completed: time.Now()}
		w.cfg.Measured = func() map[ipvs.ServiceKey]handshakes.Service {
			return map[ipvs.ServiceKey]handshakes.Service{web: *measured}
		}
		return measured
	}

	inWorld(t, "a known client that the server has banned", 1, func(w *world) {
		measured := serving(w)
		for range 4 {
			w.loseClients(0, measured)
			w.scan()
			w.reports("")
		}
	})
	inWorld(t, "a flood of an idle server that drops the probes", 1, func(w *world) {
		measured := serving(w)
		w.breakServers(0)
		w.reports("")
		w.loseClients(0, measured)
		w.reports("server-setup*1 all")
	})
	inWorld(t, "new clients of a server that refuses the probes too", 1, func(w *world) {
		serving(w).Completed = time.Now().Add(-time.Minute)
		w.probe = func(context.Context, *suspect) serverprobe.Finding {
			return serverprobe.Finding{Code: fault.ServerSetup, Message: "no listener", Refused: true}
		}
		w.breakServers(0)
		w.reports("server-setup*1 all")
	})
	inWorld(t, "a flood with masq, and without measurement", 1, func(w *world) {
		w.service.Destinations[0].Forward = ipvs.Masq
		w.deaf[w.counters[0].Addr] = true
		flood := func(answered uint64) {
			for range 5 {
				w.open(0, 100, halfOpen)
				w.counters[0].InPackets -= 200 // each has only its SYN
				w.counters[0].OutPackets += answered
				w.scan()
			}
		}
		flood(100)
		w.reports("")
		flood(0)
		w.reports("server-setup*1 all")
	})
}
