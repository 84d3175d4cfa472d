package connsync

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/syncd/conns"
)

// TestKnowledge changes one thing at a time on a standby that knows all connections.
func TestKnowledge(t *testing.T) {
	table := func(sync ipvs.Sync, services ...ipvs.Service) ipvs.Table {
		one, err := ipvs.Document{Sync: &sync, Services: services}.Table()
		if err != nil {
			t.Fatal(err)
		}
		return one
	}
	service := ipvs.Service{Key: ipvs.ServiceMarked(ipvs.IPv4, 7), Scheduler: "rr"}
	const hour = time.Hour
	for _, tt := range []struct {
		name    string
		spoil   func(*knowledge)
		known   bool
		problem string // prefix
		fault   bool   // after unprovenAfter
	}{
		{name: "well", known: true},
		{"active", func(f *knowledge) { f.active, f.compared = true, conns.Status{} }, true, "", false},
		{"no services", func(f *knowledge) { f.table, f.daemon, f.compared = ipvs.Table{}, false, conns.Status{} }, true, "", false},
		{"no proof for a while, with long pauses", func(f *knowledge) { f.compared.Proven, f.compared.Pause = hour-3*time.Minute, time.Minute }, true, "", false},
		{"no proof for long", func(f *knowledge) { f.compared.Proven = hour - unprovenAfter }, false, "its kernel has not accepted all", true},
		{"no proof for a minute", func(f *knowledge) { f.compared.Proven = hour - time.Minute }, false, "its kernel has not accepted all", false},
		{"a takeover before the proof", func(f *knowledge) { f.tookOver = hour - time.Minute }, true, "", false},
		{"a takeover since", func(f *knowledge) { f.tookOver = hour }, false, "the connections have not been compared", false},
		{"no sync", func(f *knowledge) { f.table, f.compared = table(ipvs.Sync{Disabled: true}, service), conns.Status{} }, false, "the table switches connection sync off", false},
		{"no daemon", func(f *knowledge) { f.daemon, f.compared.Proven = false, 0 }, false, "the sync daemon is not running", false},
		{"no active director", func(f *knowledge) { f.compared = conns.Status{} }, false, "the connections have not been compared", false},
		{"refused", func(f *knowledge) { f.compared.Proven, f.compared.Failure = 0, errors.New("d1 needs CAP_BPF") }, false, "d1 needs CAP_BPF", true},
		{"just started", func(f *knowledge) { f.since, f.compared = hour, conns.Status{Active: "id"} }, false, "the connections have not been compared", false},
	} {
		f := knowledge{
			now: hour, since: time.Minute, table: table(ipvs.Sync{}, service), daemon: true, entries: 7,
			compared: conns.Status{Active: "id", Began: hour - time.Second, Proven: hour - 2*time.Second, Told: 100, Own: 101, Pause: 2 * time.Second, Counts: conns.Counts{Missing: 5, Stale: 1}},
		}
		if tt.spoil != nil {
			tt.spoil(&f)
		}
		s := f.status()
		if s.Known != tt.known || !strings.HasPrefix(s.Problem, tt.problem) || (s.Problem == "") != tt.known {
			t.Errorf("%s: known %t, problem %q; want %t, %q", tt.name, s.Known, s.Problem, tt.known, tt.problem)
		}
		if found := f.fault(); (found != nil) != tt.fault {
			t.Errorf("%s: fault %v", tt.name, found)
		}
		if tt.name == "well" {
			want := api.ConnectionStatus{Entries: 101, Known: true, KnownMS: 2000, Compared: 100, Repaired: api.Repaired{Missing: 5, Stale: 1}}
			if *s != want {
				t.Errorf("status %+v, want %+v", *s, want)
			}
		}
	}
}

// TestDeaf follows a standby that joins a cluster with 5,000 idle connections.
func TestDeaf(t *testing.T) {
	var r reception
	for _, step := range []struct {
		at      time.Duration
		heard   bool
		proven  time.Duration
		missing uint64
		want    bool
	}{
		{at: time.Hour},
		{at: time.Hour + deafAfter, missing: 5000},
		{at: 2 * time.Hour, proven: 1, missing: 5000},
		{at: 3 * time.Hour, proven: 1, missing: 5000 + deafMissing - 1}, // there may be no messages
		{at: 3 * time.Hour, proven: 1, missing: 5000 + deafMissing, want: true},
		{at: 3 * time.Hour, heard: true, proven: 1, missing: 6000},
		{at: 3*time.Hour + deafAfter - 1, proven: 1, missing: 7000},
		{at: 3*time.Hour + deafAfter, proven: 1, missing: 7000, want: true},
	} {
		r = r.after(step.heard, step.at, conns.Status{Proven: step.proven, Counts: conns.Counts{Missing: step.missing}})
		if got := r.deaf(step.at, step.missing); got != step.want {
			t.Errorf("%+v: deaf: %t", step, got)
		}
	}
}
