package judge_test

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/health"
	"github.com/ipvs-ha/ipvs-ha/internal/health/judge"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestAnEditedListKeepsItsState(t *testing.T) {
	var j judge.Judge
	var table ipvs.Table
	var list ipvs.ServiceKey
	now := time.Unix(1e9, 0)
	edit := func(ports string) {
		var next ipvs.Table
		if err := next.UnmarshalJSON(fmt.Appendf(nil, `{"checks":{"web":{"tcp":{},"port":80}},"services":[{"service":"tcp://10.9.0.100:%s",
			"checks":["web"],"health":{"quorum":2,"hysteresis":1,"slow_start":"100s"},"destinations":[
			{"address":"10.9.0.1:0"},{"address":"10.9.0.2:0"},{"address":"10.9.0.3:0"}]}]}`, ports)); err != nil {
			t.Fatal(err)
		}
		table, list = table.Replace(next), next.Document().Services[0].Key
		j.SetTable(table, ipvs.Drains{}, now)
	}
	report := func(passing bool, servers ...string) {
		check, _ := table.Checks().Find("web")
		for _, last := range servers {
			target := health.TargetOf(check, list, netip.AddrPortFrom(server(last).Addr(), 0))
			j.Update([]health.Result{{Target: target, Check: check, Passing: passing, Share: 100, Since: now}}, now)
		}
	}
	expect := func(step, want string) {
		t.Helper()
		if got := show(j.Verdicts().Of(list)); got != want || j.Verdicts().Len() != 1 {
			t.Errorf("%s: %q of %d verdicts, want only %q", step, got, j.Verdicts().Len(), want)
		}
	}
	edit("80,443")
	report(true, "1", "2", "3")
	report(false, "3")
	expect("within the hysteresis", "3:0")
	edit("80,443,8443")
	expect("an edit above the quorum", "3:0")

	report(true, "3")
	now = now.Add(50 * time.Second)
	edit("21,80")
	expect("an edit in a slow start", "3:55")
	now = j.Next()
	j.Advance(now)
	expect("its next step", "3:64")

	report(false, "1", "2", "3")
	report(true, "1", "2")
	edit("80-90")
	expect("an edit below the quorum", "down 3:0")

	if j.SetTable(table.Replace(ipvs.Table{}), ipvs.Drains{}, now); j.Size() != 0 {
		t.Errorf("%d objects are left in memory", j.Size())
	}
}
