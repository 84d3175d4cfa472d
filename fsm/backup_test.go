package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"reflect"
	"slices"
	"testing"
)

const smallParts = 2*maxEnvelope + 400

// submit applies the entries of c. Before each, it restarts m from a snapshot, and checks that users
// see no change yet.
func submit(t *testing.T, m *Machine, c Command) (result Result) {
	t.Helper()
	if c.ID == "" {
		c.ID = fmt.Sprint("at-", m.State().Index())
	}
	limit := MaxCommandSize
	if _, ok := c.Request.(restore); ok {
		limit = smallParts
	}
	before := digestFromScratch(m.State()).Sum
	for _, entry := range entries(t, c, limit) {
		var saved bytes.Buffer
		if err := errors.Join(writeSnapshot(&saved, m.State()), m.Restore(io.NopCloser(&saved))); err != nil {
			t.Fatal(err)
		}
		if digestFromScratch(m.State()).Sum != before {
			t.Fatal("the state has changed before the last entry")
		}
		result = apply(t, m, m.State().Index()+1, entry)
	}
	return result
}

// machineWith returns a machine that has applied the requests after that index.
func machineWith(t *testing.T, index uint64, requests ...Request) *Machine {
	t.Helper()
	m := New(nil)
	apply(t, m, index, encode(t, Command{ID: "level", Request: Raise(levelExtended)}))
	for _, r := range requests {
		if result := submit(t, m, Command{Request: r, By: "root", Time: noon}); result.Rejected != nil {
			t.Fatal(result.Rejected)
		}
	}
	return m
}

// furnished has everything that a backup holds, and the revisions 0, 501 and 502.
func furnished(t *testing.T) *Machine {
	return machineWith(t, 500, Edit(everyKind()), Edit(checks()), drains(), Configure(settings()), ChangeTokens{Create: newToken("ci")}, report(7))
}

func backupOf(t *testing.T, s State, clusterID string) *Backup {
	t.Helper()
	file, err := s.Backup(BackupOrigin{Cluster: "lb", ClusterID: clusterID, Node: "d1", Time: noon})
	if err != nil {
		t.Fatal(err)
	}
	b, err := ReadBackup(file)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func TestRestoreBackup(t *testing.T) {
	const golden = "testdata/backup-v1" // never write it again: later releases must read it
	want := furnished(t).State()
	file, err := os.ReadFile(golden)
	if err != nil {
		t.Fatal(err)
	}
	stored, err := ReadBackup(file)
	if err != nil {
		t.Fatal(err)
	}
	other := Edit{addService(40, "rr")}
	for _, b := range []*Backup{stored, backupOf(t, want, "a")} {
		same := furnished(t)
		submit(t, same, Command{Request: other})
		for name, tc := range map[string]struct {
			m       *Machine
			history []uint64 // before the restore's revision
		}{
			"rebuilt":          {machineWith(t, 3), []uint64{0, 501, 502}},
			"rebuilt and used": {machineWith(t, 3, other, ChangeTokens{Create: newToken("new")}), []uint64{0, 501, 502, 503}},
			"further":          {machineWith(t, 900, other), []uint64{0, 501, 502, 901}},
			"unchanged":        {furnished(t), []uint64{0, 501, 502}},
			"changed":          {same, []uint64{0, 501, 502, 507}},
		} {
			t.Run(name, func(t *testing.T) {
				before, c := tc.m.State(), Command{ID: "restore", Request: b.Restore(false)}
				result, last := submit(t, tc.m, c), tc.history[len(tc.history)-1]
				s := tc.m.State()
				if !result.Changed() || result.Revision <= last || !slices.Equal(numbers(s), append(tc.history, result.Revision)) {
					t.Fatalf("%+v, history %v", result, numbers(s))
				}
				if !s.table.Equal(want.table) || !s.history[1].Table.Equal(want.history[1].Table) || !slices.Equal(s.directors, want.directors) ||
					!reflect.DeepEqual(s.tokens, want.tokens) || !slices.Equal(s.effective.Drains().List(), want.effective.Drains().List()) {
					t.Errorf("restored %+v, want %+v", s, want)
				}
				if s.term != before.term || len(s.stages) > 0 {
					t.Errorf("term %d, %d stages", s.term, len(s.stages))
				}
				if again := submit(t, tc.m, c); !again.Repeated || !again.Changed() || again.Revision != result.Revision {
					t.Errorf("repeated: %+v", again)
				}
				if next := submit(t, tc.m, edit("", addService(41, "rr"))); !next.Changed() || next.Revision <= result.Revision {
					t.Errorf("the next change: %+v", next)
				}
				if submit(t, tc.m, Command{Request: Rollback{To: last}}); before.revision > 0 && !tc.m.State().table.Equal(before.table) {
					t.Error("a rollback does not undo the restore")
				}
			})
		}
	}
}

func TestRefusedRestoreChangesNothing(t *testing.T) {
	b, wrong := backupOf(t, furnished(t).State(), "a"), uint64(1)
	truncated := &Backup{file: b.file[:len(b.file)-1]}
	waiting := machineWith(t, 1)
	submit(t, waiting, Command{Request: Edit{addService(1, "rr")}, Confirm: 60})
	for code, tc := range map[Code]struct {
		m *Machine
		c Command
	}{
		NeedsLevel:  {withHistory(t), Command{Request: b.Restore(false)}},
		Unconfirmed: {waiting, Command{Request: b.Restore(false)}},
		Conflict:    {machineWith(t, 1), Command{Request: b.Restore(false), IfRevision: &wrong}},
		TooManyLost: {machineWith(t, 1, Replace(*tableOf(20))), Command{Request: b.Restore(false), Limit: &LossLimit{}}},
		Invalid:     {machineWith(t, 1), Command{Request: truncated.Restore(false)}},
	} {
		before := digestFromScratch(tc.m.State()).Sum
		if r := submit(t, tc.m, tc.c); r.Rejected == nil || r.Rejected.Code != code || digestFromScratch(tc.m.State()).Sum != before || len(tc.m.State().stages) > 0 {
			t.Errorf("want %s and no change: %+v", code, r)
		}
	}
}

func TestRestoreKeepsTokensAndBoundsHistory(t *testing.T) {
	var edits []Request
	for i := range 60 {
		edits = append(edits, Edit{addService(i, "rr")})
	}
	m := machineWith(t, 500, append(edits, ChangeTokens{Create: newToken("ci")})...)
	r := submit(t, m, Command{Request: backupOf(t, machineWith(t, 1, edits...).State(), "a").Restore(true)})
	if s := m.State(); !r.Changed() || len(s.history) != maxHistory || len(s.tokens) != 1 {
		t.Errorf("%+v: %d revisions, %d tokens", r, len(s.history), len(s.tokens))
	}
}

func TestBackupLeavesOutUnconfirmed(t *testing.T) {
	m := furnished(t)
	before := m.State()
	r := submit(t, m, Command{Request: Replace{}, Confirm: 60})
	if b := backupOf(t, m.State(), "a"); b.Unconfirmed != r.Revision || b.State.revision != before.revision || !b.State.table.Equal(before.table) {
		t.Errorf("%+v", b)
	}
}

func TestBadBackups(t *testing.T) {
	good := furnished(t).State()
	file := backupOf(t, good, "a").file
	for i := range file {
		flipped := slices.Clone(file)
		flipped[i] ^= 1
		for _, bad := range [][]byte{flipped, file[:i], slices.Concat(file, file[i:])} {
			if _, err := ReadBackup(bad); err == nil {
				t.Fatalf("damage at byte %d is accepted", i)
			}
		}
	}
	if _, err := ReadBackup([]byte("ipvs-ha backup 2\n")); !errors.Is(err, errors.ErrUnsupported) {
		t.Errorf("a later format: %v", err)
	}
	for name, spoil := range map[string]func(*State){
		"level":    func(s *State) { s.level = MaxLevel + 1 },
		"revision": func(s *State) { s.revision, s.history = 1<<64-1, nil },
		"end":      func(s *State) { s.revision++ },
		"order":    func(s *State) { s.history = slices.Concat(s.history, s.history) },
		"token":    func(s *State) { s.tokens = []Token{{SHA256: "x"}} },
	} {
		s := good
		spoil(&s)
		file, err := s.Backup(BackupOrigin{})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := ReadBackup(file); err == nil || errors.Is(err, errors.ErrUnsupported) != (name == "level") {
			t.Errorf("%s: %v", name, err)
		}
	}
}
