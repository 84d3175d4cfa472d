package newvips

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/ingress"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica/nodetest"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/role"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/boottime"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

var (
	old, fresh    = netip.MustParseAddr("10.9.0.100"), netip.MustParseAddr("2001:db8::101")
	macOfD2, away = net.HardwareAddr{2, 0, 0, 0, 0, 2}, net.HardwareAddr{2, 0, 0, 0, 0, 9}
)

// world is what the director d1 can find out.
type world struct {
	starting bool // d2 leads, and has not answered a hello yet
	recorded []netip.Addr
	here     bool             // another program has fresh on d1
	d2       any              // its Answer or its error
	answers  net.HardwareAddr // for fresh, on the network
	d3Late   bool
	noRoom   bool // for probes
	d3       Answer

	kernel []ipvs.DestinationEntry // of each service on d1
	stalls chan struct{}           // the kernel answers when this is closed; nil = at once

	unfit, hangs bool // the target of a transfer
	scanHangs    bool
}

type site struct {
	*nodetest.Node
	t    *testing.T
	gate *Gate
	dir  string
	role role.Current
	stop func()

	spareProbes atomic.Int32 // sent despite world.noRoom
	scans       atomic.Int32

	mu    sync.Mutex
	w     world
	moves []string
	log   strings.Builder
}

func (s *site) world() world { s.mu.Lock(); defer s.mu.Unlock(); return s.w }
func (s *site) set(w world)  { s.mu.Lock(); defer s.mu.Unlock(); s.w = w }

// Write takes the log.
func (s *site) Write(line []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.log.Write(line)
}

func (s *site) logged(text string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return strings.Count(s.log.String(), text)
}

func (s *site) Recorded() []netip.Addr { return s.world().recorded }

func (s *site) Occupied() (map[netip.Addr]bool, error) {
	return map[netip.Addr]bool{fresh: s.world().here}, nil
}

func (s *site) Answering(_ context.Context, all []vip.Address) (map[netip.Addr]net.HardwareAddr, error) {
	if s.world().noRoom && s.spareProbes.Add(-1) < 0 {
		unasked := map[netip.Addr]net.HardwareAddr{}
		for _, a := range all {
			unasked[a.Addr()] = nil
		}
		return unasked, nil
	}

	found := map[netip.Addr]net.HardwareAddr{fresh: s.world().answers}
	maps.DeleteFunc(found, func(_ netip.Addr, mac net.HardwareAddr) bool { return mac == nil })
	return found, nil
}

func (s *site) State() cluster.State {
	state := s.Node.State()
	state.Members[1].MACs = "02:00:00:00:00:07 " + macOfD2.String()
	if s.world().starting {
		state.Leader, state.Members[1].Reachable = "d2", false
	}
	return state
}

func (s *site) handle(id, method string, _ []byte) ([]byte, error) {
	d2 := s.world().d2
	if id == "d3" && s.world().d3Late {
		time.Sleep(askTimeout)
		return nil, context.DeadlineExceeded
	}
	if id == "d3" {
		return json.Marshal(s.world().d3)
	}
	if err, failed := d2.(error); failed {
		if errors.Is(err, context.DeadlineExceeded) {
			time.Sleep(askTimeout)
		}
		return nil, err
	} else if d2 == nil {
		return json.Marshal(Answer{})
	}
	return json.Marshal(d2)
}

// inSite runs a test on the owner of the VIP old.
func inSite(t *testing.T, test func(*site)) {
	synctest.Test(t, func(t *testing.T) {
		s := &site{t: t, dir: t.TempDir()}
		s.Node = nodetest.New(s.handle)
		s.Elect("d1", "d1")
		s.role.Set(role.Role{Active: true, Owns: slot.Of(slot.Default)})
		s.role.SetLease(slot.Default, boottime.Now()+time.Hour)
		s.start()
		defer func() { s.stop() }()
		s.list(old)
		s.after(0, "10.9.0.100")
		test(s)
	})
}

func (s *site) start() {
	s.gate = New(Config{Node: s, Role: &s.role, Host: s, Kernel: s, Scan: s.scan, DataDir: s.dir, Logger: slog.New(slog.NewTextHandler(s, nil))})
	ctx, cancel := context.WithCancel(s.t.Context())
	s.stop = func() { cancel(); synctest.Wait() }
	go s.gate.Run(ctx)
}

// list replaces the table.
func (s *site) list(vips ...netip.Addr) {
	list := &ipvs.VIPs{Listed: true}
	for _, a := range vips {
		list.List = append(list.List, ipvs.VIP{Prefix: netip.PrefixFrom(a, a.BitLen())})
	}
	s.write(ipvs.Document{VIPs: list})
}

func (s *site) write(d ipvs.Document) {
	s.t.Helper()
	if _, err := s.Replica.Write(s.t.Context(), api.Write{ID: api.NewID(), Replace: &d, Wait: api.WaitNone, Force: true, AllowDeletes: new(9)}); err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) backup() []byte {
	file, err := s.Replica.State().Backup(fsm.BackupOrigin{Cluster: "lb"})
	if err != nil {
		s.t.Fatal(err)
	}
	return file
}

func (s *site) restore(file []byte) {
	w := api.Write{ID: api.NewID(), Wait: api.WaitNone, Force: true}
	if _, err := replica.NewArchive(s.Replica, "lb", [32]byte{}).Restore(s.t.Context(), w, api.Restore{File: file}); err != nil {
		s.t.Fatal(err)
	}
}

// filter does what the follow loop does, and describes the result.
func (s *site) filter() string {
	defer synctest.Wait() // each call causes a round, which would race with the test's next step
	state := s.Replica.State()
	p := s.gate.Filter(ingress.NewLayer2(configs.VIP{Interface: "eth0"}, nil, nil, nil).Place(state.Table(), nil), state)
	var parts []string
	for _, a := range p.Addresses {
		parts = append(parts, a.Addr().String())
	}
	for _, f := range p.Waiting {
		parts = append(parts, "waits for "+f.Message[strings.LastIndex(f.Message, " on ")+4:])
	}
	if p.Undecided > 0 {
		parts = append(parts, fmt.Sprint(p.Undecided, " undecided"))
	}
	return strings.Join(parts, ", ")
}

func (s *site) after(d time.Duration, want string) {
	s.t.Helper()
	s.filter()
	time.Sleep(d)
	synctest.Wait()
	if got := s.filter(); got != want {
		s.t.Fatalf("after %v: %q, want %q", d, got, want)
	}
}

const both, waits = "10.9.0.100, 2001:db8::101", "10.9.0.100, waits for d2"

var holds = Answer{Occupied: []netip.Addr{fresh}}

func TestNewVIP(t *testing.T) {
	for name, tt := range map[string]struct {
		world
		want string
	}{
		"is free":                                 {world{}, both},
		"is held here":                            {world{here: true}, "10.9.0.100, waits for d1"},
		"is held on another director":             {world{d2: holds}, waits},
		"is held on both":                         {world{here: true, d2: holds}, "10.9.0.100, waits for d1, d2"},
		"is held, but has started elsewhere":      {world{here: true, d2: Answer{Started: []netip.Addr{fresh}, Revision: 2}}, both},
		"had started in an earlier table":         {world{here: true, d2: Answer{Started: []netip.Addr{fresh}, Revision: 0}}, "10.9.0.100, waits for d1"},
		"a director is dead":                      {world{d2: io.EOF}, both},
		"is held where the agent is stopped":      {world{d2: io.EOF, answers: macOfD2}, waits},
		"is held by a host that is no member":     {world{d2: io.EOF, answers: away}, both},
		"is on lo of a director that answers ARP": {world{answers: macOfD2}, both},
	} {
		t.Run(name, func(t *testing.T) {
			inSite(t, func(s *site) {
				s.list(old, fresh)
				s.set(tt.world)
				s.after(0, tt.want)
				s.after(time.Minute, tt.want)
				s.set(world{})
				s.after(lastPause, both)
				s.set(world{here: true, d2: holds}) // too late
				s.after(time.Minute, both)
			})
		})
	}
}

func TestSilentHolder(t *testing.T) {
	inSite(t, func(s *site) {
		s.list(old, fresh)
		s.set(world{d2: holds})
		s.after(0, waits)
		s.set(world{d2: io.EOF}) // its agent restarts, in a network without ARP
		s.after(afterAnswer-time.Second, waits)
		s.set(world{d2: io.EOF, answers: macOfD2})
		s.after(time.Minute, waits)
		s.set(world{d2: io.EOF})
		s.after(afterProbe-time.Second, waits)
		s.after(2*time.Second, both)
	})
}

func TestStandbyDeclaresNobodyDead(t *testing.T) {
	inSite(t, func(s *site) {
		s.role.SetLease(slot.Default, 0)
		s.list(old, fresh)
		s.set(world{d2: io.EOF})
		s.after(time.Minute, "10.9.0.100, 1 undecided")
		s.role.SetLease(slot.Default, boottime.Now()+time.Hour)
		s.after(lastPause, both)
	})
}

func TestRestart(t *testing.T) {
	for name, tt := range map[string]struct {
		meanwhile func(*site)
		want      string
	}{
		"nothing happens":               {func(*site) {}, both},
		"the table changes":             {func(s *site) { s.list(fresh); s.list(old, fresh) }, "2001:db8::101, 1 undecided"},
		"a restore brings the VIP back": {func(s *site) { b := s.backup(); s.list(old); s.restore(b) }, "10.9.0.100, 1 undecided"},
		"a backup lacked it once": {func(s *site) {
			other := &site{t: s.t, Node: nodetest.New(s.handle)}
			other.Elect("d1", "d1")
			for range 5 {
				other.list(old)
				other.list(old, fresh)
			}
			s.restore(other.backup())
		}, both},
		"an older release ran":      {func(s *site) { s.dir = s.t.TempDir() }, both},
		"the VIP goes, and is back": {func(s *site) { s.list(old); s.list(old, fresh) }, "10.9.0.100, 1 undecided"},
	} {
		t.Run(name, func(t *testing.T) {
			inSite(t, func(s *site) {
				s.list(old, fresh)
				s.after(0, both)
				s.stop()
				tt.meanwhile(s)
				s.set(world{recorded: []netip.Addr{old, fresh}, d2: holds})
				s.start()
				if got := s.filter(); got != tt.want { // without a question
					s.t.Errorf("%q, want %q", got, tt.want)
				}
			})
		})
	}
}

func TestRemovedVIPIsNewAgain(t *testing.T) {
	inSite(t, func(s *site) {
		s.list(old, fresh)
		s.after(0, both)
		with := s.Replica.State().Revision()
		s.list(old)
		s.after(0, "10.9.0.100")
		if _, err := s.Replica.Write(s.t.Context(), api.Write{ID: api.NewID(), Rollback: &with, Wait: api.WaitNone}); err != nil {
			s.t.Fatal(err)
		}
		s.set(world{d2: holds})
		s.after(time.Minute, waits)
	})
}

// A stopped director still has the address in reserve, and answers ARP for it.
func TestAddressThatLeavesAGroupIsInService(t *testing.T) {
	inSite(t, func(s *site) {
		var d ipvs.Document
		if err := json.Unmarshal([]byte(`{"vips": [{"address": "10.9.0.100"}], "groups": {"g": {"everywhere": true, "vips": ["2001:db8::101"]}}, "services": []}`), &d); err != nil {
			s.t.Fatal(err)
		}
		s.write(d)
		s.after(0, "10.9.0.100")
		s.list(old, fresh)
		s.set(world{d2: io.EOF, answers: macOfD2})
		s.after(0, both)
	})
}

func TestLeaderIsAskedBeforeItsFirstHello(t *testing.T) {
	inSite(t, func(s *site) {
		s.set(world{starting: true, d2: Answer{Started: []netip.Addr{fresh}, Revision: 99}, answers: macOfD2})
		s.list(old, fresh)
		s.after(0, "10.9.0.100, 2001:db8::101")
	})
}
