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
		if got, pending, _ := c.judge(began + rule.Patience); got != c.want || pending {
			t.Errorf("%s: the outcome is %d, want %d; pending: %t", name, got, c.want, pending)
		}
	}
}
