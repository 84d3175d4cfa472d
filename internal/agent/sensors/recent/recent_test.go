package recent

import (
	"context"
	"io"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/reconcile"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/syncd/conns"
)

const (
	web    = "tcp://10.9.0.100:80"
	list   = "tcp://10.9.0.101:80,443"
	mark   = "fwmark://7"
	tables = `
checks: {path: {tcp: {}, through: service}}
services:
- {service: "tcp://10.9.0.100:80", checks: [path], destinations: [10.8.0.21]}
- {service: "tcp://10.9.0.101:80,443", destinations: [10.8.0.21]}
- {service: "fwmark://7", destinations: [10.8.0.21]}`
)

var director = netip.MustParseAddr("10.9.0.12")

// A host has the same counters for each service.
type host struct {
	*Watcher
	t       *testing.T
	table   ipvs.Table
	scan    notify.Value[reconcile.Status]
	stats   ipvs.Stats
	entries []conns.Connection
	readErr error
	reads   int
}

func newHost(t *testing.T) *host {
	h := &host{t: t}
	doc, err := configs.ParseTable([]byte(tables), "table")
	if err == nil {
		h.table, err = doc.Table()
	}
	if err != nil {
		t.Fatal(err)
	}

	h.scan.Set(reconcile.Status{})
	h.Watcher = New(Config{
		Kernel: h, Scans: h, Connections: h.each,
		Table:      func() ipvs.Effective { return ipvs.Effective{}.WithTable(h.table) },
		Carries:    func(ipvs.Table, ipvs.ServiceKey) bool { return true },
		IsDirector: func(a netip.Addr) bool { return a == director },
	})
	go h.Run(t.Context())
	return h
}

func (h *host) Status() reconcile.Status { return *h.scan.Get() }
func (h *host) Changed() <-chan struct{} { return h.scan.Changed() }

func (h *host) Service(context.Context, ipvs.ServiceKey) (ipvs.ServiceEntry, error) {
	return ipvs.ServiceEntry{Stats: h.stats}, nil
}

func (h *host) Destinations(context.Context, ipvs.ServiceKey) ([]ipvs.DestinationEntry, error) {
	var d ipvs.DestinationEntry
	for _, c := range h.entries {
		if c.Flags&conns.Inactive == 0 {
			d.ActiveConnections++
		} else {
			d.InactiveConnections++
		}
	}
	return []ipvs.DestinationEntry{d}, nil
}

func (h *host) each(_ context.Context, each func(*conns.Connection) error) error {
	h.reads++
	for _, c := range h.entries {
		if err := each(&c); err != nil {
			return err
		}
	}
	return h.readErr
}

// pass lets time pass, with a scan after each 10 s.
func (h *host) pass(d time.Duration) {
	for range d / (10 * time.Second) {
		time.Sleep(10 * time.Second)
		traffic := ipvs.Traffic{}
		for s := range h.table.Services() {
			traffic[h.table.KernelKey(s.Key)] = ipvs.ServiceTraffic{Totals: ipvs.Totals{InPackets: h.stats.InPackets}}
		}
		h.scan.Set(reconcile.Status{Traffic: traffic, LastFull: time.Now()})
		synctest.Wait()
	}
}

func (h *host) want(what string, lost bool, service string, takers ...string) {
	h.t.Helper()
	var keys []ipvs.ServiceKey
	for _, text := range append(takers, service) {
		key, err := ipvs.ParseServiceKey(text)
		if err != nil {
			h.t.Fatal(err)
		}
		keys = append(keys, key)
	}

	answer, err := h.Answer(h.t.Context(), []impact.Cutoff{{Service: keys[len(takers)], Takers: keys[:len(takers)]}})
	if err != nil || slices.Contains(answer.Lost, 0) != lost {
		h.t.Errorf("%s: %+v, %v; want a loss: %v", what, answer, err, lost)
	}
}

// closed returns a closed connection that has been silent for that many seconds.
func closed(to string, silence uint32) conns.Connection {
	return conns.Connection{
		Protocol: uint8(ipvs.TCP), Flags: conns.Inactive, Timeout: 120, Left: 120 - silence,
		Client: netip.MustParseAddrPort("10.9.0.50:4000"), Virtual: netip.MustParseAddrPort(to), Server: netip.MustParseAddrPort("10.8.0.21:80"),
	}
}

func TestClientsThatLeaveNoEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost(t)
		h.stats.InPackets = 500
		h.want("old totals", false, web)
		h.pass(10 * time.Second)
		h.want("old totals after a scan", false, web)

		h.stats.InPackets++
		h.want("a packet since the scan", true, web)
		h.want("a packet for an unknown port", true, list, "tcp://10.9.0.101:80")
		h.pass(60 * time.Second)
		h.want("a minute later", true, web)
		h.pass(20 * time.Second)
		h.want("idle", false, web)

		if remembered := len(h.counters.Load().moved); h.reads+remembered > 0 {
			t.Errorf("%d reads of the connection table, and %d idle services in memory", h.reads, remembered)
		}
	})
}

func TestClientsInTheConnectionTable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost(t)
		h.pass(10 * time.Second)

		h.entries = []conns.Connection{closed("10.9.0.100:80", 59)}
		h.want("a former owner's client", true, web)
		h.entries[0].Client = netip.AddrPortFrom(director, 4000)
		h.want("a probe", false, web)
		h.entries = []conns.Connection{closed("10.9.0.100:80", 61), closed("10.9.0.101:80", 1)}
		h.want("an earlier client", false, web)

		h.want("the port stays", false, list, "tcp://10.9.0.101:80")
		h.want("the port leaves", true, list, "tcp://10.9.0.101:443")
		h.entries = append(h.entries, closed("10.9.0.101:443", 100))
		h.entries[2].Flags = 0
		h.want("a silent session", true, list, "tcp://10.9.0.101:80")

		h.entries = []conns.Connection{closed("10.9.0.102:80", 1)}
		h.entries[0].Mark = 7
		h.want("a mark", true, mark)
		h.want("a service takes the mark's clients", false, mark, "tcp://10.9.0.102:80")
		h.entries = append(h.entries, closed("10.9.0.100:80", 1))
		h.entries[1].Guessed = true
		h.want("another service has the same server", false, mark, "tcp://10.9.0.102:80")
		h.readErr = io.EOF
		h.want("a table that cannot be read", true, mark, "tcp://10.9.0.102:80")
	})
}
