package cli

import (
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestWhy(t *testing.T) {
	c := newCLI(t)
	for _, tt := range []struct {
		args string
		code int
		want string
	}{
		{"10.9.0.51 tcp://10.9.0.100:80", exitOK, `tcp://10.9.0.100:80 (web)
  d2 has 10.9.0.100
cause: 10.9.0.21:80 has weight 0
  remedy: set another one

attention: connections of the client may be missing: the kernel has too many connections
`},
		{"10.9.0.51", exitOK, "d2 has no connection of 10.9.0.51; name a service to learn more: ipvs-ha why 10.9.0.51 SERVICE\n"},
		{"10.9.0.51 tcp://10.9.0.100:80 -o json", exitOK, `"code": "weight-0"`},
		{"10.9.0.51 10.9.0.100:80", exitOK, "tcp://10.9.0.100:80 (web)"},
		{"client", exitUsage, `client "client": must be an IP address`},
		{"10.9.0.51 -o table", exitUsage, "must be text, json or yaml"},
	} {
		out, errOut, code := c.run("", append([]string{"why"}, strings.Fields(tt.args)...)...)
		if code != tt.code || !strings.Contains(out+errOut, tt.want) {
			t.Errorf("why %s: exit %d\n%s%swant %d\n%s", tt.args, code, out, errOut, tt.code, tt.want)
		}
	}
}

func TestWhyWithoutAPort(t *testing.T) {
	c := newCLI(t)
	c.must(`{vips: [10.9.0.100, 10.9.0.101, 10.9.0.102, 10.9.0.103, "2001:db8::100", "2001:db8::101"], services: [
		{service: "tcp://10.9.0.100:80", scheduler: rr},
		{service: "udp://10.9.0.101:53", scheduler: rr}, {service: "tcp://10.9.0.101:80,443", scheduler: rr},
		{service: "tcp://[2001:db8::100]:80", scheduler: rr}]}`, "apply", "-f", "-")
	list, err := ipvs.ParseServiceKey("tcp://10.9.0.101:80,443")
	if err != nil {
		t.Fatal(err)
	}
	c.agent.status.Nodes = []api.NodeStatus{{Name: "w"}, {Name: "d2", Measurement: &api.Measurement{Ports: []api.Port{
		{Address: netip.MustParseAddrPort("10.9.0.101:443"), Service: list},
		{Address: netip.MustParseAddrPort("10.9.0.102:8080")},
	}}}}

	headings := regexp.MustCompile(`(?m)^\w+://\S+`)
	for vip, want := range map[string]string{
		"10.9.0.100":      "tcp://10.9.0.100:80",
		"10.9.0.101":      "tcp://10.9.0.101:80,443 udp://10.9.0.101:53",
		"10.9.0.102":      "tcp://10.9.0.102:8080",
		"2001:db8::100":   "tcp://[2001:db8::100]:80",
		"[2001:db8::100]": "tcp://[2001:db8::100]:80",
	} {
		explained := headings.FindAllString(c.must("", "why", "10.9.0.51", vip), -1)
		slices.Sort(explained)
		c.want(vip, want, strings.Join(explained, " "))
	}
	c.step("why 10.9.0.51 10.9.0.103", exitOK, "name the port to learn more: ipvs-ha why 10.9.0.51 10.9.0.103:PORT\n")
	c.step("why 2001:db8::51 2001:db8::101", exitOK, "ipvs-ha why 2001:db8::51 [2001:db8::101]:PORT\n")
	c.step("why 10.9.0.51 10.9.0.104", exitFailed, "10.9.0.104 is not a VIP")

	c.must(`{vips: [10.9.0.102], services: [{service: "fwmark://7", scheduler: rr}]}`, "apply", "-f", "-", "--yes", "--allow-deletes", "9")
	for state, want := range map[string]string{api.ClientsServed: "fwmark://7", api.PortNoReplies: "fwmark://7 tcp://10.9.0.102:8080"} {
		c.agent.status.Nodes[1].Measurement.Ports[1].State = state
		explained := headings.FindAllString(c.must("", "why", "10.9.0.51", "10.9.0.102"), -1)
		slices.Sort(explained)
		c.want("a port that may be marked, "+state, want, strings.Join(explained, " "))
	}
}
