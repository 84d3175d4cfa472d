package connsync

import (
	"bytes"
	"context"
	"errors"
	"io"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/boottime"
	"github.com/ipvs-ha/ipvs-ha/syncd/conns"
)

// TestEligibleGivesUpAndProvenDoesNot polls a standby whose records begin to arrive after its only comparison. The
// active director opens no link to it.
func TestEligibleGivesUpAndProvenDoesNot(t *testing.T) {
	const never = time.Minute
	for name, tt := range map[string]struct {
		comparison string        // "proven", "failed", "pending", or "" = there is nobody to compare with
		gap        time.Duration // from that comparison to the first record
		snat       bool          // and no link brings the translations
		eligible   time.Duration // after the first record
		proven     bool          // at the first record
	}{
		"proven":                    {"proven", 0, false, linkTime, true},
		"proven before a short gap": {"proven", maxGap - 1, false, linkTime, true},
		"proven before a long gap":  {"proven", maxGap, false, proofTime, true},
		"proven long ago":           {"proven", time.Hour, false, proofTime, false},
		"pending":                   {"pending", 0, false, proofTime, false},
		"failed":                    {"failed", 0, false, warmUp, false},
		"nobody to compare with":    {"", 0, false, warmUp, false},
		"proven without a link":     {"proven", 0, true, never, true},
		"failed with source NAT":    {"failed", 0, true, never, false},
	} {
		s, _ := syncOf(t, map[bool]string{
			false: `services: [{service: "tcp://10.9.0.100:80"}]`, true: `services: [{service: "tcp://10.9.0.100:80", snat: auto}]`,
		}[tt.snat], nil)
		s.standby = &conns.Follower{Table: new(reads), Empty: func() bool { return false }}
		s.standby.Fetch = func(ctx context.Context, _ string) (io.ReadCloser, error) {
			if tt.comparison == "failed" {
				return nil, errors.New("refused")
			}
			var stream bytes.Buffer
			return io.NopCloser(&stream), conns.Write(ctx, &stream, new(reads))
		}
		s.translations.Set(s.replica.State().Table(), nil, 0)
		if tt.comparison != "" {
			s.source = conns.Target{Active: "d2"}
		}
		if tt.comparison == "proven" || tt.comparison == "failed" {
			s.standby.Round(t.Context(), s.source)
		}
		began := boottime.Now() + maxGap // on a host that has just booted, "never" would count as a recent proof
		if tt.comparison == "proven" {
			began = s.standby.Status().Proven + tt.gap
		}
		var waited time.Duration
		for waited < never && !s.poll(began+waited, true) {
			waited += PollInterval
		}
		f := knowledge{now: began, table: s.replica.State().Table(), compared: s.standby.Status()}
		if waited != tt.eligible || f.known() != tt.proven {
			t.Errorf("%s: eligible after %v, proven: %t; want %v, %t", name, waited, f.known(), tt.eligible, tt.proven)
		}
		if f.now += time.Hour; f.known() {
			t.Errorf("%s: proven after an hour without a comparison", name)
		}
	}
}

// TestAStandbyAwaitsTheLinkAfterAGap has an agent that was suspended, and whose comparison comes before its next poll.
func TestAStandbyAwaitsTheLinkAfterAGap(t *testing.T) {
	s, _ := syncOf(t, `services: [{service: "tcp://10.9.0.100:80"}]`, nil)
	s.source = conns.Target{Active: "d2"}
	s.standby = &conns.Follower{Table: new(reads), Empty: func() bool { return false }}
	s.standby.Fetch = func(ctx context.Context, _ string) (io.ReadCloser, error) {
		var stream bytes.Buffer
		return io.NopCloser(&stream), conns.Write(ctx, &stream, new(reads))
	}

	s.poll(boottime.Now()-2*linkTime, true)
	resumed := s.standby.Round(t.Context(), s.source).Proven

	var waited time.Duration
	for waited < proofTime && !s.poll(resumed+waited, true) {
		waited += PollInterval
	}
	if waited != linkTime {
		t.Errorf("eligible without a link after %v, want %v", waited, linkTime)
	}
}
