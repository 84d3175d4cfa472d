package primacy

import (
	"context"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/boottime"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/quiet"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

// askTimeout ends a question early enough for a pair to notice the silence while the answer before still counts.
const askTimeout = freshTime - askInterval

// A Director is the part of an agent whose databases a Keeper judges. Its methods must not block.
type Director interface {
	// Databases returns a View without its members.
	Databases() View
	// Judged is called when a verdict has changed.
	Judged()
}

// Config holds what a Keeper needs.
type Config struct {
	Node    peers.Node
	DataDir string
	Logger  *slog.Logger
}

// A Keeper runs the Machine of one member. Its methods are safe for concurrent use.
type Keeper struct {
	c      Config
	path   string
	stored Record // at the start

	verdicts atomic.Pointer[map[string]Verdict]
	wake     notify.Ping // this director may have news
	news     notify.Ping // another has
	stepped  notify.Ping // the record may have changed

	mu       sync.Mutex // guards the fields below, and is never held during I/O
	machine  *Machine
	director Director // nil on a witness
	told     Word     // this member's word after the last step
}

// Open reads what an earlier agent has stored.
func Open(c Config) *Keeper {
	k := &Keeper{c: c, path: filepath.Join(c.DataDir, recordFile), wake: notify.NewPing(), news: notify.NewPing(), stepped: notify.NewPing()}
	r, err := readRecord(k.path)
	if err != nil {
		c.Logger.Warn("cannot read which director was the primary last; this node asks the others, and counts as a former primary", "file", k.path, "error", err)
	}

	k.machine = NewMachine(c.Node.ID(), r)
	k.stored = k.machine.Record()
	k.verdicts.Store(&map[string]Verdict{})
	return k
}

// Verdict returns the verdict for a group. It never waits.
func (k *Keeper) Verdict(group string) Verdict { return (*k.verdicts.Load())[group] }

// Wake tells k that the result of Director.Databases may have changed. It never waits.
func (k *Keeper) Wake() { k.wake.Send() }

// Run asks the members and keeps the file until ctx is done. A witness has no director, and only answers.
func (k *Keeper) Run(ctx context.Context, director Director) error {
	k.mu.Lock()
	k.director = director
	k.mu.Unlock()

	written := make(chan struct{})
	go func() { defer close(written); k.store(ctx, k.stored) }()
	k.poll(ctx)

	select {
	case <-written:
	case <-time.After(lastStoreTime):
	}
	return nil
}

// poll asks each member at every beat, and when a director has news. A silent member delays no other.
func (k *Keeper) poll(ctx context.Context) {
	var (
		asking sync.WaitGroup
		busy   sync.Map
		said   Word
	)
	defer asking.Wait()

	for due := true; ctx.Err() == nil; {
		view, word := k.update(nil)
		if due || !word.same(said) {
			for _, m := range view.Members {
				if _, waits := busy.LoadOrStore(m.ID, true); !waits {
					asking.Go(func() { defer busy.Delete(m.ID); k.ask(ctx, m, word) })
				}
			}
		}
		said = word

		var beat <-chan time.Time
		if len(view.Databases) > 0 {
			beat = time.After(quiet.UntilBeat(askInterval))
		}
		select {
		case <-ctx.Done():
		case <-k.wake:
			due = false
		case <-k.news:
			due = true
		case <-beat:
			due = true
		}
	}
}

// same reports whether w tells nothing but what o does, apart from the time that has passed.
func (w Word) same(o Word) bool {
	return maps.EqualFunc(w, o, func(a, b Report) bool { return a.Stance == b.Stance && maps.Equal(a.Lineage, b.Lineage) })
}

// ask exchanges words with a member.
func (k *Keeper) ask(ctx context.Context, m Member, own Word) {
	if m.ID == k.c.Node.ID() {
		return
	}
	limited, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()

	asked := boottime.Now()
	word, err := peers.Call[Word](limited, k.c.Node, m.ID, peers.Primaries, own)
	if err != nil && peers.IsUnknown(err) {
		word = k.askStatus(limited, m, own)
	}

	if ctx.Err() == nil { // the stop of this node is no silence of the member
		k.update(func(machine *Machine) { machine.Answered(m.ID, asked, word) })
	}
}

// askStatus returns the word of a member that runs 0.8.0, or nil. Such a director cannot note its own takeover.
func (k *Keeper) askStatus(ctx context.Context, m Member, own Word) Word {
	if m.Witness {
		return Word{}
	}
	wall := time.Now().UnixMilli()
	status, err := peers.Call[api.NodeStatus](ctx, k.c.Node, m.ID, peers.Status, nil)
	if err != nil {
		return nil
	}

	word := Word{}
	for group, known := range own {
		switch n := status.For(group); {
		case n.Primary == api.PrimaryNo:
			word[group] = Report{Stance: Fails}
		case n.Primary != api.PrimaryYes:
		case n.Serving == nil:
			word[group] = Report{Stance: Waits}
		case known.Lineage.incumbent() == m.ID:
			word[group] = Report{Stance: Passes}
		default:
			word[group] = Report{Stance: Passes, Lineage: known.Lineage.with(m.ID, wall)}
		}
	}
	return word
}

// Answer answers peers.Primaries from the member with that id.
func (k *Keeper) Answer(from string, question Word) Word {
	k.update(func(m *Machine) { m.Hear(question) })

	k.mu.Lock()
	defer k.mu.Unlock()
	if k.machine.Outdated(from, question) { // only an answer has a known age
		k.news.Send()
	}
	return k.machine.Tell(slices.Collect(maps.Keys(question)), boottime.Now())
}

// Trust answers peers.Trust; see Machine.Trust.
func (k *Keeper) Trust(t Trust) (lifted bool) {
	k.update(func(m *Machine) { lifted = m.Trust(t, boottime.Now()) })
	return lifted
}

// update makes a change, if there is one, and publishes the verdicts. It returns the view and this member's word.
func (k *Keeper) update(change func(*Machine)) (View, Word) {
	k.mu.Lock()
	defer k.mu.Unlock()
	view := k.look()
	now, wall := boottime.Now(), time.Now().UnixMilli()

	// The first step sees a check that has failed before the news of the successor, as it has happened.
	verdicts := k.machine.Step(now, wall, view)
	if change != nil {
		change(k.machine)
		verdicts = k.machine.Step(now, wall, view)
	}

	before := *k.verdicts.Swap(&verdicts)
	if !maps.EqualFunc(before, verdicts, func(a, b Verdict) bool { return a.At(now, false) == b.At(now, false) }) {
		k.director.Judged()
	}
	k.stepped.Send()

	word := k.machine.Tell(slices.Collect(maps.Keys(verdicts)), now)
	if !word.same(k.told) && change != nil {
		k.wake.Send()
	}
	k.told = word
	return view, word
}

// look returns the present view. Without a database, it has no members to ask.
func (k *Keeper) look() (v View) {
	if k.director != nil {
		v = k.director.Databases()
	}
	if len(v.Databases) == 0 {
		return v
	}

	if state := k.c.Node.State(); state.Joined {
		for _, m := range state.Members {
			if m.Waiting == "" {
				v.Members = append(v.Members, Member{ID: m.ID, Voter: m.Voter, Witness: m.Witness})
			}
		}
	}
	return v
}

func (k *Keeper) record() Record {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.machine.Record()
}
