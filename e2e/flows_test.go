package e2e_test

import (
	"context"
	"net/netip"
	"sync"
	"time"

	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
)

// A flowReport describes what several UDP flows have suffered.
type flowReport struct {
	sent, lost int
	silence    time.Duration // the longest time between two echoes of one flow
}

// flowsDuring sends a datagram at every interval on each of count flows to the anycast addresses, while do runs.
func (l *lab) flowsDuring(count int, interval time.Duration, do func()) (r flowReport) {
	l.t.Helper()
	const straggling = 2 * time.Second // an echo that takes longer is lost
	conns := make([]session, count)
	for i := range conns {
		conns[i] = &netlab.Conn{To: netip.AddrPortFrom(anycastVIPs[i%2], echoPort), UDP: true, Lossy: true}
		l.net().Do(l.client, conns[i].Dial)
		defer conns[i].Close()
	}
	ctx, stop := context.WithCancel(l.t.Context())
	defer stop()
	var sending sync.WaitGroup
	sending.Go(func() {
		for tick := time.Tick(interval); ctx.Err() == nil; <-tick {
			for _, conn := range conns {
				_ = conn.Send(patience) // a datagram that cannot be sent is lost
			}
		}
	})
	time.Sleep(5 * interval)
	do()
	time.Sleep(5 * interval)
	stop()
	ended := time.Now()
	sending.Wait()
	time.Sleep(straggling)
	for _, conn := range conns {
		s := conn.Stats()
		r = flowReport{r.sent + s.Sent, r.lost + s.Sent - s.Answered, max(r.silence, s.Silence, ended.Sub(s.Last))}
	}
	return r
}

// checkNoLoss fails the test if a flow loses a datagram while do runs.
func (l *lab) checkNoLoss(what string, do func()) {
	l.t.Helper()
	if flows := l.flowsDuring(24, 20*time.Millisecond, do); flows.lost != 0 {
		l.t.Errorf("%s has lost %d of %d datagrams", what, flows.lost, flows.sent)
	}
}
