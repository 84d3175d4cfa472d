package cli

import (
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

func TestDrainWithoutANameMeansThisHost(t *testing.T) {
	c := newCLI(t)
	c.agent.status = api.Status{Leader: "d1", AnsweredBy: "10.9.0.12:7400", Nodes: []api.NodeStatus{
		{Name: "d1", Address: "10.9.0.11:7400"}, {Name: "d2", Address: "10.9.0.12:7400"},
	}}
	c.want("drain", "d2 is drained and not active\n", c.must("", "drain"))
	c.want("undrain", "d2 is not drained any more\n", c.must("", "undrain"))
	c.want("requests", "configure d2 drained=true, configure d2 drained=false", strings.Join(c.agent.asked, ", "))
}
