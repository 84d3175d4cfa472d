package cli

import (
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestHistory(t *testing.T) {
	c := newCLI(t)
	at := time.Unix(1e9, 0)
	c.agent.history = []api.Revision{
		{Revision: 0},
		{Revision: 1, Time: at, By: "root", Node: "d1", Difference: &ipvs.Difference{Added: 1}},
		{Revision: 2, Time: at, By: "ann", Node: "d2", Message: "new disk", Difference: &ipvs.Difference{Changed: 1}, Confirm: 300},
	}
	shown := at.Local().Format(time.DateTime + " MST")
	zone := strings.Repeat(" ", len(shown)-len(time.DateTime))
	c.want("history", `REVISION  TIME`+zone+`                 BY    NODE  CHANGE                                  REASON
0         -`+zone+`                    -     -     -                                       -
1         `+shown+`  root  d1    1 service added, 0 changed, 0 deleted   -
2         `+shown+`  ann   d2    0 services added, 1 changed, 0 deleted  new disk (not confirmed yet)
`, c.must("", "history"))
	c.must(smallTable, "apply", "-f", "-")
	c.must("", "destination", "set", "tcp://10.9.0.100:80", "10.9.0.21:80", "--weight", "7", "-m", "new disk", "--confirm", "5m")
	if w := c.agent.writes[len(c.agent.writes)-1]; w.Message != "new disk" || w.Confirm != 300 {
		t.Errorf("the flags arrived as %+v", w)
	}
	change := c.must("", "history", "2")
	if !strings.Contains(change, "\n+") || !strings.Contains(change, "weight: 7}") || strings.Contains(change, "10.9.0.22") {
		t.Errorf("history 2:\n%s", change)
	}

	c.want("confirm", "revision 2 is confirmed\n", c.must("", "confirm"))
	out := c.must("", "rollback", "-m", "slow disk")
	if !strings.HasSuffix(out, "\nrevision 3: 0 services added, 1 changed, 0 deleted\n") || !strings.Contains(out, "\n-      - {address: \"10.9.0.21:80\", forward: droute, weight: 7}") {
		t.Errorf("rollback:\n%s", out)
	}
	if w := c.agent.writes[len(c.agent.writes)-1]; *w.Rollback != 1 || *w.IfRevision != 2 || w.Message != "slow disk" {
		t.Errorf("the rollback arrived as %+v", w)
	}
	if out := c.must("", "rollback", "1", "-o", "json"); !strings.HasPrefix(out, "{") || c.agent.writes[len(c.agent.writes)-1].IfRevision != nil {
		t.Errorf("rollback to a given revision: %s", out)
	}
	if _, errOut, code := c.run("", "rollback", "--only", "10.9.1.0/24"); code != exitFailed || !strings.Contains(errOut, "no change that can be undone") {
		t.Errorf("rollback of services that have not changed: exit %d, %s", code, errOut)
	}
	c.agent.revision = 2
	c.must("", "rollback", "--only", "10.9.0.0/24")
	if w := c.agent.writes[len(c.agent.writes)-1]; *w.Rollback != 1 || w.Only.String() != "10.9.0.0/24" {
		t.Errorf("the rollback of a part arrived as %+v", w)
	}
	c.agent.history = c.agent.history[:2]
	for args, says := range map[string]string{
		"confirm":              "no change is awaiting confirmation",
		"history x":            "must be a whole number",
		"rollback 01":          "leading zeros",
		"rollback --confirm 5": "unknown flag",
		"service delete tcp://10.9.0.100:80 --confirm 25h": "must be from 1s to 24h",
	} {
		if _, errOut, code := c.run("", strings.Fields(args)...); code == exitOK || !strings.Contains(errOut, says) {
			t.Errorf("%s: exit %d, %q, want %q", args, code, errOut, says)
		}
	}
}

func TestApplyWithConfirm(t *testing.T) {
	c := newCLI(t)
	c.want("apply", "revision 1: 1 service added, 0 changed, 0 deleted\nthe change will be undone in 5m, unless you run: ipvs-ha confirm\n",
		c.must(smallTable, "apply", "-f", "-", "--confirm", "5m"))
	c.want("again", "no change: revision 1\n", c.must(smallTable, "apply", "-f", "-", "--confirm", "5m"))
}
