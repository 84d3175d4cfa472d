package main

import (
	"strings"
	"testing"
)

func TestSNATAndPortListsInCommands(t *testing.T) {
	c := newCLI(t)
	c.step("service add tcp://10.9.0.100:443,80 --name web --server 10.9.0.21 --snat --checks tcp --check-port 80", exitOK,
		"tcp://10.9.0.100:80,443 added, with 10.9.0.21:0; check tcp-port-80 added")
	c.step("destination add web 10.9.0.22", exitOK, "10.9.0.22:0 added")
	c.step("get web", exitOK, `    snat: auto
    checks: [tcp-port-80]
    destinations:
      - {address: "10.9.0.21:0", forward: masq, weight: 1}
      - {address: "10.9.0.22:0", forward: masq, weight: 1}
`)
	c.step("destination add web 10.9.0.23 --forward droute", exitFailed, "snat needs masq")
	c.step("destination add web 10.9.0.23:80", exitFailed, "has no port")
	c.step("service add tcp://10.9.0.100:25 --server 10.9.0.21 --snat --forward dr", exitUsage, "leave out --forward")
	c.step("service add tcp://10.9.0.100:25,587 --server 10.9.0.21 --check-http /", exitFailed, "--check-port")

	c.must("", "service", "add", "tcp://10.9.0.100:25", "--name", "mail", "--server", "10.9.0.21")
	c.step("service set mail --snat", exitOK, "snat none -> auto; forward is now masq for 1 of 1 destinations")
	c.step("ipvsadm -E -t 10.9.0.100:25 -s rr", exitOK, "")
	c.want("the rules", `# tcp://10.9.0.100:80,443 is left out: ipvsadm has no port lists
# tcp://10.9.0.100:25 lacks its source NAT to 10.9.0.100: ipvsadm cannot express it
-A -t 10.9.0.100:25 -s rr
-a -t 10.9.0.100:25 -r 10.9.0.21:25 -m -w 1
`, c.must("", "get", "-o", "ipvsadm"))
	c.step("service set mail --snat=no", exitOK, "snat auto -> none")

	c.step("get tcp://10.9.0.100:443", exitFailed, "did you mean tcp://10.9.0.100:80,443?")
	plan := c.must(strings.Replace(c.must("", "get"), "80,443", "80,443,8443", 1), "plan", "-f", "-")
	if !strings.HasPrefix(plan, "-  - service: tcp://10.9.0.100:80,443\n+  - service: tcp://10.9.0.100:80,443,8443\n#") || !strings.Contains(plan, "0 services added, 1 changed, 0 deleted") {
		t.Errorf("the plan for a new port:\n%s", plan)
	}
}

func TestTheVIPOfSNATStays(t *testing.T) {
	c := newCLI(t)
	c.must(`{vips: [10.9.0.100, 10.9.0.101], services: [{service: "tcp://10.9.0.100:80", vip: false, snat: auto}, {service: "tcp://10.9.0.100:81", snat: [10.9.0.101]}]}`, "apply", "-f", "-")
	c.step("vip add 10.9.0.102", exitOK, "10.9.0.102")
	c.step("vip delete 10.9.0.101", exitFailed, "tcp://10.9.0.100:81: snat: 10.9.0.101 is not a VIP")
	c.step("vip add 10.9.0.101 --group web --one-owner", exitFailed, "put both addresses into one group")
	c.step("vip add 10.9.0.100 10.9.0.101 --group web --one-owner", exitOK, "web")
}
