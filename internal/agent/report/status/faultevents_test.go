package status

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/reply"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
)

func TestFaultEvents(t *testing.T) {
	codes := map[rune]fault.Code{'h': fault.Hook, 'd': fault.Drained, 'n': fault.NoHealthyServer, 'f': fault.FewHealthyServers, 'c': fault.SecondCopy}
	// A letter is the fault of one second. At x, this node does not speak for the cluster.
	run := func(seconds string) (got []string) {
		var w faultWatch
		for i, letter := range seconds {
			var faults []api.Fault
			if code, ok := codes[letter]; ok {
				faults = append(faults, reply.Fault(code, "broken"))
			}
			for _, e := range w.look(faults, func(fault.Code) bool { return letter != 'x' }, time.Unix(int64(i), 0)) {
				got = append(got, fmt.Sprint(e.Kind, "@", i))
			}
		}
		return got
	}
	for seconds, want := range map[string]string{
		"hhh.hhh.":      "",
		"dddddd":        "",
		"cccc....":      "fault@3 fault-ended@7",
		"hhhh..hh.....": "fault@3 fault-ended@11",
		"ffffnnnn....":  "services-down@3 services-down@7 services-up@11",
		"nnnnx.....":    "services-down@3",
	} {
		if got := strings.Join(run(seconds), " "); got != want {
			t.Errorf("%s: %q, want %q", seconds, got, want)
		}
	}
	if got := run(strings.Repeat("hhhh....", 7)); len(got) != faultEvents {
		t.Errorf("a flapping fault: %v", got)
	}
}

func TestFirstReceiverHearsOnlyOfPresentFaults(t *testing.T) {
	var w faultWatch
	now := time.Now()
	settle := func(sent bool, faults ...api.Fault) (list []api.Event) {
		for range 5 {
			now = now.Add(faultPoll)
			w.setSent(sent)
			list = append(list, w.look(faults, func(fault.Code) bool { return true }, now)...)
		}
		return list
	}
	lasting, ended := api.Fault{Code: "a", Severity: api.Attention}, api.Fault{Code: "b", Severity: api.Attention}
	settle(false, lasting, ended)
	if got := settle(true, lasting); len(got) != 1 || got[0].Kind != "fault" {
		t.Errorf("with the first receiver: %+v", got)
	}
	if got := settle(false); len(got) != 1 || got[0].Kind != "fault-ended" {
		t.Errorf("after the last receiver: %+v", got)
	}
}
