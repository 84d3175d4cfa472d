package cli

import (
	"strings"
	"testing"
)

// namedTable has two services with the same name, and destinations with names.
const namedTable = `services:
  - service: tcp://10.9.0.100:80
    name: "web"
    scheduler: wlc
    destinations:
      - {address: "10.9.0.21:80", name: "a", forward: droute, weight: 1}
      - {address: "10.9.0.22:80", name: "b", forward: droute, weight: 1}
  - service: tcp://10.9.0.101:80
    name: "shop"
    scheduler: wlc
    destinations:
      - {address: "10.9.0.21:80", name: "a", forward: droute, weight: 1}
      - {address: "10.9.0.23:80", name: "b", forward: droute, weight: 1}
  - service: udp://10.9.0.101:53
    name: "shop"
    scheduler: wlc
`

// TestNames checks that services and destinations can be referred to by name.
func TestNames(t *testing.T) {
	c := newCLI(t)
	c.must(namedTable, "apply", "-f", "-")
	const web = "tcp://10.9.0.100:80"
	for _, step := range []struct{ args, says string }{
		{"service set web -s wrr", "revision 2: " + web + ": scheduler wlc -> wrr"},
		{"destination set web b -w 5", "revision 3: " + web + " 10.9.0.22:80: weight 1 -> 5"},
		{"destination set web 10.9.0.22 -w 6", "revision 4: " + web + " 10.9.0.22:80: weight 5 -> 6"},
		{"destination add web 10.9.0.22:81 --forward masq", "revision 5: " + web + " 10.9.0.22:81 added"},
		{"destination delete web 10.9.0.22:81", "revision 6: " + web + " 10.9.0.22:81 deleted"},
		{"destination drain a", "a (10.9.0.21) is drained: " + web + ", tcp://10.9.0.101:80"},
		{"destination drain b --service web", "b (10.9.0.22) in " + web + " is drained"},
		{"get web " + web + " -o name", web + "\n" + web},
		{"get udp://10.9.0.101:53", "# revision 6, 1 of 3 services\n# drained: 10.9.0.21, 10.9.0.22 in " + web + "; see: ipvs-ha destination drained\nservices:\n  - service: udp://10.9.0.101:53\n    name: \"shop\"\n    scheduler: wlc"},
		{"service delete web", "revision 7: " + web + " (web) deleted, with 10.9.0.21:80, 10.9.0.22:80; to undo this, run: ipvs-ha rollback"},
	} {
		c.want(step.args, step.says+"\n", c.must("", strings.Fields(step.args)...))
	}
	for args, says := range map[string]string{
		"service delete shop":                     `2 virtual services have the name "shop": tcp://10.9.0.101:80, udp://10.9.0.101:53; use the key`,
		"health web":                              `no virtual service has the name "web"`,
		"get 10.9.0.101:80":                       "such as tcp://10.9.0.100:80",
		"get fwmark://7":                          "no virtual service fwmark://7",
		"destination set tcp://10.9.0.101:80 c":   "tcp://10.9.0.101:80: no destination c",
		"destination drain 10.9.0.21 --service x": `no virtual service has the name "x"`,
	} {
		if _, errOut, code := c.run("", strings.Fields(args)...); code != exitFailed || !strings.Contains(errOut, says) {
			t.Errorf("%s: exit %d, %q, want %q", args, code, errOut, says)
		}
	}
	c.must(strings.Replace(namedTable, `name: "a", `, "", 2), "apply", "-f", "-")
	c.must("", "service", "set", web, "--name=")
	for _, args := range [][]string{{"service", "delete", ""}, {"destination", "delete", web, ""}, {"destination", "drain", ""}} {
		if _, _, code := c.run("", args...); code == exitOK {
			t.Errorf("%q: an empty text names an object without a name", args)
		}
	}
	if _, errOut, code := c.run("", "destination", "drain", "b"); code != exitFailed || !strings.Contains(errOut, "such as 10.9.0.22:80 and 10.9.0.23:80; use the address") {
		t.Errorf("a name of two servers: exit %d, %q", code, errOut)
	}
}
