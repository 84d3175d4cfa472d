package fsm

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/raft"
	"pgregory.net/rapid"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func digestFromScratch(s State) Digest { return new(digester).of(s) }

// TestDigestsNeverChange pins the digests that other releases compute for the same states.
func TestDigestsNeverChange(t *testing.T) {
	var have bytes.Buffer
	for _, name := range []string{"v1", "v1-directors", "v1-health", "v1-history", "v1-stage", "v1-tokens", "v1-vips", "v1-slots"} {
		data, err := os.ReadFile("testdata/snapshot-" + name + ".jsonl")
		if err != nil {
			t.Fatal(err)
		}
		s, err := readSnapshot(bytes.NewReader(data))
		if err != nil {
			t.Fatal(err)
		}
		fmt.Fprintln(&have, name, digestFromScratch(s))
	}
	checkGolden(t, "digests.txt", have.Bytes())
}

func TestDigestAfterLogEqualsDigestAfterSnapshot(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		replayed, restarted := New(nil), New(nil)
		for i, data := range rapid.SliceOfN(rapid.Custom(drawCommand), 1, 40).Draw(t, "log") {
			entry := &raft.Log{Index: uint64(50*i + 1), Data: data}
			replayed.Apply(entry)
			restarted.Apply(entry)
			if rapid.Bool().Draw(t, "compare") {
				copyState(t, restarted, restarted)
				if have, want := replayed.Digests(), digestFromScratch(restarted.State()); have[len(have)-1] != want {
					t.Fatalf("entry %d: %v, want %v", i, have, want)
				}
			}
		}
	})
}

func TestDigestCoversEachPart(t *testing.T) {
	base := healthState(t)
	change := func(c ipvs.Change) func(*State) {
		return func(s *State) {
			var err error
			if s.table, err = s.table.Apply(c); err != nil {
				t.Fatal(err)
			}
		}
	}
	for name, alter := range map[string]func(*State){
		"weight":    change(ipvs.Change{Op: ipvs.SetDestination, Key: key(2), Destination: destination(1, 77)}),
		"settings":  change(ipvs.Change{Op: ipvs.SetTimeouts, Timeouts: &ipvs.Timeouts{TCP: 77}}),
		"revision":  func(s *State) { s.revision++ },
		"level":     func(s *State) { s.level++ },
		"term":      func(s *State) { s.term++ },
		"directors": func(s *State) { s.directors = []Director{{Node: "d1"}} },
		"tokens":    func(s *State) { s.tokens = []Token{{SHA256: "00"}} },
		"history":   func(s *State) { s.history = []*Revision{{Number: 1}} },
		"drains":    func(s *State) { s.effective = s.effective.WithDrains(ipvs.Drains{}) },
		"verdicts":  func(s *State) { s.effective = s.effective.WithVerdicts(ipvs.ServiceVerdict{Key: key(2)}) },
	} {
		var d digester
		s, before := base, d.of(base)
		s.index++
		alter(&s)
		if have, want := d.of(s), digestFromScratch(s); have != want || have.Sum == before.Sum {
			t.Errorf("%s: %v after %v, want %v", name, have, before, want)
		}
	}
}

// TestSkippedEntryShowsAtCheckpoints compares replicas that are never asked at the same index.
func TestSkippedEntryShowsAtCheckpoints(t *testing.T) {
	for _, last := range []int{300, maxAnswers + 300} {
		right, wrong := New(nil), New(nil)
		right.Digests()
		wrong.Digests()
		for i := 1; i <= last; i++ {
			entry := &raft.Log{Index: uint64(i), Data: encode(t, edit(fmt.Sprint(i), addService(i, "rr")))}
			right.Apply(entry)
			if i != last-100 && i != last {
				wrong.Apply(entry)
			}
		}
		a, b := right.Digests(), wrong.Digests()
		n := len(a) - 2
		if len(a) > maxCheckpoints+1 || !slices.Equal(a[:n], b[:n]) || a[n].Index != b[n].Index || a[n].Sum == b[n].Sum || a[n].Progress <= b[n].Progress {
			t.Errorf("after %d entries:\n%v\n%v", last, a, b)
		}
	}
}

func TestAdopt(t *testing.T) {
	entry := func(i uint64) *raft.Log {
		return &raft.Log{Index: i, Data: encode(t, edit(fmt.Sprint(i), addService(int(i), "rr")))}
	}
	read := func(i uint64, to *raft.Log) error { *to = *entry(i); return nil }
	right, wrong := New(nil), New(nil)
	right.ApplyBatch([]*raft.Log{entry(1), entry(2)})
	var state strings.Builder
	if err := writeSnapshot(&state, right.State()); err != nil {
		t.Fatal(err)
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if err := wrong.Adopt(ended, strings.NewReader(state.String()), read); !errors.Is(err, context.Canceled) {
		t.Errorf("a snapshot that is ahead: %v", err)
	}
	right.Apply(entry(3))
	wrong.ApplyBatch([]*raft.Log{entry(2), entry(3)})
	before := wrong.Digests()
	err := wrong.Adopt(t.Context(), strings.NewReader(state.String()), func(uint64, *raft.Log) error { return raft.ErrLogNotFound })
	if !errors.Is(err, raft.ErrLogNotFound) || !slices.Equal(wrong.Digests(), before) {
		t.Errorf("without the log: %v", err)
	}
	err = wrong.Adopt(t.Context(), strings.NewReader(state.String()), read)
	if err != nil || wrong.State().Hash() != right.State().Hash() || !slices.Equal(wrong.Digests(), right.Digests()) {
		t.Errorf("%v, digests %v, want %v", err, wrong.Digests(), right.Digests())
	}
	if r := apply(t, wrong, 4, entry(1).Data); !r.Repeated {
		t.Errorf("a retry of the skipped write: %+v", r)
	}
}

func TestLaterReleasesAreRecognized(t *testing.T) {
	for text, later := range map[string]bool{
		`{"v":2,"id":"a"}`: true,
		fmt.Sprintf(`{"v":1,"new":1,"level":%d}`, MaxLevel+1): true,
		fmt.Sprintf(`{"v":1,"id":"a","level":%d}`, MaxLevel):  false,
		`{"v":1,"id":"level"}`:                                false,
		`noise`:                                               false,
	} {
		for _, err := range []error{Readable([]byte(text)), New(nil).Restore(io.NopCloser(strings.NewReader(text)))} {
			if errors.Is(err, errors.ErrUnsupported) != later {
				t.Errorf("%s: %v", text, err)
			}
		}
	}
}

// BenchmarkDigests measures the first digest of a table, and the digests after 200 weight changes.
func BenchmarkDigests(b *testing.B) {
	m := benchMachine(b, ipvs.MaxDestinations)
	b.Run("first", func(b *testing.B) {
		for b.Loop() {
			digestFromScratch(m.State())
		}
	})
	b.Run("after 200 writes", func(b *testing.B) {
		m.Digests()
		for b.Loop() {
			b.StopTimer()
			for i := range 200 {
				index := m.State().index + 1
				apply(b, m, index, encode(b, edit(fmt.Sprint(index), ipvs.Change{Op: ipvs.SetDestination, Key: key(i * 7), Destination: destination(1, int32(index))})))
			}
			b.StartTimer()
			m.Digests()
		}
	})
}
