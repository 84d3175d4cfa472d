package cli

import (
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

func TestVIPsOfGroupsWithOneOwner(t *testing.T) {
	c := newCLI(t)
	c.must(smallTable, "apply", "-f", "-")
	c.step("vip add 10.9.0.101 --one-owner", exitUsage, "--one-owner needs --group")
	c.step("vip add 10.9.0.101 --group web --one-owner --failback 30s", exitFailed, "needs prefer")
	c.step("vip add 10.9.0.101/24 --group web --prefer d2,d1 --failback 30s", exitOK, "group web added, VIP 10.9.0.101 added")
	c.step("vip add 10.9.0.100 --group web", exitOK, "VIP 10.9.0.100 moved to another group")
	c.wantAutoVIPs()
	c.step("vip add 10.9.0.101 --label eth0:w", exitOK, "label none -> eth0:w")
	c.step("get", exitOK, `web: {vips: ["10.9.0.100", {address: "10.9.0.101/24", label: "eth0:w"}], prefer: [d2, d1], failback: 30s}`)
	for _, format := range []string{"yaml", "json"} {
		c.want(format, "no change: revision 4\n", c.must(c.must("", "get", "-o", format), "apply", "-f", "-"))
	}
	c.step("vip add 10.9.0.100 --group web --prefer= --failback off", exitOK, "group web changed (prefer: [], failback: off)")
	c.step("vip add 192.0.2.6 --group edge", exitOK, "group edge added")
	c.step("vip add 192.0.2.7 --group edge --one-owner", exitFailed, "edge is an anycast group, and keeps its kind")
	c.step("vip add 192.0.2.7 --group edge --prefer d1", exitFailed, "not for the anycast group edge")
	c.step("vip delete 10.9.0.101", exitOK, "VIP 10.9.0.101 removed")
	c.step("vip add 10.9.0.100 --group default", exitOK, "group web removed")
	c.wantAutoVIPs()
}

func TestRefusedAnycastGroupSuggestsOneOwner(t *testing.T) {
	c := newCLI(t)
	c.must("", "vip", "add", "192.0.2.6", "--group", "edge")
	c.agent.refusal = api.NewProblem(api.Refused, "no director can take the address")
	for flags, suggests := range map[string]bool{"--group web": true, "--group web --one-owner": false, "--group edge": false, "": false} {
		_, errOut, code := c.run("", strings.Fields("vip add 10.9.0.101 "+flags)...)
		if code != exitFailed || !strings.Contains(errOut, "no director can take") || strings.Contains(errOut, "add --one-owner") != suggests {
			t.Errorf("%q: exit status %d; want the refusal, and a suggestion: %v\n%s", flags, code, suggests, errOut)
		}
	}
}
