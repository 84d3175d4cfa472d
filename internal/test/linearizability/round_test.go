package linearizability

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

const (
	betweenFaults = 60 // requests that must succeed after each fault
	// longPasses is how often each fault strikes in a long round. The writes must stay below the 10,000 ids
	// that a cluster remembers.
	longPasses = 3
)

func TestUnderFaults(t *testing.T) { runRounds(t, setup{faults: faults}) }

func TestUnderFaultsOfAPair(t *testing.T) { runRounds(t, setup{pair: true, faults: pairFaults}) }

func TestUnderFaultsWithChangesAlone(t *testing.T) {
	runRounds(t, setup{pair: true, changesAlone: true, faults: loanFaults})
}

func runRounds(t *testing.T, s setup) {
	testenv.Need(t, testenv.Netns)
	if !filepath.IsAbs(os.Getenv("IPVS_HA_BIN")) {
		t.Fatal("IPVS_HA_BIN must be the absolute path of ipvs-ha")
	}
	first := number(t, "IPVS_HA_SEED", 1+rand.Uint64N(1e6))
	for i := range number(t, "IPVS_HA_ROUNDS", 1) {
		if !t.Run(fmt.Sprint("seed ", first+i), func(t *testing.T) { runRound(t, first+i, s) }) {
			break
		}
	}
}

func number(t *testing.T, variable string, standard uint64) uint64 {
	text := os.Getenv(variable)
	if text == "" {
		return standard
	}
	n, err := strconv.ParseUint(text, 10, 63)
	if err != nil || n == 0 {
		t.Fatalf("%s=%s: must be a number above 0", variable, text)
	}
	return n
}

// A round takes one cluster through every fault. Its own requests are those of client 0.
type round struct {
	*cluster
	clients *recorder
	dice    *rand.Rand
	struck  []porcupine.Annotation
}

func runRound(t *testing.T, seed uint64, s setup) {
	evidence, err := os.MkdirTemp("", "ipvs-ha-linearizability-")
	must(t, err)
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("IPVS_HA_SEED=%d; the agents' logs and history.html are in %s", seed, evidence)
			return
		}
		must(t, os.RemoveAll(evidence))
	})
	r := &round{cluster: startCluster(t, evidence, s), clients: &recorder{t: t, setup: s, began: time.Now()}, dice: rand.New(rand.NewPCG(seed, 0))}
	defer r.judge(filepath.Join(evidence, "history.html")) // also if the round gets stuck
	r.exercise()
	for i, in := range unsettled(r.clients.history()) {
		r.insist(r.nodes[i%len(r.nodes)], in)
	}
	r.readEverywhere()
}

// exercise runs the clients until every fault has struck and every kind of operation has occurred.
func (r *round) exercise() {
	leader, _, _ := r.roles()
	var revision uint64
	r.await("a revision to roll back to", func() bool { // a new cluster must raise its level first
		revision = r.write(leader)
		history, err := leader.api.History(r.t.Context())
		return err == nil && len(history) > 0
	})
	r.readEverywhere()

	var running sync.WaitGroup
	defer running.Wait()
	ctx, stop := context.WithCancel(r.t.Context())
	defer stop()
	for i, n := range slices.Repeat(r.nodes, clientCount/len(r.nodes)) {
		dice := rand.New(rand.NewPCG(r.dice.Uint64(), 0))
		running.Go(func() { r.clients.runClient(ctx, i+1, n, dice, revision) })
	}
	passes := 1
	if os.Getenv("IPVS_HA_ROUNDS") != "" {
		passes = longPasses
	}
	for pass := range passes {
		if pass == longPasses-1 { // from now on, nodes restart from a snapshot
			for _, n := range r.nodes {
				r.await("a snapshot on "+n.name, n.hasSnapshot)
			}
		}
		r.injectFaults()
	}
	r.awaitEveryKind()
}

func (r *round) injectFaults() {
	faults := r.faults
	for _, i := range r.dice.Perm(len(faults)) {
		leader, a, b := r.roles()
		r.t.Logf("%s: %s (%s leads)", time.Now().Format("15:04:05.000"), faults[i].name, leader.name)
		r.clients.awaitBeat(r.dice)
		r.struck = append(r.struck, porcupine.Annotation{Tag: "faults", Start: r.clients.now(), Description: faults[i].name, Details: leader.name + " leads"})
		faults[i].inject(r, leader, a, b)
		r.readEverywhere()
		from := len(r.clients.history())
		r.await("the clients to make progress", func() bool { return tally(r.clients.history()[from:])[string(done)] >= betweenFaults })
	}
}

func (r *round) awaitEveryKind() {
	wanted := []string{string(conflict), string(inferred)}
	for _, v := range []verb{edit, replace, swap, rollback} {
		wanted = append(wanted, kind(v, repeated))
	}
	for _, n := range r.nodes {
		for _, v := range []verb{read, staleRead, edit, replace, swap, rollback} {
			wanted = append(wanted, kind(v, done)+" on "+n.name)
		}
	}
	for deadline := time.Now().Add(patience); ; time.Sleep(time.Second) {
		count := tally(resolve(r.clients.history()))
		if wanted = slices.DeleteFunc(wanted, func(k string) bool { return count[k] > 0 }); len(wanted) == 0 {
			return
		}
		if time.Now().After(deadline) {
			r.t.Errorf("these operations never occurred: %q", wanted) // the verdict may tell why
			return
		}
	}
}

func kind(v verb, o outcome) string { return fmt.Sprintf("%s: %s", v, o) }

// tally counts operations by outcome, by kind, and by kind and node.
func tally(history []operation) map[string]int {
	count := map[string]int{}
	for _, o := range history {
		k := kind(o.in.verb, o.out.outcome)
		count[string(o.out.outcome)]++
		count[k]++
		count[k+" on "+o.node]++
	}
	return count
}

func (r *round) try(n *node, in request) answer { return r.clients.send(r.t.Context(), 0, n, in) }

// insist repeats a request until its answer is final. Every attempt is part of the history.
func (r *round) insist(n *node, in request) (out answer) {
	r.t.Helper()
	r.await(fmt.Sprintf("%s to answer %v", n.name, in), func() bool {
		out = r.try(n, in)
		return out.outcome.final()
	})
	return out
}

func (r *round) write(n *node) (revision uint64) {
	r.t.Helper()
	return r.insist(n, request{verb: replace, id: r.clients.newID()}).revision
}

func (r *round) readEverywhere() {
	for _, n := range r.nodes {
		r.insist(n, request{verb: read})
	}
}

// judge checks the history, and then the checker. If the round has failed, it draws the history to the file picture.
func (r *round) judge(picture string) {
	history := slices.Clone(r.clients.history())
	count := map[verb]map[outcome]int{}
	for _, o := range history {
		if count[o.in.verb] == nil {
			count[o.in.verb] = map[outcome]int{}
		}
		count[o.in.verb][o.out.outcome]++
	}
	for _, v := range slices.Sorted(maps.Keys(count)) {
		r.t.Logf("%s: %v", v, count[v])
	}
	began := time.Now()
	result, info := check(history)
	switch result {
	case porcupine.Ok:
		spoil, how := withoutStaleReads, "stale reads as ordinary ones"
		if r.changesAlone {
			spoil, how = withoutOutdatedMarks, "no read marked as outdated"
		} else if r.pair { // its stale reads are rarely old
			spoil, how = withForgetfulRead, "a marked read that lacks changes"
		}
		spoil(history)
		if control, _ := check(history); control != porcupine.Illegal {
			r.t.Errorf("control: with %s, the result is %s, want %s", how, control, porcupine.Illegal)
		}
	case porcupine.Illegal:
		r.t.Error("the history is NOT LINEARIZABLE")
	default:
		r.t.Errorf("no verdict: the checker ran out of time, or writes are unsettled (%d)", len(unsettled(history)))
	}
	r.t.Logf("%d operations, checked in %v; %d writes took effect without an answer",
		len(history), time.Since(began).Round(time.Millisecond), tally(resolve(history))[string(inferred)])
	if r.t.Failed() {
		info.AddAnnotations(r.struck)
		must(r.t, porcupine.VisualizePath(model, info, picture))
	}
}

func withoutStaleReads(history []operation) {
	for i := range history {
		if history[i].in.verb == staleRead {
			history[i].in.verb = read
		}
	}
}
