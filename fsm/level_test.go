package fsm

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Releases have stored these numbers, so the tests do not take them from package feature.
const (
	levelPools     = 8
	levelDeadlines = 9
	levelStay      = 10
	levelRecords   = 11
	levelWeights   = 12
)

// checks returns changes that need levelChecks, for the table that everyKind makes.
func checks() []ipvs.Change {
	d := destination(1, 0)
	d.Weight = 2
	backup := destination(2, 1)
	backup.Backup = true
	return []ipvs.Change{
		{Op: ipvs.SetChecks, Checks: &ipvs.Checks{{Name: "web", HTTP: &ipvs.HTTPCheck{Path: "/ready"}}}},
		{Op: ipvs.SetService, Key: key(2), Service: &ipvs.Service{Key: key(2), Scheduler: "wrr", Checks: "web", Health: ipvs.Health{Quorum: 2}}},
		{Op: ipvs.SetDestination, Key: key(2), Destination: d},
		{Op: ipvs.AddDestination, Key: key(2), Destination: backup},
	}
}

// healthState returns a state with checks, verdicts and a drained server, at index 4.
func healthState(t testing.TB) State {
	s := State{}
	for i, c := range []Command{
		{ID: "level", Request: Raise(1)},
		edit("table", append(everyKind(), checks()...)...),
		{ID: "drains", Request: drains()},
		{ID: "report", Request: report(7)},
	} {
		next, result := s.apply(uint64(i+1), encode(t, c), nil)
		if result.Rejected != nil {
			t.Fatal(result.Rejected)
		}
		s = next
	}
	return s
}

func TestGoldenHealthSnapshot(t *testing.T) {
	s := healthState(t)
	var written bytes.Buffer
	if err := writeSnapshot(&written, s); err != nil {
		t.Fatal(err)
	}
	checkGolden(t, "snapshot-v1-health.jsonl", written.Bytes())
	back, err := readSnapshot(&written)
	if err != nil {
		t.Fatal(err)
	}
	if back.Hash() != s.Hash() || back.Level() != 1 || !back.Effective().Table().Equal(s.Effective().Table()) {
		t.Errorf("read level %d and %v, want %v", back.Level(), back.Effective().Table().Document(), s.Effective().Table().Document())
	}
}

// TestLevels checks that below a level the state machine does what an older release does: it
// refuses the entry and remembers nothing.
func TestLevels(t *testing.T) {
	withChecks := tableOf(3)
	withChecks.Services[2].Checks = "tcp"
	withBackup := tableOf(1)
	withBackup.Services[0].Destinations = []ipvs.Destination{{Addr: destination(1, 1).Addr, Backup: true}}
	withHealth := tableOf(1)
	withHealth.Services[0].Health.Quorum = 2
	defined := tableOf(1)
	defined.Checks = ipvs.Checks{{Name: "web", HTTP: &ipvs.HTTPCheck{}}}
	none := ipvs.Change{Op: ipvs.AddDestination, Key: key(1), Destination: destination(2, 1)}
	none.Destination.Checks = ipvs.NoChecks
	base := New(nil)
	apply(t, base, 1, encode(t, edit("base", everyKind()...)))
	for _, tc := range []struct {
		name  string
		c     Command
		level int
	}{
		{"plain", edit("a", addService(3, "rr")), 0},
		{"plain table", Command{ID: "a", Request: Replace(*tableOf(3))}, 0},
		{"definitions", edit("a", checks()[0]), 1},
		{"service", edit("a", checks()[0], checks()[1]), 1},
		{"exempted destination", edit("a", none), 1},
		{"table with a checked service", Command{ID: "a", Request: Replace(*withChecks)}, 1},
		{"table with a backup", Command{ID: "a", Request: Replace(*withBackup)}, 1},
		{"table with a quorum", Command{ID: "a", Request: Replace(*withHealth)}, 1},
		{"table with a definition", Command{ID: "a", Request: Replace(*defined)}, 1},
		{"drain", Command{ID: "a", Request: DrainServers{Add: drains().Add[:1]}}, 1},
		{"report", Command{ID: "a", Request: report(7)}, 1},
	} {
		t.Run(tc.name, func(t *testing.T) {
			if have := tc.c.Level(); have != tc.level {
				t.Errorf("needs level %d, want %d", have, tc.level)
			}
			entries, err := tc.c.entries(maxEnvelope + 400)
			if err != nil {
				t.Fatal(err)
			}
			m := New(nil)
			m.state.Store(new(base.State()))
			if err := m.State().Check(tc.c); errors.Is(err, ErrLevel) != (tc.level > 0) || tc.level == 0 && err != nil {
				t.Errorf("Check: %v", err)
			}
			var last Result
			for i, entry := range entries {
				last = apply(t, m, uint64(2+i), entry)
			}
			refused := last.Rejected != nil
			if refused != (tc.level > 0) || m.State().Answered("a") == refused {
				t.Errorf("below the level: %v, remembered %t", last.Rejected, m.State().Answered("a"))
			}
			apply(t, m, 50, encode(t, Command{ID: "b", Request: Raise(1)}))
			for i, entry := range entries {
				last = apply(t, m, uint64(51+i), entry)
			}
			if last.Rejected != nil {
				t.Errorf("after the raise: %v", last.Rejected)
			}
		})
	}
}

// TestLevelStays checks that neither a table nor a repeated raise changes the level, and that
// this release refuses levels that it does not know.
func TestLevelStays(t *testing.T) {
	m := New(nil)
	apply(t, m, 1, encode(t, Command{ID: "a", Request: Raise(1)}))
	apply(t, m, 2, encode(t, Command{ID: "a", Request: Raise(1)}))
	apply(t, m, 3, encode(t, Command{ID: "b", Request: Replace{}}))
	r := apply(t, m, 4, []byte(`{"v":1,"id":"c","level":99}`))
	if r.Rejected == nil || !strings.Contains(r.Rejected.Message, "upgrade this node") || m.State().Level() != 1 {
		t.Errorf("level %d, answer %v", m.State().Level(), r.Rejected)
	}
	const newer = `{"v":1,"revision":0,"index":1,"services":0,"answers":0,"level":99}` + "\n"
	if err := m.Restore(io.NopCloser(strings.NewReader(newer))); !errors.Is(err, errors.ErrUnsupported) || m.State().Level() != 1 {
		t.Errorf("a snapshot of a newer release: %v", err)
	}
}

func TestLevelOfGRPCHost(t *testing.T) {
	for host, level := range map[string]int{"": levelChecks, "api.example.org": levelExtended} {
		checks := ipvs.Checks{{Name: "api", GRPC: &ipvs.GRPCCheck{Host: host}}}
		for _, r := range []Request{Edit{{Op: ipvs.SetChecks, Checks: &checks}}, Replace{Checks: checks}, commit{Checks: checks}} {
			if r.level() != level {
				t.Errorf("host %q in %T: level %d, want %d", host, r, r.level(), level)
			}
		}
	}
}

func TestLevelOfSource(t *testing.T) {
	checks := ipvs.Checks{{Name: "web", TCP: &ipvs.TCPCheck{}, Source: "inside"}}
	for _, r := range []Request{Edit{{Op: ipvs.SetChecks, Checks: &checks}}, Replace{Checks: checks}, commit{Checks: checks}} {
		if r.level() != levelExtended {
			t.Errorf("%T: level %d, want %d", r, r.level(), levelExtended)
		}
	}
}

func TestLevelOfSync(t *testing.T) {
	for text, want := range map[string]struct {
		level  int
		stored string
	}{
		`{"id":7}`: {0, `{"enabled":true,"id":7}`},
		`{"id":7,"transport":"auto","prompt":true}`: {0, `{"enabled":true,"id":7}`},
		`{"transport":"cluster"}`:                   {levelExtended, `{"enabled":true,"transport":"cluster"}`},
		`{"transport":"multicast"}`:                 {levelExtended, `{"enabled":true,"transport":"multicast"}`},
		`{"enabled":false,"prompt":false}`:          {levelExtended, `{"enabled":false,"prompt":false}`},
	} {
		sync := new(ipvs.Sync)
		if err := sync.UnmarshalJSON([]byte(text)); err != nil {
			t.Fatal(err)
		}
		if got := (commit{Sync: sync}).level(); got != want.level {
			t.Errorf("%s in a commit: level %d, want %d", text, got, want.level)
		}
		for _, r := range []Request{Edit{{Op: ipvs.SetSync, Sync: sync}}, Replace{Sync: sync}} {
			m, entry := New(nil), encode(t, Command{ID: "b", Request: r})
			if !strings.Contains(string(entry), `"sync":`+want.stored) {
				t.Errorf("%s is stored as %s", text, entry)
			}
			apply(t, m, 1, encode(t, Command{ID: "a", Request: Raise(levelTokens)}))
			if refused := apply(t, m, 2, entry).Rejected; (refused != nil) != (want.level > 0) {
				t.Errorf("%s in %T at level 3: %v", text, r, refused)
			}
			apply(t, m, 3, encode(t, Command{ID: "c", Request: Raise(levelExtended)}))
			if refused := apply(t, m, 4, entry).Rejected; refused != nil || m.State().Table().Sync() != *sync {
				t.Errorf("%s in %T at level 4: %v, %+v", text, r, refused, m.State().Table().Sync())
			}
		}
	}
}
