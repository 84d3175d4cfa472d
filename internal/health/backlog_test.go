package health

import (
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestNoProbeStartsBehindABacklog(t *testing.T) {
	c := &commands{share: 100}
	simulate(t, c, func(p *Prober) {
		for range maxBacklog {
			p.backlog.add()
		}
		check := execCheck("disk")
		p.Set(Work{Checks: ipvs.Checks{check}, Targets: targets(check, 1)})
		time.Sleep(3 * time.Second)
		if starts := c.set(100, nil, 700*time.Millisecond); len(starts) > 0 {
			t.Errorf("probes have started at %v", starts)
		}
		for range maxBacklog {
			p.backlog.remove()
		}
		time.Sleep(800 * time.Millisecond)
		if synctest.Wait(); !only(t, p).Passing {
			t.Errorf("a probe that this host has delayed has failed: %s", only(t, p).Reason)
		}
	})
}

func TestHandshakesTakeTurns(t *testing.T) {
	p, hello, hangUp := New(Config{}), make(chan struct{}), make(chan struct{})
	server := serve(t, func(c net.Conn) { _, _ = c.Read(make([]byte, 1)); close(hello); <-hangUp })
	defer close(hangUp)
	for range cap(p.backlog.handshakes) {
		p.backlog.compute()
	}
	go p.Once(t.Context(), ipvs.Check{TLS: &ipvs.TLSCheck{}, Timeout: ipvs.Duration(time.Minute)}, Target{Address: server})
	for p.backlog.waiting.Load() == 0 {
		select {
		case <-hello:
			t.Fatal("the handshake has begun without a free processor")
		case <-time.After(time.Millisecond):
		}
	}
	p.backlog.pause()
	<-hello
	p.backlog.compute() // hangs if the handshake keeps its processor while the server is silent
	for range cap(p.backlog.handshakes) {
		p.backlog.pause()
	}
}
