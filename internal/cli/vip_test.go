package cli

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// step runs a command line, and checks its exit status and the text on its two outputs.
func (c *cli) step(line string, status int, says string) {
	c.t.Helper()
	out, errOut, code := c.run("", strings.Fields(line)...)
	if code != status || !strings.Contains(out+errOut, says) {
		c.t.Errorf("%s: exit status %d, want %d and %q:\n%s%s", line, code, status, says, out, errOut)
	}
}

func (c *cli) wantAutoVIPs() {
	c.t.Helper()
	if c.agent.table.ListsVIPs() {
		c.t.Errorf("the table lists its VIPs: %v", c.agent.table.VIPs())
	}
}

func TestVIPsKeepThoseOfServices(t *testing.T) {
	c := newCLI(t)
	c.must(smallTable, "apply", "-f", "-")
	c.step("vip add 10.9.0.100", exitOK, "no change")
	c.wantAutoVIPs()
	c.step("vip add 10.1.0.1/24 --network inside", exitOK, "revision 2: VIP 10.1.0.1 added\n")
	c.want("the VIPs", "10.1.0.1\n10.9.0.100\n", c.must("", "vip", "list", "-o", "name"))
	c.step("vip add 10.1.0.1", exitOK, "no change")
	c.step("vip add 10.1.0.1 --label eth1:gw", exitOK, "revision 3: VIP 10.1.0.1: label none -> eth1:gw\n")
	c.step("get", exitOK, `{address: "10.1.0.1/24", network: "inside", label: "eth1:gw"}`)

	c.step("vip delete 10.1.0.1 --allow-deletes 0", exitFailed, "add --allow-deletes 1")
	c.step("vip delete 10.1.0.1", exitOK, "revision 4: VIP 10.1.0.1 removed\n")
	c.step("vip delete 10.1.0.1", exitOK, "no change: revision 4\nnote: 10.1.0.1 is not a VIP")
	c.step("vip delete 10.9.0.100", exitFailed, "take 1 of 1 services (with the VIP 10.9.0.100) away from clients")
	c.step("vip delete 10.9.0.100 --allow-deletes 1", exitOK, "revision 5: VIP 10.9.0.100 removed")
	c.step("vip list", exitOK, "the table has no VIPs")
}

func TestDeletingTheLastVIPRestoresAuto(t *testing.T) {
	c := newCLI(t)
	c.want("add", "revision 1: VIP 10.9.0.100 added\n", c.must("", "vip", "add", "10.9.0.100"))
	c.must("", "vip", "delete", "10.9.0.100")
	c.wantAutoVIPs()
	c.must("{vips: [], services: []}", "apply", "-f", "-")
	c.step("vip delete 10.9.0.100", exitOK, "no change")
}

func TestVIPsOfGroups(t *testing.T) {
	c := newCLI(t)
	c.must(smallTable, "apply", "-f", "-")
	c.step("vip add 10.9.0.100 192.0.2.6 --group edge", exitOK, "10.9.0.100 moved from the active director to an anycast group")
	c.wantAutoVIPs()
	c.step("vip add 192.0.2.6", exitOK, "no change")
	c.step("vip add 192.0.2.6 --label eth0:1", exitFailed, "VIP 192.0.2.6: an address of the anycast group edge cannot have")
	c.step("vip add 192.0.2.6 --group=", exitOK, "192.0.2.6 moved from an anycast group to the active director")
	c.step("vip delete 10.9.0.100 --allow-deletes 1", exitOK, "VIP 10.9.0.100 removed")
	c.want("the VIPs", "192.0.2.6\n", c.must("", "vip", "list", "-o", "name"))
	if groups := c.agent.table.Groups(); len(groups) > 0 {
		t.Errorf("an empty group stays: %v", groups)
	}
}

func TestVIPsAreWrittenLikeOtherChanges(t *testing.T) {
	c := newCLI(t)
	c.agent.races = 1
	c.agent.warnings = []api.Warning{{Message: "another host answers"}}
	c.step("vip add 10.9.0.100 -m shop --confirm 5m --force", exitOK, "warning: another host answers")
	if w := c.agent.writes; len(w) != 2 || w[1].Message != "shop" || w[1].Confirm != 300 || !w[1].Force {
		t.Errorf("want a second try with the flags, got %+v", w)
	}
	for line, says := range map[string]string{
		"vip add":                             "ADDRESS[/LENGTH] is missing",
		"vip add 10.9.0":                      `"10.9.0" is not ADDRESS`,
		"vip add 10.9.0.0/24":                 "is the subnet itself",
		"vip add 10.9.0.1/0":                  "the length is not from 1 to 32",
		"vip add 10.9.0.1 --network In":       `network "In"`,
		"vip add 10.9.0.1 --interface eth0":   "use --network NAME",
		"vip add 2001:db8::1 --label eth0:v6": "labels only for IPv4",
		"vip delete web":                      `"web" is not ADDRESS`,
	} {
		c.step(line, exitUsage, says)
	}
}

func TestVIPList(t *testing.T) {
	c := newCLI(t)
	c.must(`{vips: [{address: 10.9.0.100}, {address: 10.1.0.1/24, network: inside}], groups: {edge: {vips: [192.0.2.6], everywhere: true}},
  services: [{service: "tcp://10.9.0.100:80"}]}`, "apply", "-f", "-")
	c.agent.status = api.Status{
		Groups: []api.GroupSummary{{Name: "edge", Serving: []string{"d1"}, Reserve: []string{"d2"}}},
		Nodes:  []api.NodeStatus{{Name: "d1", Role: api.RoleDirector, VIPs: []netip.Addr{netip.MustParseAddr("10.9.0.100")}, VIPCount: 1}},
	}
	c.want("list", `VIP          GROUP    NETWORK  SERVICES  SERVED BY
10.1.0.1/24  default  inside   0         nobody
10.9.0.100   default  -        1         d1
192.0.2.6    edge     -        0         d1; in reserve: d2
`, c.must("", "vip", "list"))
	c.agent.status.Nodes[0] = api.NodeStatus{Name: "d1", Role: api.RoleDirector, State: api.StateUnreachable}
	c.step("vip list", exitOK, "1         unknown: d1\n")
}
