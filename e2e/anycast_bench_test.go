package e2e_test

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// BenchmarkAnycast measures several numbers of active directors, and prints a table for docs/reference/measurements.md. It fails
// if a host loss breaks a connection despite sync.
func BenchmarkAnycast(b *testing.B) {
	timed(b)
	var f figureTable
	defer f.print(b, "directors")
	for _, count := range []int{2, 4, 8} {
		b.Run(fmt.Sprint(count), func(b *testing.B) {
			slacken(b)
			a := newLab(b, withDirectors(count), anycast(5), slowly) // all share one processor
			add := func(what, format string, args ...any) { f.add(b, what, fmt.Sprint(count), format, args...) }
			a.startWith(edge("") + tunnelled("tcp", echoPort, byLoad, 1))
			// The lost director misses the end of a session. If a new one got its port, it would meet the old
			// entry there, whose server is deleted. So all sessions keep their ports until here.
			first := a.measureLoss(add, "`wlc` with sync", "", byLoad)
			for _, s := range slices.Concat(first, a.measureLoss(add, "`mh` without sync", withoutSync, byFlow)) {
				s.Close()
			}
			a.measureSyncCPU(b, add)
		})
	}
}

// measureLoss opens connections, changes the servers, opens more, and disconnects a director when the last is safeAge old.
func (l *lab) measureLoss(add func(what, format string, args ...any), name, settings, scheduler string) []session {
	const old, young = 270, 30
	l.apply(settings + echoes("", scheduler, 1, 1, 1, 1))
	l.awaitAnycast(l.directors...)
	sessions := l.openMany(old)
	l.apply(settings + echoes("", scheduler, 0, 1, 1, 1, 1))
	lost := l.awaitLeader()
	flows := l.flowsDuring(12*len(l.directors), 20*time.Millisecond, func() {
		for range young / 2 {
			time.Sleep(20 * time.Millisecond)
			sessions = append(sessions, l.openMany(2)...)
		}
		l.mature(sessions)
		l.changePort(lost.ns, "eth0", netlink.LinkSetDown)
		l.awaitRoute(l.but(lost)...)
	})
	broken, why := dead(sessions)
	add("broken by a host loss, "+name, "%d of %d", len(broken), len(sessions))
	if settings == "" {
		add("longest silence of a flow", "%s", milliseconds(flows.silence))
		if why != nil || flows.lost == 0 {
			l.logs()
			l.t.Errorf("flows: %+v, want some loss; connections: %v", flows, why)
		}
		if flows.silence > silenceLimit {
			missed(l.t, "a flow was silent for %v, more than %v", flows.silence, silenceLimit)
		}
	}
	l.net().Cable(lost.ns, true)
	l.awaitState(api.GroupServing, l.directors...)
	return sessions
}

// measureSyncCPU sends new UDP flows, which make one sync record each, with and without sync. The
// time with sync is long, because a short one measures how many comparisons of the tables happen to fall into it.
func (l *lab) measureSyncCPU(b *testing.B, add func(what, format string, args ...any)) {
	const every, discardPort = 10 * time.Millisecond, 9
	const ports, timeouts = 60_000, "timeouts: {udp: 30s}\n" // a flow has expired before its port is used again
	rate := 1000
	if len(l.directors) > 4 {
		rate = 100 // more would fill the one processor that all share
	}
	to := netip.AddrPortFrom(anycastVIPs[0], discardPort)
	flows := 0
	churn := func(lasts time.Duration) {
		err := netlab.Enter(l.client, func() error {
			for began, at := time.Now(), time.Duration(0); at < lasts; at += every {
				time.Sleep(time.Until(began.Add(at)))
				for range rate / int(time.Second/every) {
					flows++
					conn, err := net.DialUDP("udp", &net.UDPAddr{IP: net.IPv4(10, 6, 0, 1), Port: 1024 + flows%ports}, net.UDPAddrFromAddrPort(to))
					if err != nil {
						return err
					}
					_, _ = conn.Write([]byte{0})
					_ = conn.Close()
				}
			}
			return nil
		})
		must(b, err)
	}
	measure := func(settings string, lasts time.Duration) (all float64, agents []float64) {
		l.apply(settings + timeouts + edge("") + tunnelled("udp", discardPort, byFlow, 1, 1, 1, 1))
		l.awaitAnycast(l.directors...)
		time.Sleep(3 * time.Second)
		var before []time.Duration
		for _, n := range l.directors {
			before = append(before, n.processorTime())
		}
		all = busyShare(b, func() { churn(lasts) })
		for i, n := range l.directors {
			agents = append(agents, float64(n.processorTime()-before[i])/float64(lasts))
		}
		return all, agents
	}
	without, agentsWithout := measure(withoutSync, 10*time.Second)
	with, agents := measure("", 2*time.Minute)
	time.Sleep(3 * time.Second) // for the kernel's counters
	var shares []string
	for i, n := range l.directors {
		agents[i] -= agentsWithout[i]
		shares = append(shares, fmt.Sprintf("%.1f", 100*float64(n.scheduled(ipvs.UDP, to))/float64(flows)))
	}
	add("each director's share of the flows", "%s %% of %d", strings.Join(shares, ", "), flows)
	add("CPU for sync, mean of a director with its kernel", "%.1f %% at %d flows/s", 100*(with-without)/float64(len(l.directors)), rate)
	add("CPU for sync in each agent", "%.1f to %.1f %%", 100*slices.Min(agents), 100*slices.Max(agents))
	if b.Logf("the processor was %.0f %% busy", 100*with); with > 0.9 {
		missed(b, "the processor was over 90 %% busy, so the figures for the cost of sync are void")
	}
}
