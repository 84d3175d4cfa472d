package cli

import (
	"fmt"
	"strings"
	"testing"
)

func TestNewServerIsReachedLikeTheOthers(t *testing.T) {
	const (
		web    = `service: "tcp://10.9.0.100:80"`
		droute = `{address: "10.9.0.20:80"}`
		masq   = `{address: "10.9.0.21:8080", forward: masq}`
		masq81 = `{address: "10.9.0.22:8081", forward: masq}`
		sorry  = `{address: "10.9.0.29:81", forward: masq, backup: true}`
		gue    = `{address: "10.9.0.24:80", forward: tunnel, tunnel: {type: gue, port: 6080, checksum: csum}}`
		gre    = `{address: "10.9.0.25:80", forward: tunnel, tunnel: {type: gre}}`
		asGUE  = `forward: tunnel, weight: 1, tunnel: {type: gue, port: 6080, checksum: csum}`
	)
	for _, tt := range []struct{ service, servers, args, want, refusal string }{
		{web, "", "10.9.0.23", `"10.9.0.23:80", forward: droute`, ""},
		{web + ", snat: auto", "", "10.9.0.23", `"10.9.0.23:80", forward: masq`, ""},
		{web, masq, "10.9.0.23", `"10.9.0.23:8080", forward: masq`, ""},
		{web, masq, "10.9.0.23 --forward masq", `"10.9.0.23:8080", forward: masq`, ""},
		{web, masq, "10.9.0.23:80", `"10.9.0.23:80", forward: masq`, ""},
		{web, masq, "10.9.0.23 --forward droute", `"10.9.0.23:80", forward: droute`, ""},
		{web, masq, "10.9.0.23 --backup", `"10.9.0.23:8080", forward: masq`, ""},
		{web, masq, "10.9.0.21", "", "exists"},
		{web, masq + "," + masq81, "10.9.0.23", "", "such as 10.9.0.23:8080"},
		{web, masq + "," + droute, "10.9.0.23", "", "--forward METHOD"},
		{web, masq + "," + droute, "10.9.0.23 --forward masq", `"10.9.0.23:8080", forward: masq`, ""},
		{web, droute + "," + sorry, "10.9.0.23", `"10.9.0.23:80", forward: droute`, ""},
		{web, masq + "," + sorry, "10.9.0.23 --backup", "", "with its port"},
		{web, sorry, "10.9.0.23", "", "with its port"},
		{web, gue, "10.9.0.23", `"10.9.0.23:80", ` + asGUE, ""},
		{web, gue, "10.9.0.23 --forward tunnel --tunnel-port 7", "{type: gue, port: 7, checksum: csum}", ""},
		{web, gue, "10.9.0.23 --tunnel-type gre", "{type: gre}", ""},
		{web, gue + "," + gre, "10.9.0.23", "", "--tunnel-type TYPE"},
		{`service: "tcp://[fd09::100]:80"`, `{address: "[fd09::21]:8080", forward: masq}`, "[fd09::23]", `"[fd09::23]:8080", forward: masq`, ""},
		{`service: "tcp://10.9.0.100:80,443"`, `{address: 10.9.0.21, forward: masq}`, "10.9.0.23", `"10.9.0.23:0", forward: masq`, ""},
		{`service: "fwmark://7"`, masq, "10.9.0.23", `"10.9.0.23:8080", forward: masq`, ""},
	} {
		c := newCLI(t)
		c.must(fmt.Sprintf("services: [{%s, name: web, destinations: [%s]}]", tt.service, tt.servers), "apply", "--yes", "-f", "-")
		if tt.refusal != "" {
			c.step("server add web "+tt.args, exitFailed, tt.refusal)
			continue
		}

		c.step("server add web "+tt.args, exitOK, "added")
		if got := c.must("", "get", "web"); !strings.Contains(got, tt.want) {
			t.Errorf("%s beside %s: want %s in\n%s", tt.args, tt.servers, tt.want, got)
		}
	}
}

func TestServiceAddOutlastsOtherWriters(t *testing.T) {
	c := newCLI(t)
	c.step("vip add 10.9.0.99", exitOK, "added")
	c.agent.races = 20
	c.step("service add tcp://10.9.0.100:80", exitOK, "VIP 10.9.0.100 added")
}

func TestListedServersGetThePortOfTheOthers(t *testing.T) {
	c := newCLI(t)
	c.step("service add tcp://10.9.0.100:80 --name web --forward masq --server 10.9.0.21:8080", exitOK, "added")
	c.step("service set web --server 10.9.0.22", exitOK, "10.9.0.22:8080 added")
	c.step("service set web --server 10.9.0.23 --forward droute", exitOK, "10.9.0.23:80 added")
}
