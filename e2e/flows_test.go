package e2e_test

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"sync"
	"time"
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
	conns := make([]*net.UDPConn, count)
	for i := range conns {
		l.net().Do(l.client, func() (err error) {
			conns[i], err = net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(netip.AddrPortFrom(anycastVIPs[i%2], echoPort)))
			return err
		})
		defer conns[i].Close()
	}
	var (
		mu      sync.Mutex
		running sync.WaitGroup
		stop    = make(chan struct{})
	)
	for _, conn := range conns {
		running.Go(func() {
			for packet, last := make([]byte, 1), time.Now(); ; {
				_, err := conn.Read(packet)
				mu.Lock()
				ended := errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, net.ErrClosed)
				if ended {
					r.silence = max(r.silence, time.Since(last)-straggling)
				} else if err == nil { // not an ICMP error
					r.lost, r.silence, last = r.lost-1, max(r.silence, time.Since(last)), time.Now()
				}
				mu.Unlock()
				if ended {
					return
				}
			}
		})
	}
	running.Go(func() {
		for tick := time.Tick(interval); ; {
			for _, conn := range conns {
				_, _ = conn.Write([]byte{0})
			}
			mu.Lock()
			r.sent, r.lost = r.sent+count, r.lost+count
			mu.Unlock()
			select {
			case <-tick:
			case <-stop:
				for _, conn := range conns {
					_ = conn.SetReadDeadline(time.Now().Add(straggling))
				}
				return
			}
		}
	})
	defer running.Wait()
	defer close(stop)
	time.Sleep(5 * interval)
	do()
	time.Sleep(5 * interval)
	return r
}

// checkNoLoss fails the test if a flow loses a datagram while do runs.
func (l *lab) checkNoLoss(what string, do func()) {
	l.t.Helper()
	if flows := l.flowsDuring(24, 20*time.Millisecond, do); flows.lost != 0 {
		l.t.Errorf("%s has lost %d of %d datagrams", what, flows.lost, flows.sent)
	}
}
