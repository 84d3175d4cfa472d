package fsm

import (
	"crypto/sha256"
	"crypto/subtle"
	"encoding/json"
	"fmt"
	"slices"
	"sync"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Under steady writes, replicas are rarely at the same index. Each therefore also keeps the digests
// of its checkpoints: the last state before each multiple of checkpointEvery.
const (
	checkpointEvery = 128 // log indexes; the same in all releases
	maxCheckpoints  = 32
)

// Digest summarizes the state at one log index, for comparison with other replicas.
//
// Replicas of different releases compare digests, so the digest of a state must never change. A new
// part of the state may enter Sum only if it is left out below its level. Sum covers no remembered
// answers and no stages, in which the releases differ without harm, and no tables of the history.
type Digest struct {
	Index uint64
	Sum   string // SHA-256, hexadecimal
	// Progress grows with the level and with each remembered command. Of two replicas at one index,
	// the one with less has skipped entries.
	Progress uint64
}

// Digests returns the digests of the checkpoints since the first call, oldest first, and then that
// of the current state. The first call reads the whole table, later ones only the services that have
// changed. It never delays Apply.
func (m *Machine) Digests() []Digest {
	d := &m.digests
	d.mu.Lock()
	defer d.mu.Unlock()
	m.applying.Lock()
	passed, current := m.passed, m.State()
	m.passed = checkpoints{wanted: true}
	m.applying.Unlock()
	if passed.replaced {
		d.checkpoints, d.newest = nil, Digest{}
	}
	for _, s := range passed.states {
		d.checkpoints = keepNewest(d.checkpoints, d.of(s))
	}
	return append(slices.Clone(d.checkpoints), d.of(current))
}

// checkpoints holds what has happened since the last call of Digests.
type checkpoints struct {
	wanted   bool // Digests has been called; otherwise the states would never be freed
	replaced bool // earlier digests are void
	states   []State
}

// leave keeps s if it is a checkpoint. next is the index of the following command.
func (c *checkpoints) leave(s State, next uint64) {
	if c.wanted && s.index/checkpointEvery != next/checkpointEvery {
		c.states = keepNewest(c.states, s)
	}
}

func keepNewest[T any](list []T, v T) []T {
	if len(list) == maxCheckpoints {
		list = slices.Delete(list, 0, 1)
	}
	return append(list, v)
}

// A digester computes each digest from the differences to the previous state.
type digester struct {
	mu          sync.Mutex
	checkpoints []Digest
	newest      Digest
	table       ipvs.Table
	verdicts    ipvs.Verdicts
	objects     digest // XOR of the sums of all services in table and of all verdicts
}

func (d *digester) of(s State) Digest {
	if d.newest.Sum != "" && d.newest.Index == s.index {
		return d.newest
	}
	for before, now := range ipvs.Unshared(d.table, s.table) {
		for _, service := range []*ipvs.Service{before, now} {
			if service != nil {
				d.toggle(service)
			}
		}
	}
	verdicts := s.effective.Verdicts()
	for _, now := range d.verdicts.Difference(verdicts) {
		for _, v := range []ipvs.ServiceVerdict{{Key: now.Key, Verdict: d.verdicts.Of(now.Key)}, now} {
			if !v.Healthy() {
				d.toggle(v)
			}
		}
	}
	var history [][2]uint64
	for _, r := range s.history {
		history = append(history, [2]uint64{r.Number, uint64(r.Confirm)})
	}
	sum := sumOf(struct {
		Objects   string          `json:"objects"`
		Settings  ipvs.Document   `json:"settings"`
		Revision  uint64          `json:"revision"`
		Level     int             `json:"level,omitempty"`
		Term      uint64          `json:"term,omitempty"`
		Directors []Director      `json:"directors,omitempty"`
		Drains    []ipvs.Drain    `json:"drains,omitempty"`
		History   [][2]uint64     `json:"history,omitempty"`
		Tokens    []Token         `json:"tokens,omitempty"`
		Ahead     uint64          `json:"ahead,omitempty"`
		Slots     storedSlots     `json:"slots,omitzero"`
		Lists     ipvs.ListMarks  `json:"lists,omitzero"`
		Names     ipvs.LocalNames `json:"names,omitempty"`

		Deleted []ipvs.DeletedServer `json:"deleted,omitempty"`
	}{d.objects.String(), s.table.Settings(), s.revision, s.level, s.term, s.directors, s.effective.Drains().List(), history, s.tokens, s.ahead, s.storedSlots(), s.table.ListMarks(), s.names, s.effective.Drains().Deleted()})
	progress := uint64(s.level + len(s.answers))
	if len(s.answers) == maxAnswers {
		progress += s.answers[0].result.Index
	}
	d.table, d.verdicts, d.newest = s.table, verdicts, Digest{Index: s.index, Sum: sum.String(), Progress: progress}
	return d.newest
}

// toggle adds an object, or removes one that was added.
func (d *digester) toggle(object any) {
	sum := sumOf(object)
	subtle.XORBytes(d.objects[:], d.objects[:], sum[:])
}

// sumOf hashes the document form, which is the same before and after a snapshot.
func sumOf(v any) digest {
	h := sha256.New()
	if err := json.NewEncoder(h).Encode(v); err != nil {
		panic(fmt.Sprintf("fsm: encode the state: %v", err)) // it was decoded from this form
	}
	return digest(h.Sum(nil))
}
