package tap

import (
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/handshakes/rule"
)

func TestOnlyAPromptResetIsAProbe(t *testing.T) {
	const began, trip = time.Hour, 300 * time.Millisecond
	for name, c := range map[string]struct {
		slot
		want rule.Outcome
	}{
		"at once":                    {slot{answered: began + trip}, rule.Probed},
		"after a second SYN":         {slot{retried: began + time.Second, answered: began + time.Second + trip}, rule.Probed},
		"at a repeated answer":       {slot{answered: began + time.Second}, rule.Lost},
		"long after the last of two": {slot{retried: began + time.Second, answered: began + 3*time.Second}, rule.Lost},
	} {
		c.began = began
		c.firstFlags = flagRST
		if got, pending := c.judge(began + rule.Patience); got != c.want || pending {
			t.Errorf("%s: the outcome is %d, want %d; pending: %t", name, got, c.want, pending)
		}
	}
}

func TestHowLongAClientHasWaited(t *testing.T) {
	const at = time.Hour
	for name, c := range map[string]struct {
		spoke, closed time.Duration
		want          rule.Outcome
	}{
		"a check with a PROXY header": {0, time.Millisecond, rule.Connected},
		"an impatient client":         {0, time.Second, rule.Left},
		"a timeout":                   {0, 2 * time.Second, rule.GaveUp},
		"a long poll":                 {0, 0, rule.Waiting},
		"an upload":                   {3 * time.Second, 3 * time.Second, rule.Connected},
		"an upload that goes on":      {9 * time.Second, 0, rule.Connected},
	} {
		s := slot{began: at, answered: at, asked: at, askedAgain: at, spoke: at + c.spoke}
		if c.closed > 0 {
			s.closed = at + c.closed
			s.closeFlags = flagFIN
		}
		if got, pending := s.judge(at + rule.ReplyPatience); got != c.want || pending {
			t.Errorf("%s: the outcome is %d, want %d; pending: %t", name, got, c.want, pending)
		}
	}
}

func TestSilenceCountsOnlyWhileTheAnswersAreWatched(t *testing.T) {
	const at, second = time.Hour, time.Second
	s := slot{began: at, retried: at + 3*second}
	for watch, want := range map[interval]rule.Answer{
		{}:                             rule.Unseen,
		{at - second, at + second/2}:   rule.Unseen,
		{at + second, at + 3*second}:   rule.Unseen,
		{at - second, at + second}:     rule.Missing,
		{at + 2*second, at + 4*second}: rule.Missing,
	} {
		if got := s.answer(rule.Lost, watch); got != want {
			t.Errorf("watched in %v: the answer is %d, want %d", watch, got, want)
		}
	}
}
