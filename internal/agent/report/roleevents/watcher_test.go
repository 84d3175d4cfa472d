package roleevents

import (
	"context"
	"errors"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/cluster/lease"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/role"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip"
)

const ms = time.Millisecond

// line is an event as the command line shows it.
func line(e api.Event) string {
	text := e.Kind + ": " + e.Cause
	if steps := e.StepsText(); steps != "" {
		text += ": " + steps
	}
	return text
}

func lines(events []api.Event) string {
	var all []string
	for _, e := range events {
		all = append(all, line(e))
		var sum int64
		for _, s := range e.Steps {
			sum += s.MS
		}
		if sum != e.TotalMS {
			all = append(all, "the steps do not add up")
		}
	}
	return strings.Join(all, "\n")
}

var (
	succession = cluster.Tenure{Term: 7, Rise: lease.Succession, Former: "d1", Freed: 1000 * ms, Stood: 1003*ms + 900*time.Microsecond, Elected: 1015 * ms, Leased: 1016 * ms}
	given      = cluster.Tenure{Term: 7, Leased: 1016 * ms, Ended: 9000 * ms, Fall: lease.Given, Heir: "d2", Why: "an operator asked for it"}
	unheard    = cluster.Tenure{Term: 7, Leased: 1016 * ms, Ended: 9000 * ms, Fall: lease.Unheard, Silent: []string{"d2", "d3"}, Since: 8712 * ms}
	resumed    = cluster.Tenure{Term: 7, Rise: lease.Resumption, Freed: 9000 * ms, Leased: 9100 * ms}
)

func TestRoleWatch(t *testing.T) {
	known := role.Role{Active: true, Term: 7, Since: 1020 * ms}
	type step struct {
		tell cluster.Tenure // Term 0: look only
		observation
		want string
	}
	tests := []struct {
		name  string
		watch roleWatch
		steps []step
	}{
		{"succession", roleWatch{keeps: true}, []step{
			{observation: observation{now: 900 * ms}},
			{tell: succession, observation: observation{now: 1017 * ms, role: role.Role{Active: true, Term: 6, Since: 5 * ms}}},
			{observation: observation{now: 1021 * ms, role: known}},
			{
				observation: observation{now: 1028*ms + 400*time.Microsecond, role: known, owner: true, held: 1},
				want:        "active: took over because d1 stopped answering: lease ended -> stood for election 3 ms -> elected 12 ms -> lease granted 1 ms -> daemons ready 4 ms -> VIPs up 8 ms",
			},
			{observation: observation{now: 1029 * ms, role: known, owner: true, held: 1}},
			{tell: given, observation: observation{now: 9000 * ms, role: known, owner: true, held: 1}},
			{observation: observation{now: 9004 * ms, role: known, held: 1}},
			{
				observation: observation{now: 9009 * ms, role: known},
				want:        "standby: released the lease for a transfer to d2: an operator asked for it: lease ended -> fence shut 4 ms -> VIPs gone 5 ms",
			},
			// The transfer did not go through.
			{tell: resumed, observation: observation{now: 9100 * ms, role: known}},
			{
				observation: observation{now: 9105 * ms, role: known, owner: true, held: 1},
				want:        "active: its lease had expired and was granted again: lease ended -> lease granted 100 ms -> VIPs up 5 ms",
			},
		}},
		{"no VIPs here", roleWatch{}, []step{
			{tell: succession, observation: observation{now: 1017 * ms}},
			{observation: observation{now: 1021 * ms, role: known}, want: "active: took over because d1 stopped answering: lease ended -> stood for election 3 ms -> elected 12 ms -> lease granted 1 ms -> daemons ready 4 ms"},
			{tell: unheard, observation: observation{now: 9001 * ms}, want: "standby: lease not renewed: no answer from d2, d3 in the last 288 ms of the lease"},
		}},
		{"lost before the VIPs were up", roleWatch{keeps: true}, []step{
			{tell: succession, observation: observation{now: 1017 * ms}},
			{tell: unheard, observation: observation{now: 9001 * ms}, want: "active: took over because d1 stopped answering; the VIPs are not up yet, see status: lease ended -> stood for election 3 ms -> elected 12 ms -> lease granted 1 ms\n" +
				"standby: lease not renewed: no answer from d2, d3 in the last 288 ms of the lease: lease ended -> fence shut 1 ms -> VIPs gone 0 ms"},
		}},
		{"never up", roleWatch{keeps: true}, []step{
			{tell: succession, observation: observation{now: 1017 * ms, role: known}},
			{observation: observation{now: 1017*ms + changeLimit - 1, role: known}},
			{observation: observation{now: 1017*ms + changeLimit, role: known}, want: "active: took over because d1 stopped answering; the VIPs are not up yet, see status: lease ended -> stood for election 3 ms -> elected 12 ms -> lease granted 1 ms -> daemons ready 4 ms"},
		}},
		{"witness", roleWatch{witness: true}, []step{
			{tell: cluster.Tenure{Term: 2, Rise: lease.Timers, Elected: 10 * ms, Leased: 12 * ms}, observation: observation{now: 12 * ms}, want: "leader: no other director was serving: elected -> lease granted 2 ms"},
			{tell: cluster.Tenure{Term: 2, Leased: 12 * ms, Ended: 20 * ms, Fall: lease.Given, Heir: "d1", Why: "w is a witness"}, observation: observation{now: 20 * ms}, want: "follower: released the lease for a transfer to d1: w is a witness"},
		}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			for i, s := range tt.steps {
				var got []api.Event
				if s.tell.Term != 0 {
					got = tt.watch.tell(s.tell, s.now)
				}
				got = append(got, tt.watch.look(s.observation)...)
				if text := lines(got); text != s.want {
					t.Errorf("step %d told\n%s\nwant\n%s", i, text, s.want)
				}
			}
		})
	}
}

func TestFenceFallback(t *testing.T) {
	var w vipWatch
	w.look(0, vip.Status{FenceKind: vip.BPF})
	got := lines(w.look(time.Second, vip.Status{FenceKind: vip.NFT, FenceRebuilt: 1, FenceReason: "tcx"}))
	if got != "fence-rebuilt: the nftables fence has replaced the BPF fence: tcx" {
		t.Errorf("told %s", got)
	}
}

func TestVIPWatch(t *testing.T) {
	var w vipWatch
	s := vip.Status{FenceRebuilt: 1}
	if got := lines(w.look(5*time.Second, s)); got != "fence-rebuilt: another program changed the nftables fence; the fence was rebuilt" {
		t.Errorf("told %s", got)
	}
	s.AddressesRepaired, s.Repaired = 1, netip.MustParseAddr("10.9.0.100")
	s.ForeignAnnouncements, s.Foreign = 3, vip.Foreign{Address: s.Repaired, MAC: "02:00:00:00:00:09"}
	if got := lines(w.look(6*time.Second, s)); got != "address-restored: another program removed the VIP 10.9.0.100, "+
		"or it expired while the kernel was busy; the VIP was restored\n"+
		"foreign-announcement: 02:00:00:00:00:09 announced the VIP 10.9.0.100; this node announced the VIP again (the last of 3)" {
		t.Errorf("told %s", got)
	}
	for i := range 50 { // a storm
		s.ForeignAnnouncements++
		if got := w.look(6*time.Second+time.Duration(i)*time.Second, s); len(got) > 0 {
			t.Fatalf("after %d s told %s", i, lines(got))
		}
	}
	if wait := w.wait(56 * time.Second); wait != 10*time.Second {
		t.Errorf("waits %s", wait)
	}
	if got := lines(w.look(66*time.Second, s)); !strings.HasSuffix(got, "(the last of 50)") {
		t.Errorf("told %s", got)
	}
	if wait := w.wait(66 * time.Second); wait < time.Minute {
		t.Errorf("waits %s with nothing to tell", wait)
	}
}

func TestStopCause(t *testing.T) {
	for _, tt := range []struct {
		cause error
		want  string
	}{
		{context.Canceled, "the agent was asked to stop"},
		{errors.New("no disk"), "the agent has failed: no disk"},
	} {
		ctx, cancel := context.WithCancelCause(t.Context())
		cancel(tt.cause)
		if got := stopCause(ctx); got != tt.want {
			t.Errorf("%v: %s, want %s", tt.cause, got, tt.want)
		}
	}
}

// TestTenureAlone checks that the event, and so the hook, does not wait for a term that a lone director never leads.
func TestTenureAlone(t *testing.T) {
	w, alone := roleWatch{keeps: true}, cluster.Tenure{Term: 7, Rise: lease.Alone, Heard: ms, Former: "d1", Leased: 1000 * ms}
	w.tell(alone, 1000*ms)
	got := lines(w.look(observation{now: 1005 * ms, role: role.Role{Active: true, Term: 8, Since: 1002 * ms}, owner: true, held: 1}))
	alone.Ended, alone.Fall, alone.Heir = 2000*ms, lease.Yielded, "d1"
	w.tell(alone, 2000*ms)
	got += "\n" + lines(w.look(observation{now: 2001 * ms}))
	want := `active: took over because d1 stopped answering: claim won -> daemons ready 2 ms -> VIPs up 3 ms
standby: yielded the VIPs to d1, which claims them or is fitter, while the two could not agree on the cluster port: lease ended -> fence shut 1 ms -> VIPs gone 0 ms`
	if got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

func TestShortTenureBeginsBeforeItEnds(t *testing.T) {
	w := roleWatch{keeps: true, group: api.DefaultGroup}
	w.tell(succession, 1017*ms)
	got := append(w.tell(unheard, 9500*ms), w.finish()...)
	if len(got) != 2 || got[0].Time.IsZero() || !got[0].Time.Before(got[1].Time) {
		t.Errorf("the timeline would leave this tenure open: %+v", got)
	}
}
