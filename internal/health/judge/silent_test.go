package judge_test

import (
	"net/netip"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/health"
	"github.com/ipvs-ha/ipvs-ha/internal/health/judge"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestSilentServers(t *testing.T) {
	for name, lines := range map[string]string{
		"after 30 s": `
			web 2-~    => 2:0
			after 29s  => 2:0
			after 1s   => 2:dead
			web 2-     => 2:dead
			web 2+     =>`,
		"also while it is drained": `
			drain 2
			web 2-~
			after 30s  => 2:dead`,
		"an error status is an answer": `
			web 2-
			after 1h   => 2:0
			web 2-~
			after 29s  => 2:0
			web 2-
			after 1h   => 2:0`,
		"another check gets an answer": `
			service 0 checks=web,disk 1 2
			disk 1+ 2-
			web 2-~
			after 1h   => 2:0
			disk 2-~
			after 29s  => 2:0
			after 1s   => 2:dead`,
		"a command that fails has no say": `
			service 0 checks=web,command 1 2
			command 1+ 2-
			web 2-~
			after 30s  => 2:dead`,
		"a command alone proves no silence": `
			service 0 checks=command 1 2
			command 1+ 2-~
			after 1h   => 2:0`,
		"time under fail_open does not count": `
			web 1-~ 2-~
			after 1h   => down 1:0 2:0
			web 1+     => 2:0
			after 29s  => 2:0
			after 1s   => 2:dead`,
		"when_down: drain keeps it": `
			service 0 when_down="drain" 1 2
			web 2-~
			after 1h   => 2:0`,
		"remove_after decides alone": `
			service 0 remove_after=120 1 2
			web 2-~
			after 119s => 2:0
			after 1s   => 2:dead`,
		"a move keeps the verdict": `
			adopt 2:dead
			after 1s   => 2:dead`,
	} {
		t.Run(name, func(t *testing.T) { runScript(t, "service 0 1 2\nweb 1+ 2+ =>\n"+lines) })
	}
}

// The flows of a tcp+udp service would otherwise stay with a stopped program for the whole default delay.
func TestSparedServerWithFlowsDies(t *testing.T) {
	for service, want := range map[string]bool{"tcp+udp://10.9.0.100:53": true, "tcp://10.9.0.100:53": false} {
		k, err := ipvs.ParseServiceKey(service)
		if err != nil {
			t.Fatal(err)
		}
		stayer, leaver := netip.MustParseAddrPort("10.9.0.1:53"), netip.MustParseAddrPort("10.9.0.2:53")
		with := func(servers ...netip.AddrPort) ipvs.Table {
			s := ipvs.Service{Key: k, Checks: ipvs.CheckNamesOf("tcp")}
			for _, addr := range servers {
				s.Destinations = append(s.Destinations, ipvs.Destination{Addr: addr, Weight: 1})
			}
			return ipvs.TableOf(s)
		}
		now := time.Unix(1e9, 0)
		e := ipvs.Effective{}.WithTable(with(stayer, leaver)).WithTableSparing(with(stayer), now, ipvs.Spared{leaver: {k}})

		var j judge.Judge
		j.SetTable(e.Merged(), e.Drains(), now)
		check, _ := e.Merged().Checks().Find("tcp")
		j.Update([]health.Result{
			{Target: health.TargetOf(check, k, stayer), Check: check, Passing: true, Share: 100},
			{Target: health.TargetOf(check, k, leaver), Check: check},
		}, now)
		j.Advance(now.Add(ipvs.DeadAfter))

		_, stays := e.WithVerdicts(ipvs.ServiceVerdict{Key: k, Verdict: j.Verdicts().Of(k)}).Table().Service(k).Destination(leaver)
		if stays == want {
			t.Errorf("%s: the kernels have the server: %v", service, stays)
		}
	}
}
