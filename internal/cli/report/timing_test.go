package report

import (
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

func TestPrintTiming(t *testing.T) {
	var out strings.Builder
	err := printTiming(&out, []api.NodeStatus{
		{Name: "d1", Pace: &api.Pace{Lease: 300_000, Tick: 4000, Timers: 1200, Grants: 900, Write: 1500}},
		{Name: "d2", Pace: &api.Pace{Lease: 300_000, Tick: 4000, Timers: 41_000, Write: 1500}, Faults: []api.Fault{{Code: "stretched", Message: "the lease is extended to 600ms"}}},
		{Name: "d3"}, // unreachable
	})
	if err != nil {
		t.Fatal(err)
	}
	const want = `PROFILE  LEASE  IN USE  FITS  OBSTACLE
rack     30ms   no      no    d2: a lease of 30ms is too short: timers were up to 41ms late; the limit is 23ms
fast     100ms  no      yes   -
lan      300ms  yes     yes   -
wan      2s     no      yes   -

NODE  TICK  LATE TIMER  RENEWAL  DISK WRITE
d1    4ms   1.2ms       900µs    1.5ms
d2    4ms   41ms        -        1.5ms
d3    -     -           -        -

On d2, the lease is extended to 600ms.
`
	if out.String() != want {
		t.Errorf("got\n%s\nwant\n%s", &out, want)
	}
}
