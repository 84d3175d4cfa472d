package handshakes

import (
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/handshakes/rule"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/handshakes/tap"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

var (
	web    = netip.MustParseAddrPort("10.9.0.100:80")
	client = netip.MustParseAddrPort("10.8.0.60:40000")
)

// fakeTap hands over the samples that a test gives it.
type fakeTap struct {
	listens bool
	packets int
	watched map[netip.AddrPort]bool
	samples []tap.Sample
}

func (f *fakeTap) Listen(func()) error { f.listens = true; return nil }
func (f *fakeTap) Listens() bool       { return f.listens }
func (f *fakeTap) Stop()               { f.listens = false }
func (f *fakeTap) Close()              {}
func (f *fakeTap) Sleep() bool         { return true }
func (f *fakeTap) Packets() int        { return f.packets }
func (f *fakeTap) Know([]rule.Client)  {}

func (f *fakeTap) Watch(at netip.AddrPort) error { f.watched[at] = true; return nil }
func (f *fakeTap) Unwatch(at netip.AddrPort)     { delete(f.watched, at) }

func (f *fakeTap) Served(netip.AddrPort) (_, _ time.Time) { return time.Time{}, time.Time{} }

func (f *fakeTap) Collect(_ time.Time, visit func(tap.Sample)) {
	for _, s := range f.samples {
		visit(s)
	}
}

// A director is a Watcher whose looks a test makes.
type director struct {
	*Watcher
	peers.Node
	t     *testing.T
	fake  *fakeTap
	table ipvs.Table
	owner string
	now   time.Time
	flows uint32
	// standing is what the kernel knows of the client.
	standing rule.Standing
}

func (d *director) ID() string           { return "self" }
func (d *director) State() cluster.State { return cluster.State{Active: d.owner} }

func newDirector(t *testing.T, dir, owner, services string) *director {
	d := &director{t: t, fake: &fakeTap{watched: map[netip.AddrPort]bool{}}, owner: owner, now: time.Now()}
	d.setServices(services)

	settings := &notify.Value[configs.Config]{}
	settings.Set(configs.Config{DataDir: dir, MeasureClients: true})
	d.Watcher = New(Config{
		Settings: settings, Node: d, Logger: slog.New(slog.DiscardHandler),
		Table: func() (ipvs.Table, ipvs.Effective, bool) { return d.table, ipvs.Effective{}.WithTable(d.table), true },
		Draws: func(ipvs.Table, netip.Addr) bool { return d.owner == "self" },
	})
	d.load = func(uint64) (source, error) { return d.fake, nil }
	d.look(d.now)
	return d
}

func (d *director) setServices(services string) {
	d.setTable(`{"vips": [{"address": "10.9.0.100/32"}], "services": [` + services + `]}`)
}

func (d *director) setTable(text string) {
	var doc ipvs.Document
	err := json.Unmarshal([]byte(text), &doc)
	if err == nil {
		d.table, err = doc.Table()
	}
	if err != nil {
		d.t.Fatal(err)
	}
}

func service(port, weight int) string {
	return fmt.Sprintf(`{"service": "tcp://10.9.0.100:%d", "destinations": [{"address": "10.9.0.21:%[1]d", "weight": %d}]}`, port, weight)
}

// pass lets seconds go by, in each of which one client has that outcome on these ports.
func (d *director) pass(seconds int, outcome rule.Outcome, ports ...netip.AddrPort) (pause time.Duration) {
	for range seconds {
		d.now = d.now.Add(time.Second)
		d.fake.samples = nil
		for _, to := range ports {
			d.flows++
			s := rule.Sample{Client: 1, Standing: d.standing, Flow: d.flows, Outcome: outcome, At: d.now, Repeated: outcome == rule.Lost}
			if outcome == rule.Replied {
				d.standing = rule.HadReplies
			}
			d.fake.samples = append(d.fake.samples, tap.Sample{Sample: s, From: client, To: to})
		}
		pause = d.look(d.now)
	}
	return pause
}

func (d *director) expectFaults(when, want string) {
	d.t.Helper()
	var got []string
	for _, f := range d.Faults() {
		got = append(got, fmt.Sprint(f.Code, " ", f.Object))
	}
	if strings.Join(got, ", ") != want {
		d.t.Errorf("%s: the faults are %q, want %q", when, got, want)
	}
}

const unserved = "port-unserved tcp://10.9.0.100:80"

// failing returns an owner whose port has lost its client.
func failing(t *testing.T, dir, services string) *director {
	d := newDirector(t, dir, "self", services)
	d.pass(3, rule.Replied, web)
	d.pass(15, rule.Lost, web)
	d.expectFaults("at first", unserved)
	return d
}

func TestFirstMissedClientIsKnownBeforeAnyVerdict(t *testing.T) {
	d := newDirector(t, t.TempDir(), "self", "")
	for range 2 {
		d.pass(3, rule.Replied, web)
		if missed := d.Of(api.DefaultGroup).Missed; !missed.IsZero() {
			t.Errorf("a port that serves has missed a client at %v", missed)
		}

		first := d.now.Add(time.Second)
		d.pass(3, rule.Lost, web)
		if missed := d.Of(api.DefaultGroup).Missed; !missed.Equal(first) {
			t.Errorf("the first missed client came at %v, want %v", missed, first)
		}
	}
}

func TestOnlyAnOperatorsChangeMakesStrangersCount(t *testing.T) {
	d := newDirector(t, t.TempDir(), "self", service(80, 1))
	d.pass(40, rule.Lost, web)
	d.expectFaults("after an upgrade", "")

	d.setServices(service(80, 2))
	d.pass(15, rule.Lost, web)
	d.expectFaults("after a change", unserved)
}

func TestRetiredPortsAreForgotten(t *testing.T) {
	for name, retire := range map[string]func(*director){
		"deleted": func(d *director) {
			d.setServices("")
			d.pass(2, rule.Replied, web) // the kernel lags behind
		},
		"drained": func(d *director) { d.setServices(service(80, 0)) },
		"forget": func(d *director) {
			if known, _ := d.Forget(t.Context(), api.ForgetRequest{Address: web}); !known {
				t.Error("the port was not known")
			}
		},
	} {
		d := failing(t, t.TempDir(), service(80, 1))
		retire(d)
		d.pass(9, rule.Lost, web)
		d.expectFaults(name, "")

		d.pass(60, rule.Lost, web)
		d.expectFaults(name+", a minute later", "")
	}
}

func TestKnownCauseExplainsOnlyLaterFailures(t *testing.T) {
	explain := func(d *director, known bool) {
		d.explain(map[string]bool{api.DefaultGroup: known}, d.now)
		d.republish()
	}

	d := failing(t, t.TempDir(), "")
	explain(d, true)
	explain(d, false)
	d.expectFaults("after a later cause", unserved)

	d.pass(3, rule.Replied, web)
	explain(d, true)
	d.pass(15, rule.Lost, web)
	explain(d, false)
	d.expectFaults("after an earlier cause", "")
}

// In a cloud, each new VIP is a short outage of its group.
func TestBriefCausesHideNoOtherFault(t *testing.T) {
	d := newDirector(t, t.TempDir(), "self", "")
	d.pass(3, rule.Replied, web)
	for range 15 {
		d.explain(map[string]bool{api.DefaultGroup: true}, d.now)
		d.explain(nil, d.now.Add(time.Second/2))
		d.pass(1, rule.Lost, web)
	}
	d.expectFaults("amid brief causes", unserved)
}

func TestRareFailuresDoNotAddUp(t *testing.T) {
	d := newDirector(t, t.TempDir(), "self", "")
	d.pass(1, rule.Replied, web)
	for range 10 {
		d.now = d.now.Add(24 * time.Hour)
		d.pass(1, rule.Lost, web)
	}
	d.expectFaults("after ten days", "")
}

func TestIdlePortCountsUntilItMissesAClient(t *testing.T) {
	side := netip.AddrPortFrom(web.Addr(), 9100)
	d := newDirector(t, t.TempDir(), "self", "")
	d.pass(3, rule.Replied, web, side)
	used := d.now

	d.pass(15, rule.Lost, side)
	if got := d.Of(api.DefaultGroup).Untouched; !got.Equal(used) {
		t.Errorf("beside a dead port, the other was last used at %v, want %v", got, used)
	}

	d.pass(1, rule.Lost, web)
	if got := d.Of(api.DefaultGroup).Untouched; !got.IsZero() {
		t.Errorf("after its own failure, it still counts: %v", got)
	}
}

func TestMeasuringGoesOnWhileAnotherGroupMoves(t *testing.T) {
	d := newDirector(t, t.TempDir(), "self", "")
	d.setTable(`{"vips": [{"address": "10.9.0.100/32"}], "groups": {"b": {"vips": ["10.9.0.101"]}}}`)
	hasOther := false
	d.cfg.Draws = func(_ ipvs.Table, a netip.Addr) bool { return a == web.Addr() || hasOther }
	d.pass(3, rule.Replied, web)

	for range 15 {
		hasOther = !hasOther
		d.pass(1, rule.Lost, web)
	}
	d.expectFaults("after the moves", unserved)
}

func TestTheHostsOwnPortsAreNotLearnt(t *testing.T) {
	ssh := netip.AddrPortFrom(web.Addr(), 22)
	d := newDirector(t, t.TempDir(), "self", "")
	d.pass(3, rule.Replied, ssh)
	d.pass(30, rule.Lost, ssh)
	d.expectFaults("a ban on ssh", "")
}

func TestVerdictSurvivesAMoveAndARestart(t *testing.T) {
	dir := t.TempDir()
	first := failing(t, dir, "")
	first.now = time.Now()
	copies := first.copies(first.now, func(netip.AddrPort, *port) bool { return true })
	if _, err := first.writeFile(); err != nil {
		t.Fatal(err)
	}
	if text, _ := os.ReadFile(first.path()); strings.Contains(string(text), client.Addr().String()) {
		t.Errorf("the file names a client: %s", text)
	}

	newDirector(t, dir, "self", "").expectFaults("after a restart", unserved)

	standby := newDirector(t, t.TempDir(), "other", "")
	standby.Receive("other", Copy{Ports: copies})
	standby.expectFaults("on the standby", "")
	if standby.fake.listens {
		t.Error("a standby has a socket")
	}
	standby.owner = "self"
	standby.pass(1, rule.Lost)
	standby.expectFaults("after a move", unserved)

	// An owner that does not measure sends nothing, and may well serve the clients.
	standby = newDirector(t, t.TempDir(), "other", "")
	standby.Receive("other", Copy{Ports: copies})
	standby.pass(20, rule.Lost)
	standby.owner = "self"
	standby.pass(1, rule.Lost)
	standby.expectFaults("after a silent owner", "")
}

func TestDamagedFileIsNoVerdict(t *testing.T) {
	d := failing(t, t.TempDir(), "")
	if _, err := d.writeFile(); err != nil {
		t.Fatal(err)
	}
	whole, _ := os.ReadFile(d.path())

	for _, text := range []string{"", "null", "[]", string(whole[:len(whole)/2]), strings.Replace(string(whole), `"version":1`, `"version":2`, 1)} {
		if err := os.WriteFile(d.path(), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		l := newLedger()
		if err := l.readFile(d.path(), time.Now()); err == nil || !strings.Contains(err.Error(), d.path()) || len(l.ports) > 0 {
			t.Errorf("%q: %d ports, and the error %v", text, len(l.ports), err)
		}
	}
}

func TestWhatCannotMeasureSaysSo(t *testing.T) {
	d := failing(t, t.TempDir(), "")
	d.cfg.Settings.Set(configs.Config{})
	d.pass(1, rule.Lost, web)
	d.expectFaults("without the key", "")
	if m := d.Measurement(); m.Obstacle != "measure_clients is false" || d.fake.listens {
		t.Errorf("%+v; it listens: %t", m, d.fake.listens)
	}

	d = newDirector(t, t.TempDir(), "self", "")
	d.tap = nil
	d.load = func(uint64) (source, error) { return nil, errors.New("no BPF") }
	if pause := d.pass(1, rule.Lost); d.Measurement().Obstacle != "no BPF" || pause != 0 {
		t.Errorf("%+v, and the next look after %s", d.Measurement(), pause)
	}
}

func TestIdleAndBusyDirectorsRest(t *testing.T) {
	d := newDirector(t, t.TempDir(), "self", "")
	d.pass(3, rule.Replied, web)
	if pause := d.pass(10, rule.Replied); pause != 0 {
		t.Errorf("an idle owner looks again after %s", pause)
	}

	listening := func(outcome rule.Outcome) (seconds int) {
		for range 60 {
			d.pass(1, outcome, web)
			// Run closes the socket at once.
			d.fake.samples = nil
			if d.look(d.now); d.fake.listens {
				seconds++
			}
		}
		return seconds
	}
	d.fake.packets = tap.BusyRate
	if seconds := listening(rule.Replied); seconds < 8 || seconds > 12 {
		t.Errorf("a busy owner listens for %d s in a minute", seconds)
	}
	if seconds := listening(rule.Lost); seconds < 48 {
		t.Errorf("with failing clients, it listens for %d s", seconds)
	}
	d.expectFaults("busy", unserved)
}

func TestPortsHaveALimit(t *testing.T) {
	d := failing(t, t.TempDir(), "")
	var many []netip.AddrPort
	for port := range uint16(2 * maxPorts) {
		many = append(many, netip.AddrPortFrom(web.Addr(), 1000+port))
	}
	d.pass(1, rule.Replied, many...)

	d.expectFaults("among many ports", unserved)
	if len(d.ports) != maxPorts || len(d.fake.watched) != maxPorts+1 || len(d.Measurement().Ports) != api.MaxPorts {
		t.Errorf("%d ports, of which %d are watched and %d reported", len(d.ports), len(d.fake.watched), len(d.Measurement().Ports))
	}
}
