package e2e_test

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/kernel"
	"github.com/ipvs-ha/ipvs-ha/syncd"
)

// A swap has two directors without agents, and a real server that echoes. The client's packets for
// the VIP go to one of the directors.
type swap struct {
	*lab
	client    string
	directors [2]*swapHost
	active    int

	mu    sync.Mutex
	conns []*swapConn
}

type swapHost struct {
	ns, mac string
	kernel  *kernel.Client
}

// swapConn is a connection of the client.
type swapConn struct {
	session
	opened time.Time // the end of the handshake
	chatty bool      // sends every 100 ms; otherwise only once
	failed atomic.Bool
}

const (
	swapVIP  = "10.9.0.100"
	swapLife = 8 * time.Second // settings of a connection
)

func newSwap(t testing.TB) *swap {
	l := &swap{lab: newLab(t)}
	for i := range l.directors {
		h := &swapHost{ns: fmt.Sprintf("%sd%d", l.prefix, i+1)}
		l.host(h.ns, fmt.Sprintf("10.9.0.%d", 11+i))
		l.run("ip", "-n", h.ns, "addr", "add", swapVIP+"/32", "dev", "lo")
		h.mac = l.net().MAC(h.ns, "eth0").String()
		h.kernel = l.kernelOf(h.ns)
		l.run("ip", "netns", "exec", h.ns, "ipvsadm", "-A", "-t", swapVIP+":80", "-s", "rr")
		l.run("ip", "netns", "exec", h.ns, "ipvsadm", "-a", "-t", swapVIP+":80", "-r", "10.9.0.21:80", "-g")
		l.directors[i] = h
	}
	server := l.prefix + "rs"
	l.host(server, "10.9.0.21")
	l.run("ip", "netns", "exec", server, "sh", "-c", "echo 1 >/proc/sys/net/ipv4/conf/all/arp_ignore; ip addr add "+swapVIP+"/32 dev lo")
	l.serve(server)
	l.client = l.prefix + "c1"
	l.host(l.client, "10.9.0.50")
	return l
}

// point sends the client's packets for the VIP to a MAC address.
func (l *swap) point(mac string) {
	l.run("ip", "-n", l.client, "neigh", "replace", swapVIP, "dev", "eth0", "lladdr", mac, "nud", "permanent")
}

// generate opens connections until ctx ends, and sends data on each of them.
func (l *swap) generate(ctx context.Context) {
	var all sync.WaitGroup
	defer all.Wait()
	tick := time.NewTicker(25 * time.Millisecond)
	defer tick.Stop()
	for i := 0; ctx.Err() == nil; i++ {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		all.Go(func() {
			conn := &netlab.Conn{To: netip.MustParseAddrPort(swapVIP + ":80"), Graceful: true}
			defer conn.Close()
			if conn.Open(l.client) != nil || conn.Established(swapLife) != nil {
				return // opened during the gap, so that it cannot get lost
			}
			c := &swapConn{session: conn, opened: time.Now(), chatty: i%4 == 0}
			l.mu.Lock()
			l.conns = append(l.conns, c)
			l.mu.Unlock()
			end := c.opened.Add(swapLife)
			for time.Now().Before(end) {
				if conn.Ping(swapLife) != nil {
					c.failed.Store(true)
					return
				}
				wait := 100 * time.Millisecond
				if !c.chatty {
					wait = time.Until(end)
				}
				time.Sleep(wait)
			}
		})
	}
}

// entries returns the connections that a director knows, by the client's address.
func (h *swapHost) entries(l *lab) map[string]bool {
	found := map[string]bool{}
	for line := range strings.Lines(l.run("ip", "netns", "exec", h.ns, "ipvsadm", "-Lcn")) {
		if f := strings.Fields(line); len(f) == 6 && f[0] == "TCP" {
			found[f[3]] = true
		}
	}
	return found
}

func (h *swapHost) daemon(t testing.TB, state ipvs.DaemonState, run bool) {
	t.Helper()
	var err error
	if run {
		err = h.kernel.StartDaemon(t.Context(), ipvs.Daemon{State: state, Interface: "eth0", SyncID: 1})
	} else {
		err = h.kernel.StopDaemon(t.Context(), state)
	}
	if err != nil {
		t.Fatalf("%s %v in %s: %v", state, run, h.ns, err)
	}
}

// BenchmarkOrderOfDaemons measures how many connections a planned change of roles loses, for each
// order of starting and stopping the sync daemons.
func BenchmarkOrderOfDaemons(b *testing.B) {
	const (
		gap = 20 * time.Millisecond // time without an owner
		lag = 30 * time.Millisecond // delay of daemons that start after the VIPs
	)
	type step func(testing.TB, *swapHost)
	start := func(s ipvs.DaemonState) step { return func(t testing.TB, h *swapHost) { h.daemon(t, s, true) } }
	stop := func(s ipvs.DaemonState) step { return func(t testing.TB, h *swapHost) { h.daemon(t, s, false) } }
	none := func(testing.TB, *swapHost) {}
	both := func(a, b step) step { return func(t testing.TB, h *swapHost) { a(t, h); b(t, h) } }
	for _, order := range []struct {
		name                string
		before, soon, later step // new active director: before it gets packets, lag after that, or FlushTime after that
		atOnce, yields      step // former active director: when its packets end, or YieldTime after that
		flushed             step // former active director: FlushTime after its packets end
	}{
		{"master, backup stopped, packets", both(start(ipvs.Master), stop(ipvs.Backup)), none, none, start(ipvs.Backup), none, stop(ipvs.Master)},
		{"backup stopped, master, packets", both(stop(ipvs.Backup), start(ipvs.Master)), none, none, start(ipvs.Backup), none, stop(ipvs.Master)},
		{"packets, both 30 ms later", none, both(start(ipvs.Master), stop(ipvs.Backup)), none, start(ipvs.Backup), none, stop(ipvs.Master)},
		{"master, packets, backup stopped 3 s later", start(ipvs.Master), none, stop(ipvs.Backup), none, start(ipvs.Backup), stop(ipvs.Master)},
		{"master, backup stopped, packets; former master stopped at once", both(start(ipvs.Master), stop(ipvs.Backup)), none, none, both(stop(ipvs.Master), start(ipvs.Backup)), none, none},
	} {
		b.Run(order.name, func(b *testing.B) {
			l := newSwap(b)
			l.directors[0].daemon(b, ipvs.Master, true)
			l.directors[1].daemon(b, ipvs.Backup, true)
			l.point(l.directors[0].mac)
			ctx, cancel := context.WithCancel(b.Context())
			var generator sync.WaitGroup
			generator.Go(func() { l.generate(ctx) })
			defer generator.Wait()
			defer cancel()
			var lost, had [2]int // entries that the new director lacks: those younger than 1 s, and the others
			resets, chatty, unsynced, fresh := 0, 0, 0, 0
			for b.Loop() {
				time.Sleep(swapLife + time.Second) // a fixed time, because the load is steady
				former, next := l.directors[l.active], l.directors[1-l.active]
				l.point("02:00:00:00:00:99")
				ended := time.Now()
				order.before(b, next)
				time.Sleep(gap - time.Since(ended))
				order.atOnce(b, former)
				l.point(next.mac)
				began := time.Now()
				time.Sleep(lag)
				order.soon(b, next)
				time.Sleep(time.Until(ended.Add(syncd.BackupDelay)))
				order.yields(b, former)
				time.Sleep(time.Until(ended.Add(syncd.FlushTime)))
				order.later(b, next)
				order.flushed(b, former)
				time.Sleep(500 * time.Millisecond)
				l.active = 1 - l.active
				theirs, ours := former.entries(l.lab), next.entries(l.lab)
				l.mu.Lock()
				for _, c := range l.conns {
					age := ended.Sub(c.opened)
					switch {
					case age > 0 && time.Since(c.opened) < swapLife:
						bin := min(int(age/time.Second), 1)
						had[bin]++
						if c.chatty {
							chatty++
							if c.failed.Load() {
								resets++
							}
						}
						if !ours[c.From.String()] {
							lost[bin]++
						}
					case c.opened.After(began) && c.opened.Before(began.Add(500*time.Millisecond)) && !c.failed.Load():
						fresh++
						if !theirs[c.From.String()] {
							unsynced++
						}
					}
				}
				l.conns = nil
				l.mu.Unlock()
			}
			b.ReportMetric(0, "ns/op")
			for name, share := range map[string][2]int{
				"%lost-young": {lost[0], had[0]}, "%lost-old": {lost[1], had[1]}, "%reset": {resets, chatty}, "%unheard": {unsynced, fresh},
			} {
				b.ReportMetric(100*float64(share[0])/float64(max(share[1], 1)), name)
			}
			b.Logf("lost, younger than 1 s %d of %d, older %d of %d; reset %d of %d that talk; unheard of %d of the %d after",
				lost[0], had[0], lost[1], had[1], resets, chatty, unsynced, fresh)
		})
	}
}
