package cli

import (
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

func TestAdviceDoesWhatWasAsked(t *testing.T) {
	c := newCLI(t)
	c.must(smallTable, "apply", "-f", "-")
	for _, step := range []struct {
		verb    string
		drained bool
	}{{"drain", true}, {"undrain", false}} {
		c.agent.err = api.NewProblem(api.NotFound, "no such member")
		_, errOut, _ := c.run("", step.verb, "10.9.0.21")
		_, advice, _ := strings.Cut(errOut, "to "+step.verb+" a real server, run: ipvs-ha ")

		c.agent.err = nil
		c.must("", strings.Fields(advice)...)
		if list := c.must("", "destination", "drained"); strings.Contains(list, "10.9.0.21") != step.drained {
			t.Errorf("after the advice in %q, these are drained:\n%s", errOut, list)
		}
	}
}

func TestAdviceStaysWithItsCluster(t *testing.T) {
	c := newCLI(t)
	c.must(smallTable, "apply", "-f", "-")
	flag := " --api unix://" + c.socket
	c.step("service set tcp://10.9.0.100:80 --scheduler sh --confirm 5m"+flag, exitOK, "run: ipvs-ha confirm"+flag+"\n")
	c.step("service delete tcp://10.9.0.100:80"+flag, exitOK, "run: ipvs-ha rollback"+flag+"\n")
	c.agent.err = api.NewProblem(api.NotFound, "no such member")
	c.step("undrain 10.9.0.21"+flag, exitFailed, "run: ipvs-ha destination undrain 10.9.0.21"+flag+"\n")
}

func TestNoOppositeIsSuggested(t *testing.T) {
	c := newCLI(t)
	for _, line := range []string{"unconfirm", "server undelete web 10.9.0.21", "service add web --nosnat", "apply --noforce"} {
		if _, errOut, code := c.run("", strings.Fields(line)...); code != exitUsage || strings.Contains(errOut, "did you mean") {
			t.Errorf("%s: exit %d: %s", line, code, errOut)
		}
	}
}
