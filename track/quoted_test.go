package track

import (
	"testing"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestCommandIsShownWithoutArguments(t *testing.T) {
	o := Object{Check: ipvs.Check{Exec: &ipvs.ExecCheck{Run: `["/bin/a\u0026b\u202e","-c","secret"]`}}}
	if got, want := o.String(), `command /bin/a&b\u202e`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
