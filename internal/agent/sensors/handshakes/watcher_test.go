package handshakes

import (
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/handshakes/rule"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/handshakes/tap"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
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
	answers bool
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

func (f *fakeTap) Totals(netip.AddrPort) rule.Totals { return rule.Totals{} }
func (f *fakeTap) WatchAnswers(on bool) error        { f.answers = on; return nil }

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
	// addresses is the number of clients that take turns, and standing is what the kernel knows of them.
	addresses uint32
	standing  rule.Standing
	// These are what the host shows.
	sockets         []host.Socket
	closed, bansAll bool
}

func (d *director) ID() string           { return "self" }
func (d *director) State() cluster.State { return cluster.State{Active: d.owner} }

func newDirector(t *testing.T, dir, owner, services string) *director {
	d := &director{t: t, fake: &fakeTap{watched: map[netip.AddrPort]bool{}}, owner: owner, now: time.Now()}
	d.addresses = 3
	d.sockets = []host.Socket{{Protocol: uint8(ipvs.TCP), Local: netip.MustParseAddrPort("0.0.0.0:80"), Inode: 1}}
	d.setServices(services)

	settings := &notify.Value[configs.Config]{}
	settings.Set(configs.Config{DataDir: dir, MeasureClients: true})
	d.Watcher = New(Config{
		Settings: settings, Node: d, Logger: slog.New(slog.DiscardHandler),
		Table: func() (ipvs.Table, ipvs.Effective, bool) { return d.table, ipvs.Effective{}.WithTable(d.table), true },
		Draws: func(ipvs.Table, netip.Addr) bool { return d.owner == "self" },
		Admission: func(_ netip.AddrPort, failing []netip.Addr) (closed bool, named []netip.Addr) {
			if d.bansAll {
				named = failing
			}
			return d.closed, named
		},
		Listening: func() ([]host.Socket, error) { return d.sockets, nil },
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
			s := rule.Sample{
				Client: rule.ClientID(d.flows % d.addresses), Address: client.Addr(), Standing: d.standing, Flow: d.flows,
				Outcome: outcome, At: d.now, Repeated: outcome == rule.Lost, Asked: outcome != rule.Lost,
			}
			if outcome == rule.Replied {
				d.standing = rule.HadReplies
			}
			d.fake.samples = append(d.fake.samples, tap.Sample{Sample: s, From: client, To: to})
		}
		pause = d.look(d.now)
	}
	return pause
}

func (d *director) report() *api.Measurement {
	m, _ := d.Measurement()
	return m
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

// failing returns an owner whose port has lost its clients.
func failing(t *testing.T, dir, services string) *director {
	d := newDirector(t, dir, "self", services)
	d.pass(3, rule.Replied, web)
	d.pass(17, rule.Lost, web)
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

const inDoubt = "port-in-doubt tcp://10.9.0.100:80"

func (d *director) forgetWeb() {
	d.t.Helper()
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.forget(web, false, d.now) {
		d.t.Error("the port was not known")
	}
}

func TestServiceThatHasNeverServedIsANote(t *testing.T) {
	d := newDirector(t, t.TempDir(), "self", service(80, 1))
	d.pass(40, rule.Lost, web)
	d.expectFaults("after 40 s", inDoubt)
}

func TestDeletedPortIsANoteUntilItIsForgotten(t *testing.T) {
	dir := t.TempDir()
	d := failing(t, dir, service(80, 1))
	d.setServices("")
	d.pass(2, rule.Replied, web) // the kernel lags behind
	d.pass(1200, rule.Lost, web)
	d.expectFaults("after 20 minutes", inDoubt)
	if f := d.Faults()[0]; !strings.Contains(f.Message, "was deleted") || !strings.Contains(f.Remedy, "ipvs-ha forget 10.9.0.100:80") {
		t.Errorf("the note is %+v", f)
	}

	if _, err := d.writeFile(); err != nil {
		t.Fatal(err)
	}
	d = newDirector(t, dir, "self", "")
	d.pass(17, rule.Lost, web)
	d.expectFaults("after a restart", inDoubt)

	d.forgetWeb()
	d.pass(60, rule.Lost, web)
	d.expectFaults("after forget", "")
}

func TestDrainedServiceFailsWhileItRefusesClients(t *testing.T) {
	for name, end := range map[string]func(*director){
		"a weight": func(d *director) { d.setServices(service(80, 1)) },
		"forget":   (*director).forgetWeb,
	} {
		d := newDirector(t, t.TempDir(), "self", service(80, 1))
		d.addresses = 1
		d.pass(3, rule.Replied, web)
		d.setServices(service(80, 0))
		d.pass(60, rule.Lost)
		d.expectFaults("without clients", "")

		d.pass(17, rule.Lost, web)
		d.expectFaults("with a client", unserved)
		if p := d.report().Ports[0]; !p.Drained || p.State != api.ClientsNotServed {
			t.Errorf("the port is %+v", p)
		}

		end(d)
		d.pass(2, rule.Lost)
		d.expectFaults("after "+name, "")
	}
}

func TestHostProvesTheFailureOfOneClient(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*director)
		want   string
	}{
		"nothing":         {func(*director) {}, inDoubt},
		"a firewall":      {func(d *director) { d.closed = true }, unserved},
		"no listener":     {func(d *director) { d.sockets = nil }, unserved},
		"a stopped one":   {func(d *director) { d.sockets[0].Queued = minQueued }, unserved},
		"another address": {func(d *director) { d.sockets[0].Local = netip.MustParseAddrPort("127.0.0.1:80") }, unserved},
	} {
		d := newDirector(t, t.TempDir(), "self", "")
		d.addresses = 1
		d.pass(3, rule.Replied, web)
		c.change(d)
		d.pass(17, rule.Lost, web)
		d.expectFaults(name, c.want)
	}
}

func TestPortWhoseListenerComesAndGoesNeedsNone(t *testing.T) {
	d := newDirector(t, t.TempDir(), "self", "")
	d.addresses = 1
	for range 10 {
		d.sockets[0].Inode++
		d.pass(1, rule.Replied, web)
	}
	d.sockets = nil
	d.pass(30, rule.Lost, web)
	d.expectFaults("between transfers", inDoubt)
}

func TestBansAtTheFirewallAreANote(t *testing.T) {
	d := newDirector(t, t.TempDir(), "self", "")
	d.pass(3, rule.Replied, web)
	d.bansAll = true
	d.pass(60, rule.Lost, web)
	d.expectFaults("three bans", inDoubt)
}

func TestAnswersAreWatchedForAThirdOfTheTimeAtMost(t *testing.T) {
	d := newDirector(t, t.TempDir(), "self", "")
	watching := func(outcome rule.Outcome) (most int) {
		var minute []bool
		for range 300 {
			d.pass(1, outcome, web)
			minute = append(minute[max(len(minute)-59, 0):], d.fake.answers)
			most = max(most, len(slices.DeleteFunc(slices.Clone(minute), func(on bool) bool { return !on })))
		}
		return most
	}
	if seconds := watching(rule.Replied); seconds > 0 {
		t.Errorf("without a doubt, they are watched for %d s", seconds)
	}
	if seconds := watching(rule.Lost); seconds < 10 || seconds > 20 {
		t.Errorf("in doubt, they are watched for up to %d s in a minute", seconds)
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
	d.pass(17, rule.Lost, web)
	explain(d, false)
	d.expectFaults("after an earlier cause", "")
}

// In a cloud, each new VIP is a short outage of its group.
func TestBriefCausesHideNoOtherFault(t *testing.T) {
	d := newDirector(t, t.TempDir(), "self", "")
	d.pass(3, rule.Replied, web)
	for range 17 {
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

	d.pass(17, rule.Lost, side)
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

	for range 17 {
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
	if m := d.report(); m.Obstacle != "measure_clients is false" || d.fake.listens {
		t.Errorf("%+v; it listens: %t", m, d.fake.listens)
	}

	d = newDirector(t, t.TempDir(), "self", "")
	d.tap = nil
	d.load = func(uint64) (source, error) { return nil, errors.New("no BPF") }
	if pause := d.pass(1, rule.Lost); d.report().Obstacle != "no BPF" || pause != 0 {
		t.Errorf("%+v, and the next look after %s", d.report(), pause)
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
	if len(d.ports) != maxPorts || len(d.fake.watched) != maxPorts+1 || len(d.report().Ports) != api.MaxPorts {
		t.Errorf("%d ports, of which %d are watched and %d reported", len(d.ports), len(d.fake.watched), len(d.report().Ports))
	}
}
