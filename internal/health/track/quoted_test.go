package track

import (
	"net/netip"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestCommandIsShownWithoutArguments(t *testing.T) {
	o := Object{Check: ipvs.Check{Exec: &ipvs.ExecCheck{Run: `["/bin/a\u0026b\u202e","-c","secret"]`}}}
	if got, want := o.String(), `command /bin/a&b\u202e`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestSummaryLeavesOutArgumentsInTheFirstItem(t *testing.T) {
	for item, want := range map[string]string{
		"/bin/x --key=secret": "/bin/x", "/bin/x user secret": "/bin/x", "/bin/x http://h/?secret": "/bin/x",
		"/opt/My Tools/check": "/opt/My Tools/check",
	} {
		o := Object{Check: ipvs.Check{Exec: &ipvs.ExecCheck{Run: `["` + item + `"]`}}}
		if _, got := o.Summary(netip.Addr{}); got != want {
			t.Errorf("%s: got %s, want %s", item, got, want)
		}
	}
}
