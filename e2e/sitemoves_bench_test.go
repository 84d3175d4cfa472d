package e2e_test

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/vishvananda/netlink"

	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
)

// move transfers the VIP and loses its new owner, and adds the result to the figures.
func (s *site) move(f *figureTable, of string) {
	s.transfer()
	s.loseOwner()
	if !s.b.Failed() {
		f.add(s.b, "a transfer and a host loss", of, "all %d real and %d played connections survive", len(s.held), len(s.idle))
	}
}

// transfer moves the VIP to the standby while the load runs.
func (s *site) transfer() {
	s.holdMore()
	args := []string{"transfer", s.standby.name, "--timeout", comparing.String()}
	if s.load.group != "" {
		args = append(args, "--group", s.load.group)
	}

	s.player.moving = true
	s.during("transfer", func() error {
		out, status := s.standby.ha(args...)
		return unless(status == 0, "%s", out)
	})
	s.swap()

	// A packet makes the owner sync its connection again, so half of them stay silent until the host loss.
	s.checkSurvivors("transfer", s.idle[:len(s.idle)/2])
}

// loseOwner cuts the owner's power while the load runs, as soon as the standby says that it could take over.
func (s *site) loseOwner() {
	s.during("a standby that knows the connections", func() error {
		return retry(comparing, time.Second, func() error {
			status, err := s.standby.sees(s.standby)
			status = status.For(s.group())
			ready := status.Eligible && status.Connections != nil && status.Connections.Known
			return unless(ready, "%v; %+v; connections: %+v", err, status, status.Connections)
		})
	})
	s.holdMore()

	s.player.moving = true
	s.changePort(s.active.ns, "eth0", netlink.LinkSetDown)
	s.active.kill(syscall.SIGKILL)
	s.swap()
	s.checkSurvivors("host loss", s.idle)
}

// holdMore opens real and played connections beside the load, and returns when they are just old enough to survive.
func (s *site) holdMore() {
	s.idle = append(s.idle, s.player.open(siteHeld)...)
	s.hold()
	s.keepUp(safeAge)
}

// swap sends the load to the standby, and waits until that serves.
func (s *site) swap() {
	s.active, s.standby = s.standby, s.active
	s.player.turnTo(s.active)

	s.during("service by "+s.active.name, func() error {
		return retry(patience, loadStep, func() error {
			return netlab.Enter(s.near, func() error { return request(siteService, attemptTime) })
		})
	})
	s.player.moving = false
}

// checkSurvivors fails unless the real connections answer, and the new owner forwards a segment of each of these played ones.
func (s *site) checkSurvivors(move string, idle []played) {
	s.during("real connections after the "+move, func() error {
		_, why := dead(s.held)
		return why
	})

	// No other segment has this length. An unknown connection would get a reset, which leaves by the same interface.
	const length, together = 8, 25
	s.runIn(s.active.ns, "nft", fmt.Sprintf(
		"table ip survivors { counter seen {}; chain out { type filter hook postrouting priority 200; oif out ip length %d counter name seen; }; }", 40+length))
	changed := 0
	for batch := range slices.Chunk(idle, together) {
		for _, c := range batch {
			if now := (played{client: c.client}); s.load.method == "snat" && (!s.player.translate(&now) || now != c) {
				changed++
			}
		}
		s.player.play(batch, playedSegment{false, tcpACK, 1, 1, length})
		s.step()
	}
	s.keepUp(time.Second)

	var forwarded int
	_, count, _ := strings.Cut(s.runIn(s.active.ns, "nft", "list", "counter", "ip", "survivors", "seen"), "packets")
	_, err := fmt.Sscan(count, &forwarded)
	must(s.b, err)
	if forwarded != len(idle) || changed > 0 {
		s.logs()
		s.b.Errorf("after the %s, %s forwards %d of %d played connections, and %d have lost their translation", move, s.active.name, forwarded, len(idle), changed)
	}
}

// during runs the load until do has returned, and ends the benchmark if that fails.
func (s *site) during(what string, do func() error) {
	done := make(chan error, 1)
	go func() {
		defer close(done)
		done <- do()
	}()
	for len(done) == 0 && !s.b.Failed() {
		s.step()
	}

	if err := <-done; err != nil {
		s.logs()
		s.b.Fatalf("%s: %v", what, err)
	}
}

// retry is like await, but needs no lab and may run on any goroutine.
func retry(limit, pause time.Duration, check func() error) error {
	for began := time.Now(); ; time.Sleep(pause) {
		if err := check(); err == nil || time.Since(began) > limit {
			return err
		}
	}
}
