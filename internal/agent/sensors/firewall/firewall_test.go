package firewall

import (
	"errors"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestUnreadableRulesAreADoubt(t *testing.T) {
	for who, want := range map[string]string{"": "the agent cannot read", "doctor": "doctor cannot read"} {
		w := New(Config{Who: who})
		w.err, w.rested = errors.New("read them"), time.Now().Add(time.Hour)
		found := w.ExamineProgram(netip.MustParseAddr("10.9.0.2"), ipvs.ServiceKey{})
		if len(found) == 0 || found[0].Cause != Unreadable || !strings.HasPrefix(found[0].Message, want) {
			t.Errorf("%+v, want unreadable rules: %q", found, want)
		}
	}
}
