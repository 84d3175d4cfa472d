package cli

import (
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

func TestTop(t *testing.T) {
	c := newCLI(t)
	c.agent.status = degraded
	c.want("top", `lb: 2 faults need attention; 1 note
d1 has been serving for 2 h
last move, as logged 2 h ago: took over from d2: an operator asked for it
attention: d2: cannot be reached; start the agent there
attention: d1, d3: tcp://10.9.0.1:80: no scheduler

services: 3, with faults: 2; most connections first

  SERVICE               NAME  SERVERS       OPEN  CONN/S  IN/S    OUT/S   FAULT
> tcp://10.9.0.110:443  shop  4 down        0     0       0 B     0 B     all 4 servers fail their checks; no server gets new connections
    10.1.0.21:80        -     up            400   51      1.1 MB  9.7 MB
    10.1.0.22:80        web2  down          0     0       0 B     0 B     tcp: connection refused
  tcp://10.9.0.100:443  web   1 up, 1 down  400   51      1.1 MB  9.7 MB  1 server is down
  fwmark://7            -     1 up          2     1       999 B   0 B
`, c.must("", "top"))
	c.agent.err = api.NewProblem(api.Internal, "broken")
	if _, errOut, code := c.run("", "top"); code != exitFailed || !strings.Contains(errOut, "broken") {
		t.Errorf("exit %d: %s", code, errOut)
	}
}
