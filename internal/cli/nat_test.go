package cli

import (
	"strings"
	"testing"
	"time"

	"github.com/spf13/pflag"

	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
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

func TestSNATTakesWhatIsPrinted(t *testing.T) {
	c := newCLI(t)
	c.step("service add tcp://10.9.0.100:80 --name web --snat auto", exitUsage, "--snat=auto")
	c.step("service add --snat tcp://10.9.0.100:80 --name web", exitOK, "added")
	const pool = `snat: ["10.9.0.101", "10.9.0.102"]`
	for value, want := range map[string]string{
		"auto": "snat: auto", "none": "", "off": "", "false": "", "10.9.0.101": `snat: ["10.9.0.101"]`,
		"10.9.0.102,10.9.0.101": pool, "[10.9.0.101,10.9.0.102]": pool, pool[6:]: pool,
	} {
		c.must("", "service", "set", "web", "--snat=10.9.0.109")
		c.must("", "service", "set", "web", "--snat="+value)
		got := c.must("", "get", "web")
		if !strings.Contains(got, want) || want == "" && strings.Contains(got, "snat") {
			t.Errorf("--snat=%s:\n%s", value, got)
		}
		c.must("services:\n- service: tcp://10.9.0.100:80\n  name: web\n  snat: "+value, "apply", "-f", "-")
		c.want("snat: "+value, got, c.must("", "get", "web"))
	}
	for _, flag := range []string{"--snat=10.9.0.101,10.9.0.102", "--snat", "--snat=true", "--snat=1", "--snat=yes", "--persistence-timeout=none"} {
		c.must("", "service", "set", "web", flag)
		c.step("get web", exitOK, pool)
	}
	c.step("service set web --snat 10.9.0.101", exitUsage, "--snat=10.9.0.101")
	c.step("service set web --snat=10.9.0.101,x", exitUsage, "a list of VIPs")
	c.step("service set web --snat=10.9.0.101,10.9.0.101", exitUsage, "twice")
	c.step("vip delete 10.9.0.102", exitFailed, "10.9.0.102 is not a VIP")
	c.step("get -o ipvsadm", exitOK, "source NAT to 10.9.0.101,10.9.0.102")
}

func TestDurationFlagsTakeWhatIsPrinted(t *testing.T) {
	var got time.Duration
	var flags pflag.FlagSet
	session.DurationFlag(&flags, &got, "wait", 0, "")
	for text, want := range map[string]time.Duration{"2 days": 48 * time.Hour, "5 min": 5 * time.Minute, "30": 30 * time.Second, "1m0s": time.Minute} {
		if err := flags.Set("wait", text); err != nil || got != want {
			t.Errorf("%s: %v, %v", text, got, err)
		}
	}
}
