package initialvips

import (
	"encoding/json"
	"io"
	"log/slog"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica/nodetest"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

var first = []netip.Prefix{netip.MustParsePrefix("10.9.0.100/32")}

// A world is what the directors answer.
type world struct {
	finding impact.Finding
	ofD2    []netip.Prefix
	silent  string
	others  []string // the nodes of another cluster
}

type lab struct {
	*Writer
	world atomic.Pointer[world]
}

// nodeIn is a node that sees a world.
type nodeIn struct {
	peers.Node
	world *atomic.Pointer[world]
}

func (n nodeIn) State() cluster.State {
	state, w := n.Node.State(), n.world.Load()
	state.OtherClusters = w.others
	return state
}

func newLab(w world) *lab {
	l := &lab{}
	l.world.Store(&w)
	node := nodetest.New(func(id, method string, _ []byte) ([]byte, error) {
		switch w := l.world.Load(); {
		case id == w.silent:
			return nil, io.EOF
		case method == peers.Examine:
			return json.Marshal(impact.Answer{first[0].Addr(): w.finding})
		case id == "d2":
			return json.Marshal(api.NodeStatus{Name: id, InitialVIPs: w.ofD2})
		}
		return json.Marshal(api.NodeStatus{Name: id, InitialVIPs: first})
	})
	node.Elect("d2", "") // the writer need not lead
	l.Writer = New(Config{Settings: &notify.Value[configs.Config]{}, Node: nodeIn{node, &l.world}, Replica: node.Replica, Logger: slog.New(slog.DiscardHandler)})
	l.c.Settings.Set(configs.Config{VIP: configs.VIP{Initial: first}})
	return l
}

func (l *lab) run(t *testing.T) {
	if err := l.Run(t.Context()); err != nil {
		t.Error(err)
	}
}

// expect checks the number of VIPs and the fault after a time.
func (l *lab) expect(t *testing.T, after time.Duration, vips int, message string) {
	t.Helper()
	time.Sleep(after)
	synctest.Wait()
	got, faults := l.c.Replica.State().Table().VIPs(), l.Faults()
	if len(got) != vips || (len(faults) == 0) != (message == "") || message != "" && !strings.Contains(faults[0].Message, message) {
		t.Fatalf("VIPs %v, faults %v; want %d and %q", got, faults, vips, message)
	}
}

func TestObstacles(t *testing.T) {
	for message, w := range map[string]world{
		"another host (mac) answers":                    {finding: impact.Finding{Rival: "mac"}},
		"another host (proxy) answers":                  {finding: impact.Finding{Proxy: "proxy"}},
		"another program has put":                       {finding: impact.Finding{Present: true, Obstacle: "on lo"}},
		"the same name runs at 10.9.0.12":               {others: []string{"10.9.0.12"}},
		"no director can take":                          {finding: impact.Finding{Obstacle: "elsewhere"}},
		"no director can tell":                          {finding: impact.Finding{Unasked: "no socket"}},
		"[10.9.0.100] on d1, d3 and [10.9.0.101] on d2": {ofD2: []netip.Prefix{netip.MustParsePrefix("10.9.0.101/32")}},
	} {
		synctest.Test(t, func(t *testing.T) {
			l := newLab(w)
			go l.run(t)
			l.expect(t, 2*patience, 0, message)
			l.world.Store(&world{})
			if w.finding.Rival != "" {
				l.expect(t, 4*time.Second, 0, "a moment ago")
			}
			l.expect(t, vacancy+retry, 1, "")
		})
	}
}

func TestSilentDirectorOnlyDelays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(world{silent: "d3"})
		go l.run(t)
		l.expect(t, patience/2, 0, "d3 does not answer")
		l.expect(t, patience, 1, "")
	})
}

func TestReloadBringsTheList(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(world{finding: impact.Finding{Present: true, Occupied: true, Obstacle: "there"}}) // newvips waits for this
		with := *l.c.Settings.Get()
		l.c.Settings.Set(configs.Config{})
		go l.run(t)
		l.expect(t, time.Minute, 0, "")
		l.c.Settings.Set(with)
		l.expect(t, 0, 1, "")
	})
}

func TestLaterChangesStay(t *testing.T) {
	for _, how := range []string{"apply", "rollback", "restore"} {
		synctest.Test(t, func(t *testing.T) {
			l, ctx := newLab(world{}), t.Context()
			archive := replica.NewArchive(l.c.Replica, "lb", [32]byte{})
			empty, err := archive.Backup(ctx)
			if err != nil {
				t.Fatal(err)
			}
			go l.run(t)
			l.expect(t, 0, 1, "")
			switch how {
			case "apply":
				_, err = l.c.Replica.Write(ctx, api.Write{ID: how, Wait: api.WaitNone, AllowDeletes: new(1), Replace: &ipvs.Document{Services: []ipvs.Service{}}})
			case "rollback":
				_, err = l.c.Replica.Write(ctx, api.Write{ID: how, Wait: api.WaitNone, AllowDeletes: new(1), Rollback: new(uint64)})
			case "restore":
				_, err = archive.Restore(ctx, api.Write{ID: how, Wait: api.WaitNone}, api.Restore{File: empty})
			}
			if err != nil {
				t.Fatalf("%s: %v", how, err)
			}
			l.Writer = New(l.c) // a restart
			if l.attempt(ctx, first) == nil {
				t.Errorf("a write that has lost the race against %s succeeds", how)
			}
			go l.run(t)
			l.expect(t, time.Minute, 0, "")
		})
	}
}

func TestRemedyWhereTheNetworkAnswersForAll(t *testing.T) {
	f := newLab(world{finding: impact.Finding{Proxy: "mac"}}).attempt(t.Context(), []netip.Prefix{first[0], netip.MustParsePrefix("10.9.0.101/24")})
	if f == nil || !strings.Contains(f.Remedy, "ipvs-ha vip add 10.9.0.100 10.9.0.101/24") {
		t.Errorf("no way out of %+v", f)
	}
}
