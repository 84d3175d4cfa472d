package track

import (
	"testing"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestCommandIsShownAsWritten(t *testing.T) {
	o := Object{Check: ipvs.Check{Exec: &ipvs.ExecCheck{Run: `["/bin/sh","-c","a \u0026\u0026 b\u202e"]`}}}
	if got, want := o.String(), `command "/bin/sh","-c","a && b\u202e"`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
