package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/model/feature"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// withDelay is delayed with another DeleteDelay.
func withDelay(delay ipvs.Seconds, servers ...int) Replace {
	r := delayed(servers...)
	r.Services[0].DeleteDelay = delay
	return r
}

func sparing(r Request, server int) Command {
	return Command{ID: "spare", Time: noon, Request: r, Spared: ipvs.Spared{destination(server, 1).Addr: {delayed().Services[0].Key}}}
}

func TestOnlySparedServersGetTheDefaultDelay(t *testing.T) {
	key := delayed().Services[0].Key
	for _, tc := range []struct {
		written ipvs.Seconds
		want    string
	}{{0, "1 0 5m"}, {60, "1 0 0 1m 1m"}, {ipvs.NoDelay, "1"}} {
		for route := range 4 {
			m := machineWith(t, 1, Raise(feature.Servers), withDelay(tc.written, 1))
			deletion := []Request{
				withDelay(tc.written, 1),
				Edit{{Op: ipvs.DeleteDestination, Key: key, Address: destination(2, 1).Addr}, {Op: ipvs.DeleteDestination, Key: key, Address: destination(3, 1).Addr}},
				Rollback{To: m.State().Revision()},
				backupOf(t, m.State(), "id").Restore(false),
			}[route]
			wantAfter(t, m, withDelay(tc.written, 1, 2, 3), "1 1 1")

			if result := submit(t, m, sparing(deletion, 2)); result.Rejected != nil {
				t.Fatal(result.Rejected)
			}
			wantAfter(t, m, withDelay(tc.written, 1), tc.want)
		}
	}
}

func TestDefaultDelaysAreStored(t *testing.T) {
	m := machineWith(t, 1, Raise(feature.Servers), withDelay(0, 1, 2))
	deletion := sparing(withDelay(0, 1), 2)
	submit(t, m, deletion)
	wantAfter(t, m, withDelay(ipvs.NoDelay, 1), "1 0 5m")

	var snapshot bytes.Buffer
	if err := writeSnapshot(&snapshot, m.State()); err != nil {
		t.Fatal(err)
	}
	checkGolden(t, "command-v1-spared.json", fmt.Appendf(nil, "%s\n", encode(t, deletion)))
	checkGolden(t, "snapshot-v1-spared.jsonl", snapshot.Bytes())
	checkGolden(t, "digest-spared.txt", fmt.Appendln(nil, digestFromScratch(m.State())))

	// A retry may find other connections.
	deletion.Spared = nil
	if result := submit(t, m, deletion); !result.Repeated {
		t.Errorf("a retry that spares nothing: %+v", result)
	}
}

func TestDefaultDelaysNeedTheirLevel(t *testing.T) {
	for _, c := range []Command{sparing(withDelay(0, 1), 2), {ID: "x", Request: withDelay(ipvs.NoDelay, 1)}} {
		result := submit(t, machineWith(t, 1, Raise(feature.PreviousLevel), withDelay(0, 1, 2)), c)
		if result.Rejected == nil || !errors.Is(result.Rejected, ErrLevel) {
			t.Errorf("%+v: %v", c, result.Rejected)
		}
	}
}
