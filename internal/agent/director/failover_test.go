package director

import (
	"context"
	"errors"
	"io"
	"net/netip"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/connsync"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/ingress"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica/nodetest"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/role"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/servers"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/reconcile"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip"
	"github.com/ipvs-ha/ipvs-ha/internal/health/track"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/boottime"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/kernel/memkernel"
	"github.com/ipvs-ha/ipvs-ha/syncd"
)

// A routedPath is a Path that knows nothing of links or fences. It announces a route to each VIP.
type routedPath struct {
	ingress.None
	vips, routes atomic.Int32
}

func (*routedPath) TakesVIPs() bool { return true }

func (*routedPath) Place(t ipvs.Table, _ *ingress.Placement) *ingress.Placement {
	p := &ingress.Placement{}
	for _, v := range t.VIPs() {
		p.Addresses = append(p.Addresses, vip.Address{Prefix: v.Prefix})
	}
	return p
}

func (r *routedPath) Set(p *ingress.Placement) { r.vips.Store(int32(len(p.Addresses))) }

func (r *routedPath) Serve(_ slot.ID, until time.Duration) {
	if until == 0 {
		r.routes.Store(0)
	} else {
		r.routes.Store(r.vips.Load())
	}
}

func (r *routedPath) Status() vip.Status {
	n := int(r.routes.Load())
	return vip.Status{Owner: n > 0, HeldCount: n}
}

// fakeConnections are always in sync, and record where they come from.
type fakeConnections struct {
	source  atomic.Value
	standby atomic.Bool
	called  func() // by StandBy, before it takes effect; may be nil
}

func (c *fakeConnections) StandBy(standby bool) {
	if c.called != nil {
		c.called()
	}
	c.standby.Store(standby)
}

func (c *fakeConnections) Follow(active string, _ syncd.Role) bool {
	c.source.Store(active)
	return false
}

func (*fakeConnections) Warm(bool) (bool, string)           { return true, "" }
func (*fakeConnections) Poll() bool                         { return true }
func (*fakeConnections) Compares(ipvs.Table) bool           { return true }
func (*fakeConnections) Needed(ipvs.Table) bool             { return true }
func (*fakeConnections) Leaving(context.Context)            {}
func (*fakeConnections) Arriving()                          {}
func (*fakeConnections) Flush(context.Context, string) bool { return true }
func (*fakeConnections) HandOverSlot(context.Context, slot.ID, string, time.Duration) bool {
	return true
}

func (*fakeConnections) Report(role.Role) connsync.Report { return connsync.Report{} }

// startStandby runs a director with one VIP until the test ends. d2 leads, and d3 serves.
func startStandby(t *testing.T, k reconcile.Kernel, path ingress.Path, connections Connections, options ...func(*Config)) (*Director, *nodetest.Node) {
	t.Helper()
	dir, node := t.TempDir(), nodetest.New(func(_, method string, _ []byte) ([]byte, error) {
		if method == peers.Placed {
			return []byte("{}"), nil
		}
		return nil, io.EOF
	})
	table := ipvs.Document{Services: []ipvs.Service{{Key: ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort("10.9.0.100:80")), Scheduler: "rr"}}}
	node.Elect("d2", "d3")
	if _, err := node.Replica.Write(t.Context(), api.Write{ID: "a", Replace: &table, Wait: api.WaitNone}); err != nil {
		t.Fatal(err)
	}
	loop, err := reconcile.New(reconcile.Config{Kernel: k, DataDir: dir})
	if err != nil {
		t.Fatal(err)
	}
	c := Config{
		Settings: notify.NewValue(configs.Dev(dir)), Node: node, Replica: node.Replica,
		Servers: logFollower{&servers.Checker{}, node}, Tracker: track.New(track.Config{}),
		Role: &role.Current{}, Loop: loop, Path: path, Connections: connections, GroupsChanged: func() {},
	}
	for _, set := range options {
		set(&c)
	}
	d := New(c)
	var group errgroup.Group
	group.Go(func() error { return loop.Run(t.Context()) })
	group.Go(func() error { return d.Run(t.Context()) })
	t.Cleanup(func() {
		if err := group.Wait(); err != nil {
			t.Error(err)
		}
	})
	return d, node
}

// logFollower stands in for a checker that runs: it rules by the newest state.
type logFollower struct {
	*servers.Checker
	node *nodetest.Node
}

func (f logFollower) Ruling() *servers.Ruling {
	state := f.node.Replica.State()
	return &servers.Ruling{State: state, Table: state.Effective().Table()}
}

// TestFailoverOnAnotherPath takes a whole director through both roles. It attracts traffic only with the role and the
// lease, and a standby copies the connections of the node that serves, whoever leads.
func TestFailoverOnAnotherPath(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path, connections := &routedPath{}, &fakeConnections{}
		d, node := startStandby(t, memkernel.New(), path, connections, func(c *Config) {
			connections.called = func() {
				if r := c.Role.Get(); connections.standby.Load() && (r.Active || r.Prepared) {
					t.Errorf("the connections stand by in the role %+v", r)
				}
			}
		})
		expect := func(what string, want bool) {
			t.Helper()
			time.Sleep(time.Second)
			synctest.Wait()
			var status api.NodeStatus
			if serves := d.Report(&status, node.State()); serves != want || path.Status().Owner != want {
				t.Errorf("%s: serves: %t, with %d routes and the faults %v", what, serves, path.routes.Load(), status.Faults)
			}
		}
		expect("standby", false)
		if source := connections.source.Load(); source != "d3" || !connections.standby.Load() {
			t.Errorf("the standby copies the connections of %v; they stand by: %t", source, connections.standby.Load())
		}
		node.Elect("d1", "d1")
		expect("elected, without a lease", false)
		d.Owner().Hold(boottime.Now() + time.Hour)
		expect("with the lease", true)
		if d.Owner().Release(t.Context(), "d2") == nil {
			t.Error("the lease is released while the route is announced")
		}
		node.Elect("d2", "d2")
		expect("deposed before the end of the lease", false)
		d.Owner().Hold(0)
		if err := d.Owner().Release(t.Context(), "d2"); err != nil {
			t.Error(err)
		}

		table := ipvs.Document{Groups: ipvs.Groups{{Name: "web", VIPs: []netip.Addr{netip.MustParseAddr("10.9.0.101")}}}}
		if _, err := node.Replica.Write(t.Context(), api.Write{ID: "b", Replace: &table, AllowDeletes: new(1), Wait: api.WaitNone}); err != nil {
			t.Fatal(err)
		}
		if synctest.Wait(); connections.standby.Load() {
			t.Error("the connections stand by, although the lease of a group can arrive")
		}
	})
}

// A slowKernel starts a master daemon only when it gets the result from masters.
type slowKernel struct {
	*memkernel.Kernel
	masters chan error
}

func (k slowKernel) StartDaemon(ctx context.Context, d ipvs.Daemon) error {
	if d.State == ipvs.Master {
		if err := <-k.masters; err != nil {
			return err
		}
	}
	return k.Kernel.StartDaemon(ctx, d)
}

// TestDaemonsThenVIPs checks that a director takes the VIPs after its master daemon has
// started, has failed to start, or is overdue.
func TestDaemonsThenVIPs(t *testing.T) {
	for name, proceed := range map[string]func(slowKernel){
		"starts":     func(k slowKernel) { k.masters <- nil },
		"is refused": func(k slowKernel) { k.masters <- errors.New("refused") },
		"hangs":      func(slowKernel) { time.Sleep(time.Millisecond) },
	} {
		synctest.Test(t, func(t *testing.T) {
			k, path := slowKernel{memkernel.New(), make(chan error)}, &routedPath{}
			d, node := startStandby(t, k, path, &fakeConnections{})
			time.Sleep(time.Second)
			node.Elect("d1", "d1")
			d.Owner().Hold(boottime.Now() + time.Hour)
			time.Sleep(daemonTimeout - time.Millisecond)
			if path.Status().Owner {
				t.Errorf("%s: the VIPs do not wait for the daemon", name)
			}
			proceed(k)
			if synctest.Wait(); !path.Status().Owner {
				t.Errorf("%s: the VIPs still wait", name)
			}
			close(k.masters)
			time.Sleep(time.Minute)
			if daemons, err := k.Daemons(t.Context()); err != nil || len(daemons) != 1 || daemons[0].State != ipvs.Master {
				t.Errorf("%s: in the end the daemons are %v, %v", name, daemons, err)
			}
		})
	}
}

// TestElectedBesideALoneOwner checks that half of a pair that returns and wins the election goes on copying the
// connections of the owner.
func TestElectedBesideALoneOwner(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		connections := &fakeConnections{}
		d, node := startStandby(t, memkernel.New(), &routedPath{}, connections)
		time.Sleep(time.Second)
		node.SetPair(cluster.PairState{Peer: "d2", PeerAlone: true})
		node.Elect("d1", "d2")
		time.Sleep(time.Second)
		if source := connections.source.Load(); d.role.Get().Active || source != "d2" {
			t.Errorf("role %+v, source %v", d.role.Get(), source)
		}
		node.SetPair(cluster.PairState{Peer: "d2"})
		time.Sleep(time.Second)
		if !d.role.Get().Active {
			t.Error("the leader stays a standby after the owner has gone")
		}
	})
}

func TestAProvenHeirIsPatientUntilItsTenureEnds(t *testing.T) {
	d, _ := startStandby(t, memkernel.New(), ingress.None{}, &fakeConnections{})
	o := d.owners[slot.Default]
	for end := time.Now().Add(time.Minute); !servesWell(o.Fitness()) && time.Now().Before(end); {
		time.Sleep(time.Millisecond)
	}

	for _, step := range []struct {
		name    string
		do      func()
		patient bool
	}{
		{"a standby", func() {}, false},
		{"the heir of a group", func() { d.ExpectSlots(slot.Of(1)) }, false},
		{"a proven heir", func() { d.ExpectSlots(slot.Of(slot.Default)) }, true},
		{"an heir that still has no lease", func() { o.Hold(0) }, true},
		{"a former owner", func() { o.Hold(boottime.Now() + time.Hour); o.Hold(0) }, false},
	} {
		step.do()
		if f := o.Fitness(); f.Patient != step.patient {
			t.Errorf("%s: %+v", step.name, f)
		}
	}
}
