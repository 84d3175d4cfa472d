package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

var noon = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)

// withHistory returns a machine whose history begins after index 1.
func withHistory(t testing.TB) *Machine {
	t.Helper()
	m := New(nil)
	apply(t, m, 1, encode(t, Command{ID: "level", Request: Raise(levelHistory)}))
	return m
}

// numbers returns the revisions in the history.
func numbers(s State) (list []uint64) {
	for _, r := range s.History() {
		list = append(list, r.Number)
	}
	return list
}

func drawTable(t *rapid.T) ipvs.Table {
	changes := rapid.SliceOfN(rapid.Custom(drawChange), 0, 20).Draw(t, "changes")
	var table ipvs.Table
	for _, c := range changes {
		if next, err := table.Apply(c); err == nil {
			table = next
		}
	}
	return table
}

// TestRollbackTwice checks that one rollback restores the former table, and a second one the newer
// table again, also from a snapshot.
func TestRollbackTwice(test *testing.T) {
	rapid.Check(test, func(t *rapid.T) {
		m, index := withHistory(test), uint64(1)
		do := func(r Request) {
			index++
			data, err := Command{ID: fmt.Sprint(index), Request: r}.Encode()
			if err != nil {
				t.Fatal(err)
			}
			next, result := m.State().apply(index, data, nil)
			if result.Rejected != nil {
				t.Fatal(result.Rejected)
			}
			m.publish(next)
		}
		for range 10 { // 1,000 tables in all
			former, newer := m.State(), drawTable(t)
			do(Replace(newer.Document()))
			if m.State().Revision() == former.Revision() {
				continue
			}
			for i, want := range []ipvs.Table{former.Table(), newer} {
				if rapid.IntRange(0, 4).Draw(t, "restore") == 0 {
					copyState(t, m, m)
				}
				h := m.State().History()
				do(Rollback{To: h[len(h)-2].Number})
				if have := m.State().Table(); !have.Equal(want) || m.State().Revision() != index {
					t.Fatalf("rollback %d: revision %d, table %v; want %v", i+1, m.State().Revision(), have.Document(), want.Document())
				}
			}
		}
	})
}

func TestRollbackToNothing(t *testing.T) {
	m := withHistory(t)
	for i, c := range []Command{
		{ID: "a", Request: Replace{Services: []ipvs.Service{{Key: key(1), Scheduler: "rr"}, {Key: key(2), Scheduler: "rr"}}}},
		{ID: "b", Request: Edit{{Op: ipvs.DeleteService, Key: key(2)}}},
	} {
		if r := apply(t, m, uint64(i+2), encode(t, c)); r.Rejected != nil {
			t.Fatal(r.Rejected)
		}
	}
	h, none, one := m.State().History(), 0, 1
	for _, tt := range []struct {
		to      uint64
		allowed *int
		refused bool
	}{{h[0].Number, nil, true}, {h[0].Number, &none, true}, {h[0].Number, &one, false}, {h[1].Number, nil, false}} {
		if err := m.State().CheckRollback(tt.to, tt.allowed); (err != nil) != tt.refused {
			t.Errorf("rollback to %d, %v services may go: %v", tt.to, tt.allowed, err)
		}
	}
}

func TestGoldenHistorySnapshot(t *testing.T) {
	m := withHistory(t)
	for i, c := range []Command{
		{ID: "a", By: "root", Time: noon, Node: "d1", Message: "first", Request: Edit(append(everyKind(), checks()...))},
		{ID: "b", Request: Replace{Services: []ipvs.Service{{Key: key(9), Scheduler: "rr"}}}},
		{ID: "c", Request: Rollback{To: 2}},
		{ID: "d", Confirm: 300, Request: Edit{{Op: ipvs.SetDestination, Key: key(2), Destination: destination(1, 7)}}},
	} {
		if r := apply(t, m, uint64(i+2), encode(t, c)); r.Rejected != nil {
			t.Fatal(r.Rejected)
		}
	}
	var written bytes.Buffer
	if err := writeSnapshot(&written, m.State()); err != nil {
		t.Fatal(err)
	}
	checkGolden(t, "snapshot-v1-history.jsonl", written.Bytes())
	back, err := readSnapshot(&written)
	if err != nil {
		t.Fatal(err)
	}
	if back.Hash() != m.State().Hash() {
		t.Error("the state read from the snapshot has another hash")
	}
	for i, want := range m.State().History() {
		if have := back.History()[i]; !have.Table.Equal(want.Table) || have.kept != want.kept {
			t.Errorf("revision %d: read %v, kept %d; want %v, kept %d", want.Number, have.Table.Document(), have.kept, want.Table.Document(), want.kept)
		}
	}
}

// TestHistoryIsBounded checks both limits, and that the table before the newest one always stays.
func TestHistoryIsBounded(t *testing.T) {
	m := withHistory(t)
	for i := range maxHistory + 5 {
		apply(t, m, uint64(i+2), encode(t, edit(fmt.Sprint(i), addService(i+1, "rr"))))
	}
	if have := numbers(m.State()); len(have) != maxHistory || have[0] != 7 || have[maxHistory-1] != maxHistory+6 {
		t.Errorf("%d revisions, %d to %d", len(have), have[0], have[len(have)-1])
	}
	largest := &ipvs.Document{}
	for i := range ipvs.MaxServices {
		s := ipvs.Service{Key: ipvs.ServiceMarked(ipvs.IPv4, uint32(i+1)), Scheduler: "rr"}
		for d := range ipvs.MaxDestinations / ipvs.MaxServices {
			s.Destinations = append(s.Destinations, *destination(d, 1))
		}
		largest.Services = append(largest.Services, s)
	}
	table, err := largest.Table()
	if err != nil {
		t.Fatal(err)
	}
	s := m.State().withTable(table, Command{})
	s.index, s.revision = 200, 200
	for _, next := range []ipvs.Table{{}, table, {}, table, {}} {
		former := s
		s.index++
		s = s.withTable(next, Command{}).record(former, Command{}, ipvs.Difference{})
	}
	if have := numbers(s); !slices.Equal(have, []uint64{203, 204, 205}) {
		t.Errorf("the history has %v, want only one of the largest tables", have)
	}
}

func TestHistoryNeedsItsLevel(t *testing.T) {
	m := New(nil)
	apply(t, m, 1, encode(t, edit("a", addService(1, "rr"))))
	if h := m.State().History(); h != nil {
		t.Errorf("%d revisions below the level", len(h))
	}
	for _, c := range []Command{{ID: "b", Message: "x", Request: Replace{}}, {ID: "b", Confirm: 1, Request: Replace{}}, {ID: "b", Request: Rollback{}}, {ID: "b", Request: Confirm(1)}} {
		if r := apply(t, m, 2, encode(t, c)); r.Rejected == nil || r.Rejected.Code != NeedsLevel && r.Rejected.Code != NotFound || m.State().Answered("b") {
			t.Errorf("%+v: %v", c, r.Rejected)
		}
	}
	apply(t, m, 3, encode(t, Command{ID: "level", Request: Raise(levelHistory)}))
	apply(t, m, 4, encode(t, Command{ID: "c", By: "root", Time: noon, Node: "d1", Message: "x", Request: Replace{}}))
	want := []*Revision{{Number: 1}, {Number: 4, Time: noon, By: "root", Node: "d1", Message: "x", Difference: ipvs.Difference{Deleted: 1}, kept: 1}}
	if diff := cmp.Diff(want, m.State().History(), cmp.AllowUnexported(Revision{}), cmp.Comparer(func(a, b ipvs.Table) bool { return true })); diff != "" {
		t.Errorf("(-want +got)\n%s", diff)
	}
}

// TestConfirm checks a change that is awaiting confirmation.
func TestConfirm(t *testing.T) {
	base := withHistory(t)
	apply(t, base, 2, encode(t, edit("a", addService(1, "rr"))))
	apply(t, base, 3, encode(t, edit("b", addService(2, "rr"))))
	apply(t, base, 4, encode(t, Command{ID: "c", Confirm: 300, Request: Edit{addService(3, "rr")}}))
	if r := base.State().Unconfirmed(); r == nil || r.Number != 4 || r.Confirm != 300 {
		t.Fatalf("waiting: %+v", r)
	}
	for _, tc := range []struct {
		name     string
		r        Request
		is       error
		services int
		waits    bool
	}{
		{"edit", Edit{addService(4, "rr")}, ErrUnconfirmed, 3, true},
		{"replace", Replace{}, ErrUnconfirmed, 3, true},
		{"drain", DrainServers{Add: []ipvs.Drain{{Address: destination(1, 1).Addr.Addr()}}}, os.ErrNotExist, 3, true},
		{"confirm", Confirm(4), nil, 3, false},
		{"confirm another", Confirm(3), ErrConflict, 3, true},
		{"roll back", Rollback{To: 3}, nil, 2, false},
		{"roll back further", Rollback{To: 2}, nil, 1, false},
		{"roll back after the time", Rollback{To: 3, Unconfirmed: true}, nil, 2, false},
		{"keep by a rollback to itself", Rollback{To: 4}, nil, 3, false},
		{"roll back to an unknown revision", Rollback{To: 77}, os.ErrNotExist, 3, true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			before := base.State().Hash()
			s, r := base.State().apply(5, encode(t, Command{ID: "d", Request: tc.r}), nil)
			if tc.is == nil && r.Rejected != nil || tc.is != nil && (r.Rejected == nil || !errors.Is(r.Rejected, tc.is)) {
				t.Errorf("%v, want %v", r.Rejected, tc.is)
			}
			if s.Table().Len() != tc.services || (s.Unconfirmed() != nil) != tc.waits {
				t.Errorf("%d services, waiting %v", s.Table().Len(), s.Unconfirmed())
			}
			if base.State().Hash() != before {
				t.Error("an earlier state has changed")
			}
			if tc.waits {
				return
			}
			for _, h := range s.History() {
				if h.Confirm != 0 {
					t.Errorf("revision %d still waits", h.Number)
				}
			}
			if _, r := s.apply(6, encode(t, Command{ID: "e", Request: Rollback{To: 2, Unconfirmed: true}}), nil); !errors.Is(r.Rejected, ErrConflict) {
				t.Errorf("a late rollback by an agent: %v", r.Rejected)
			}
		})
	}
	for _, c := range []Command{{ID: "x", Confirm: 300, Request: Rollback{}}, {ID: "x", Confirm: MaxConfirm + 1, Request: Replace{}}} {
		if _, err := c.Encode(); !errors.Is(err, ipvs.ErrInvalid) || !strings.Contains(err.Error(), "at most 24h") {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestRestoreRefusesHistory(t *testing.T) {
	m := withHistory(t)
	apply(t, m, 2, encode(t, edit("a", addService(1, "rr"))))
	apply(t, m, 3, encode(t, edit("b", ipvs.Change{Op: ipvs.DeleteService, Key: key(1)})))
	var written bytes.Buffer
	if err := writeSnapshot(&written, m.State()); err != nil {
		t.Fatal(err)
	}
	for _, tc := range []struct{ old, new, message string }{
		{`"history":3`, `"history":101`, "101 revisions, the limit is 100"},
		{`"services":1}`, `"services":20001}`, "20001 services"},
		{`"scheduler":"rr"`, `"scheduler":"no"`, "the table of revision 2"},
	} {
		damaged := strings.Replace(written.String(), tc.old, tc.new, 1)
		if err := New(nil).Restore(io.NopCloser(strings.NewReader(damaged))); err == nil || !strings.Contains(err.Error(), tc.message) {
			t.Errorf("%s: error %v, want %q", tc.new, err, tc.message)
		}
	}
}
