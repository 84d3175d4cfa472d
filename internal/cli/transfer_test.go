package cli

import (
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/clitest"
)

func TestTransferOfAWaitingGroupWarns(t *testing.T) {
	for _, waits := range []bool{false, true} {
		c := newCLI(t)
		c.agent.status = clitest.AllWell
		c.agent.status.Serving = &api.Serving{Node: "d1", VIPsWait: waits}
		if _, errOut, code := c.run("", "transfer", "d2"); code != exitOK || strings.Contains(errOut, "the group returns") != waits {
			t.Errorf("waits: %t: exit %d, %s", waits, code, errOut)
		}
	}
}
