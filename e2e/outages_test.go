package e2e_test

import (
	"net"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/api"
	netlab "github.com/ipvs-ha/ipvs-ha/internal/lab"
	"github.com/ipvs-ha/ipvs-ha/internal/testenv"
)

// TestOutagesLeaveEvents has a program that listens elsewhere, one that is dead on both directors, and a dead owner.
func TestOutagesLeaveEvents(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	t.Parallel()
	p := newLab(t, aPair, echoedVIPs, slowly)
	kill := map[*node]func(){}
	for _, n := range p.nodes {
		kill[n] = n.daemon("missed-" + n.name)
		n.config += "track: [{process: missed-" + n.name + "}]\n"
		must(t, netlab.Enter(n.ns, func() error {
			socket, err := net.Listen("tcp", "127.0.0.1:2")
			if err == nil {
				t.Cleanup(func() { socket.Close() })
			}
			return err
		}))
	}
	a, b := p.startWatched()
	b.awaitStatus("a program listens on 127.0.0.1:2, but not on the VIP")
	b.awaitCheck()
	restart := func(n *node) {
		must(t, os.Remove(filepath.Join(p.dir, "missed-"+n.name)))
		n.daemon("missed-" + n.name)
	}
	covered := func(at time.Time) {
		p.await("the end of the outage", func() error {
			events, err := b.events()
			for _, e := range events.Events {
				if e.Kind == api.EventOutageEnded && e.Since.Before(at) && e.Time.After(at) {
					return nil
				}
			}
			return unless(false, "%+v, %v", events, err)
		})
	}

	kill[b]()
	p.awaitEligible(b, "no process")
	kill[a]()
	b.awaitEvent(a.name, api.EventOutage, "no process missed-"+a.name)
	dead := time.Now()
	restart(a)
	covered(dead)
	restart(b)
	p.awaitEligible(b, "")

	a, b = p.awaitCalm()
	a.kill(syscall.SIGKILL)
	covered(b.awaitEvent(b.name, "active", a.name+" stopped answering").Time.Add(-100 * time.Millisecond))
	t.Log(b.mustHA("events"))
}
