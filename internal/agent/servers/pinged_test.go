package servers

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica/nodetest"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/role"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/health/pinged"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

var syslogHost = pinged.Host{Address: netip.MustParseAddr("10.8.0.1")}

// pingedCluster has the directors d1 and d2, which share one replica.
type pingedCluster struct {
	*testing.T
	node   *nodetest.Node
	d1, d2 *Checker
	delay  ipvs.Seconds
}

func newPingedCluster(t *testing.T) *pingedCluster {
	c := &pingedCluster{T: t}
	c.node = nodetest.New(func(id, method string, body []byte) ([]byte, error) {
		if id != "d2" || method != peers.Pinged {
			return nil, peers.Unknown(method)
		}
		return peers.Answer(t.Context(), method, body, c.d2.Pinged)
	})
	c.node.Elect("d1", "d1")
	c.d1, c.d2 = c.checker("d1", t.TempDir()), c.checker("d2", "")
	c.apply("{udp: {}}", "10.8.0.1")
	return c
}

func (c *pingedCluster) checker(name, dir string) *Checker {
	return NewChecker(Config{Name: name, DataDir: dir, Node: nodeWithID{c.node, name}, Replica: c.node.Replica, Logger: slog.New(slog.DiscardHandler)})
}

func (c *pingedCluster) apply(check, server string) {
	c.Helper()
	text := fmt.Sprintf(`{vips: [], checks: {log: %s}, services: [{service: "udp://10.9.0.1:514", checks: [log], delete_delay: %s, destinations: [{address: "%s:514"}]}]}`, check, c.delay, server)
	doc, err := configs.ParseTable([]byte(text), "table")
	if err == nil {
		_, err = c.node.Replica.Write(c.Context(), api.Write{ID: fmt.Sprint("w", c.revision()), Replace: &doc, Wait: api.WaitNone, Force: true})
	}
	if err != nil {
		c.Fatal(err)
	}
}

func (c *pingedCluster) revision() uint64 { return c.node.Replica.State().Revision() }

// round does what keepPinged does for one change.
func (c *pingedCluster) round(d *Checker) {
	unheard := prunePinged(d.pinged, c.node.Replica.State(), d.pruned.Swap(c.revision()))
	d.borrowPinged(c.Context(), c.revision(), unheard)
}

func (c *pingedCluster) lose(d *Checker) {
	c.round(d)
	d.pinged.Set(syslogHost, pinged.Answers)
	d.pinged.Set(syslogHost, pinged.Lost)
}

func (c *pingedCluster) expect(when string, h pinged.Host, want bool) {
	c.Helper()
	c.round(c.d1)
	if got := c.d1.pinged.Of(h); got.Expected() != want {
		c.Errorf("%s: the state is %d, but that silence counts must be %v", when, got, want)
	}
}

// restart stores the memory of d1, calls stopped, and starts d1 again.
func (c *pingedCluster) restart(stopped func()) {
	if err := c.d1.storePinged(c.Context(), &pingedRecord{}, c.revision()); err != nil {
		c.Fatal(err)
	}
	stopped()
	c.d1 = c.checker("d1", strings.TrimSuffix(c.d1.pingedPath, pingedFile))
	c.d1.pruned.Store(c.d1.loadPinged().Revision)
}

func TestALostHostStaysLost(t *testing.T) {
	c := newPingedCluster(t)
	c.lose(c.d1)
	c.apply("{udp: {send: x}}", "10.8.0.1")
	c.expect("after another payload", syslogHost, true)
	c.restart(func() { c.apply("{udp: {send: y}}", "10.8.0.1"); c.apply("{udp: {}}", "10.8.0.1") })
	c.expect("after a restart", syslogHost, true)
	c.lose(c.d1)
	c.apply("{udp: {}, mark: 7}", "10.8.0.1")
	marked := pinged.Host{Address: syslogHost.Address, Mark: 7}
	c.expect("on another path", marked, true)
	c.restart(func() {})
	c.expect("after a second restart", marked, true)
	if all := c.d1.pinged.All(); len(all) != 1 {
		t.Errorf("the memory exceeds the table: %v", all)
	}
}

func TestALostHostIsRememberedWithinItsDelay(t *testing.T) {
	c := newPingedCluster(t)
	c.delay = 300
	c.lose(c.d1)
	for _, successor := range []string{"10.8.0.2", "10.8.0.3"} {
		c.apply("{udp: {}}", successor)
		c.expect("while it is deleted", syslogHost, true)
	}
	c.apply("{udp: {}}", "10.8.0.1")
	c.expect("after it was added again", syslogHost, false)
}

// steadyRole is a role that never changes.
type steadyRole struct {
	role.Reader
	caughtUp bool
}

func (r steadyRole) Get() role.Role         { return role.Role{CaughtUp: r.caughtUp} }
func (steadyRole) Changed() <-chan struct{} { return nil }

func TestAHeardHostIsStoredAndLoadedAtTheStart(t *testing.T) {
	c := newPingedCluster(t)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var group errgroup.Group
	c.d1.role = steadyRole{caughtUp: true}
	group.Go(func() error { return c.d1.keepPinged(ctx, pingedRecord{}) })
	c.d1.pinged.Set(syslogHost, pinged.Answers)
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(10 * time.Millisecond) {
		if _, err := os.Stat(c.d1.pingedPath); err == nil {
			break
		}
	}
	stop()

	c.node = nodetest.New(nil) // without a table, so that nothing is probed
	next := c.checker("d1", strings.TrimSuffix(c.d1.pingedPath, pingedFile))
	next.role = steadyRole{}
	next.Start(ctx, ctx, &group)
	if _ = group.Wait(); !next.pinged.Of(syslogHost).Expected() {
		t.Error("the host is forgotten after a restart")
	}
}

func TestARemovedHostIsForgotten(t *testing.T) {
	c := newPingedCluster(t)
	removeAndAdd := func() { c.apply("{udp: {}}", "10.8.0.2"); c.apply("{udp: {}}", "10.8.0.1") }
	c.lose(c.d1)
	c.lose(c.d2)
	removeAndAdd()
	c.expect("while d2 lags behind", syslogHost, false)
	c.round(c.d2)
	c.expect("after two quick changes", syslogHost, false)
	c.lose(c.d1)
	c.restart(removeAndAdd)
	c.expect("after changes while it was stopped", syslogHost, false)
	c.lose(c.d1)
	c.restart(func() { _ = os.WriteFile(c.d1.pingedPath, []byte(`{"heard": [{}, 7`), 0o600) })
	c.expect("with a damaged file", syslogHost, false)
}

func TestOnlyALostHostIsBorrowed(t *testing.T) {
	c := newPingedCluster(t)
	note := func() string { return strings.Join(c.d1.presumedNote(c.node.Replica.State().Table(), nil), "") }
	c.round(c.d2)
	c.d2.pinged.Set(syslogHost, pinged.Answers)
	c.d1.pinged.Set(syslogHost, pinged.Presumed)
	c.expect("a firewall admits only d2", syslogHost, false)
	if !strings.Contains(note(), "10.8.0.1") {
		t.Errorf("the note is %q", note())
	}
	c.lose(c.d2)
	c.expect("d2 has lost it", syslogHost, true)
	if note() != "" {
		t.Errorf("the note is still %q", note())
	}
	c.d2.pinged.Set(syslogHost, pinged.Answers)
	c.expect("d2 hears it again", syslogHost, false)
}
