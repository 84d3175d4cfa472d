package random

import (
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/test/lab"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// A plan says what one cluster goes through.
type plan struct {
	size      int
	seed      uint64
	episodes  int
	until     time.Time     // no episode but the first begins later; zero: no limit
	hold      time.Duration // how long the rules must hold after a step
	maxStalls time.Duration // in total, before the test gives up
	short     bool          // only actions with a certain outcome
	lasting   bool          // see forever
	lenient   bool          // only grave findings fail the test
	ipvs      bool
	only      []string // names of actions and stories; empty: all
	wishes    []string // names of features to draw if they fit, or with "no-" to leave out
	repeat    string   // the command that repeats it
}

// run is the life of one cluster. Only the test's goroutine uses it.
type run struct {
	plan
	choices
	situation

	t        *testing.T
	dir      string
	rand     *rand.Rand
	features []feature
	table    object
	secret   string
	hosts    []*host
	owner    *host // after the last step; may be nil
	trace    []string
	began    time.Time
	steps    int
	names    int // of groups, so far
	watch    stopwatch

	network  lab.Network
	client   string
	servers  []string // that answer to a VIP, because of source NAT
	watched  []string // the VIPs that have a probe
	probes   map[string]*lab.Probe
	bars     map[post]bar
	writer   *writer
	held     held
	backends map[string]*backend // by group
	farm     farm
	diaries  []*diary
	audit    audit
	overlaps overlaps
}

const clock = "15:04:05.000"

// allowed is vip.allow. The first prefix is that of the group.
var allowed = []string{"192.0.2.0/24", "10.77.0.0/23", "2001:db8::/64"}

func (p plan) run(t *testing.T) {
	// The path of a socket must be short, and that of t.TempDir has the test's name.
	dir, err := os.MkdirTemp("", "random")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	r := &run{plan: p, t: t, began: time.Now(), dir: dir, probes: map[string]*lab.Probe{}}
	testenv.Program(t, "nft")
	lab.Hurry(t, -10) // as an agent in its systemd unit
	r.every(tickInterval, func() { r.watch.tick(time.Now(), crowded()) })
	r.audit = audit{shown: map[*host]record{}, verdicts: map[sighting]string{}}
	defer r.logAudit()
	r.form()
	r.logUsage()
	episodes := 0
	for episodes < p.episodes && (episodes == 0 || p.until.IsZero() || time.Now().Before(p.until)) {
		episodes++
		r.episode(episodes)
		r.logUsage()
	}
	r.writer.use(nil)
	t.Logf("%s: %d episodes, %d steps, %d acknowledged writes", r, episodes, r.steps, r.writer.acks)
}

func (r *run) String() string {
	var names []string
	for _, f := range r.features {
		names = append(names, f.name)
	}
	return fmt.Sprintf("%d nodes, seed %d, features %v", r.size, r.seed, names)
}

// source returns the random numbers for one purpose. What one purpose draws changes nothing for another.
func (r *run) source(purpose string) *rand.Rand {
	hash := fnv.New64a()
	fmt.Fprint(hash, r.size, purpose)
	return rand.New(rand.NewPCG(r.seed, hash.Sum64()))
}

// form draws the features, and starts the cluster.
func (r *run) form() {
	r.timing = object{"lease": "900ms", "heartbeat": "2100ms", "election": "2100ms", "leader_lease": "1s", "transport": "2100ms"}
	r.table = object{"services": []object{}, "vips": []object{{"address": mainVIP}}}
	for _, f := range features {
		if r.rand = r.source(f.name); r.draws(f) {
			r.features = append(r.features, f)
			if f.choose != nil {
				f.choose(r)
			}
		}
	}
	r.addDiaries()
	r.secret = r.newSecret()
	r.buildNetwork()
	r.probe(mainVIP)
	r.startWriter()
	for i := range r.size - r.witnesses {
		r.addHost(fmt.Sprint("d", i+1))
	}
	r.hosts[0].spared = r.lasting
	for i := range r.witnesses {
		r.addHost(fmt.Sprint("w", i+1))
	}
	for _, f := range r.features {
		if r.rand = r.source("prepare " + f.name); f.prepare != nil {
			f.prepare(r)
		}
	}
	for _, h := range r.hosts {
		r.configure(h)
		r.start(h)
	}
	r.await("the cluster forms", 300*time.Millisecond, func() bool {
		return !r.some(func(h *host) bool { v := h.verdict(); return v.Leader == "" || len(v.Nodes) < r.size })
	})
	if r.has("initial") {
		r.await("the table has the initial VIP", time.Second, func() bool { return strings.Contains(r.insist("get"), mainVIP) })
	}
	table := filepath.Join(r.dir, "table.yaml")
	r.writeJSON(table, r.table)
	r.insist("apply", "-f", table, "--wait", "none")
	for _, d := range r.diaries {
		r.startClient(d)
	}
	r.judge()
}

func (r *run) configure(h *host) {
	var join []string
	for _, o := range r.hosts {
		join = append(join, r.clusterAddress(o))
	}
	h.config = object{
		"node": h.name, "data_dir": h.data(), "api": object{"socket": h.socket()},
		"cluster": object{"name": "lab", "address": r.clusterAddress(h), "join": join, "secret_file": h.file("secret"), "timing": r.timing},
	}
	if r.pair() {
		h.section("cluster")["pair"] = true
	} else if slices.Index(r.hosts, h) < 3 {
		h.section("cluster")["expect"] = 3
	}
	if h.witness {
		h.config["role"] = "witness"
		return
	}
	h.config["vip"] = object{"interface": "eth0", "allow": allowed}
	h.config["checks"] = object{"socket": h.file("run/checker.sock")}
	for _, f := range r.features {
		if f.director != nil {
			f.director(r, h)
		}
	}
}

func (r *run) episode(number int) {
	r.note("=== episode %d", number)
	for _, f := range r.features {
		if f.begin != nil {
			f.begin(r)
		}
	}
	r.audit.from, r.audit.episode = r.audit.episode, time.Now()
	draw := r.source(fmt.Sprint("episode ", number))
	stir := r.source(fmt.Sprint("servers in episode ", number))
	r.unsettleFarm(stir)
	stories, actions := r.fitting(stories), r.fitting(actions)
	switch {
	case !r.lasting && len(stories) > 0 && (len(actions) == 0 || draw.IntN(2) == 0):
		r.perform(draw, weighted(draw, stories))
	case len(actions) > 0:
		for range 2 + draw.IntN(2+r.size/5) {
			next := weighted(draw, actions)
			if !r.some((*host).running) { // no further fault would show anything
				next = action{name: "start", do: on(anyHost, (*run).start)}
			}
			r.actOnServer(stir, serverActions)
			r.perform(draw, next)
			if !r.short && draw.IntN(3) == 0 { // a second fault while the cluster deals with the first
				r.linger(2 * time.Second)
				r.perform(draw, weighted(draw, actions))
			}
			r.judge()
		}
	}
	r.heal()
	// These come on top, so that a seed has the same episodes with and without the key.
	if extra := r.fitting(loanStories); !r.lasting && len(extra) > 0 && (len(stories)+len(actions) == 0 || draw.IntN(3) == 0) {
		r.perform(draw, weighted(draw, extra))
		r.heal()
	}
	r.healFarm()
}

func (r *run) perform(draw *rand.Rand, a action) {
	r.overlaps.begin(a, r.intact())
	r.note("== %s", a.name)
	r.rand = rand.New(rand.NewPCG(draw.Uint64(), 0))
	a.do(r)
}

func (r *run) heal() {
	r.note("== repair")
	r.repair()
	r.judge()
	r.checkHistory(true)
	r.checkLogs()
}

func (r *run) fitting(table []action) []action {
	return slices.DeleteFunc(slices.Clone(table), func(a action) bool {
		return r.short && !a.certain || a.fits != nil && !a.fits(r) || len(r.only) > 0 && !slices.Contains(r.only, a.name)
	})
}

func weighted(draw *rand.Rand, table []action) action {
	var urn []action
	for _, a := range table {
		urn = append(urn, slices.Repeat([]action{a}, a.weight)...)
	}
	return urn[draw.IntN(len(urn))]
}

// every calls do in the background until the test ends.
func (r *run) every(pause time.Duration, do func()) {
	var loop sync.WaitGroup
	r.t.Cleanup(loop.Wait)
	loop.Go(func() {
		for r.t.Context().Err() == nil {
			do()
			time.Sleep(pause)
		}
	})
}

// note adds to the trace. Every action does, so any line but a heading ends the calm.
func (r *run) note(format string, args ...any) {
	r.publish()
	r.noteUnfit()
	if !strings.HasPrefix(format, "==") {
		r.calm, r.promised = false, false
	}
	r.trace = append(r.trace, time.Now().Format(clock)+" "+fmt.Sprintf(format, args...))
	if os.Getenv("IPVS_HA_TRACE") != "" { // at once, because a cluster in the guest takes many minutes
		r.t.Logf("%d-%d %s", r.size, r.seed, r.trace[len(r.trace)-1])
	}
}

// must ends the test if the lab itself does not work.
func (r *run) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatalf("%s\nthe lab has failed (%s): %v", strings.Join(r.trace, "\n"), r, err)
	}
}
