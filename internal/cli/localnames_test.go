package cli

import (
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// LocalNames takes the newest change for that of a team with 10.77.0.0/24.
func (f *fake) LocalNames() ipvs.LocalNames {
	return ipvs.LocalNames{}.Following(f.former, f.table, ipvs.ScopeText("10.77.0.0/24").Scope())
}

func TestNamesThatATeamHasTaken(t *testing.T) {
	c := newCLI(t)
	const first = `services:
  - {service: "tcp://10.99.0.1:80", name: web, destinations: [{address: "10.9.0.21:80", name: web1}]}
`
	c.must(first, "apply", "-f", "-")
	c.must(first+`  - {service: "tcp://10.77.0.1:80", name: web, destinations: [{address: "10.9.0.31:80", name: web1}]}`, "apply", "-f", "-")
	c.want("a server", "web1 (10.9.0.21) is drained: tcp://10.99.0.1:80\n", c.must("", "destination", "drain", "web1"))
	c.want("a server in a service", "web1 (10.9.0.31) in tcp://10.77.0.1:80 is drained\n", c.must("", "destination", "drain", "tcp://10.77.0.1:80", "web1"))
	if out := c.must("", "get", "web"); !strings.Contains(out, "service: tcp://10.99.0.1:80") {
		t.Errorf("a service: %s", out)
	}
}
