package cli

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/clitest"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
)

func (f *fake) Services(_ context.Context, q api.ServicesQuery) (api.ServicesReport, error) {
	f.asked = append(f.asked, fmt.Sprintf("services %+v", q))
	report := clitest.ThreeServices()
	if q.Service != "" {
		web := report.Services[1]
		web.Destinations = []api.DestinationState{
			{
				Address: netip.MustParseAddrPort("10.1.0.21:80"), State: api.ServerUp, Since: time.Now().Add(-30 * time.Hour), Weight: 1, Serving: 1, Active: 400, Inactive: 12,
				ConnectionsPerSecond: 51, IncomingBytesPerSecond: 1_100_000, OutgoingBytesPerSecond: 9_740_000,
			},
			{Address: netip.MustParseAddrPort("10.1.0.22:80"), Name: "web2", State: api.ServerDown, Reason: "tcp: connection refused", Since: time.Now().Add(-90 * time.Second), Weight: 1},
		}
		report.Total, report.Trouble, report.Services = 1, 1, []api.ServiceState{web}
	}
	return report, f.err
}

func TestServiceList(t *testing.T) {
	c := newCLI(t)
	c.want("service list", `SERVICE               NAME  SCHEDULER  SERVERS       CONN/S  IN/S    OUT/S
tcp://10.9.0.110:443  shop  wlc        4 down        0       0 B     0 B
tcp://10.9.0.100:443  web   wlc        1 up, 1 down  51      1.1 MB  9.7 MB
fwmark://7            -     rr         1 up          1       999 B   0 B

services: 3, with faults: 2
`, c.must("", "service", "list"))
	if out := c.must("", "service", "list", "shop", "--sort", "bytes", "--trouble", "--limit", "7", "-o", "wide"); !strings.Contains(out, "0 B     0     all 4 servers fail") {
		t.Errorf("-o wide lacks connections and faults:\n%s", out)
	}
	c.want("the query", fmt.Sprintf("services %+v", api.ServicesQuery{Match: "shop", Sort: api.OrderBytes, Trouble: true, Limit: 7}), c.agent.asked[len(c.agent.asked)-1])
	if _, errOut, code := c.run("", "service", "list", "--sort", "name"); code != exitUsage {
		t.Errorf("exit %d: %s", code, errOut)
	}
}

func TestServicesSummary(t *testing.T) {
	now := time.Unix(1e9, 0)
	r := api.ServicesReport{Time: now.Add(-time.Minute), Total: 20_000, Trouble: 1, Services: make([]api.ServiceState, api.DefaultServices)}
	if got, want := session.ServicesSummary(r, now), "services: 20000, with faults: 1, shown: 200; traffic as of 1 min ago"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if got, want := session.ServicesSummary(api.ServicesReport{}, now), "services: 0, with faults: 0; the traffic is not known yet"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestServiceShow(t *testing.T) {
	c := newCLI(t)
	c.must("services: [{service: \"tcp://10.9.0.100:443\", name: web, persistence: {timeout: 5m}, destinations: [{address: \"10.1.0.21:80\", forward: masq}]}]", "apply", "-f", "-")
	c.want("service show", `service: tcp://10.9.0.100:443
name: "web"
scheduler: wlc
persistence: {timeout: 5m}

1 server is down
servers: 1 up, 1 down
open connections: 400, new: 51/s, in: 1.1 MB/s, out: 9.7 MB/s

SERVER        NAME  STATE  SINCE  WEIGHT  ACTIVE  INACTIVE  CONN/S  IN/S    OUT/S   FORWARD
10.1.0.21:80  -     up     30 h   1       400     12        51      1.1 MB  9.7 MB  masq
10.1.0.22:80  web2  down   1 min  1       0       0         0       0 B     0 B     -

10.1.0.22:80 (web2) is down: tcp: connection refused
`, c.must("", "service", "show", "web"))
	if out := c.must("", "service", "show", "web", "-o", "json"); !strings.Contains(out, `"active": 400`) {
		t.Errorf("-o json: %s", out)
	}
}

func TestBytesText(t *testing.T) {
	for n, want := range map[uint64]string{0: "0 B", 999: "999 B", 1000: "1.0 kB", 9949: "9.9 kB", 9950: "10 kB", 999_499: "999 kB", 999_500: "1.0 MB", 1_234_567_890: "1.2 GB", 5e15: "5000 TB"} {
		if got := session.BytesText(n); got != want {
			t.Errorf("%d: got %q, want %q", n, got, want)
		}
	}
}
