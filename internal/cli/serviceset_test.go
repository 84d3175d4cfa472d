package cli

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

func TestServiceSetKeepsWhatIsNotNamed(t *testing.T) {
	c := newCLI(t)
	c.step("service add tcp://10.9.0.100:80 --name web --forward masq --server a=10.9.0.21:8080,10.9.0.22 --backup 10.9.0.29", exitOK, "added")
	c.step("server set web a --weight 5 --checks ping", exitOK, "revision 2")
	c.step("service set web --server 10.9.0.21,10.9.0.23", exitFailed, "do not tell the port of 10.9.0.23")
	c.agent.races, c.agent.writes = 1, nil
	c.step("service set web --server 10.9.0.21,10.9.0.23:80", exitOK, "revision 4: tcp://10.9.0.100:80: 10.9.0.23:80 added; 10.9.0.22:80 deleted; to undo")
	if w := c.agent.writes; len(w) != 2 || len(w[1].Changes) != 3 {
		t.Errorf("want a second try that leaves the other servers alone, got %+v", w)
	}
	c.step("get web", exitOK, `
      - {address: "10.9.0.21:8080", name: "a", forward: masq, weight: 5, checks: [ping]}
      - {address: "10.9.0.23:80", forward: masq, weight: 1}
      - {address: "10.9.0.29:80", forward: masq, weight: 1, backup: true}
`)
	c.step("service set web --server 10.9.0.21,10.9.0.23", exitOK, "no change")
	c.step("service set web --backup 10.9.0.23", exitOK, ": 10.9.0.23:80 changed; 10.9.0.29:80 deleted")
	c.step("service set web --backup=", exitUsage, "--backup is empty")
	c.step("service set web --server 10.9.0.21,10.9.0.23 --backup=", exitOK, ": 10.9.0.23:80 changed\n")
	c.step("service set web --server 10.9.0.21", exitOK, ": 10.9.0.23:80 deleted")
	c.step("service set web --server=", exitUsage, "--server is empty")
	c.step("service set web --server 10.9.0.21 --backup 10.9.0.21:8080", exitFailed, "named twice")
	c.step("service set web --server 10.9.0.21,10.9.0.21:8081", exitOK, ": 10.9.0.21:8081 added\n")
	c.step("service set web --server 10.9.0.21", exitFailed, "use ADDRESS:PORT")
}

func TestServiceSetChangesTheMethod(t *testing.T) {
	c := newCLI(t)
	c.step("service add tcp://10.9.0.100:80 --name web --snat --server 10.9.0.21", exitOK, "added")
	c.step("service set web --forward tunnel", exitUsage, "--snat=off")
	c.step("service set web --forward tunnel --snat=off", exitOK, "snat auto -> none; forward is now tunnel for 1 of 1")
	c.step("server set web 10.9.0.21 --tunnel-type gre", exitOK, "gre")
	c.step("service set web --server 10.9.0.21,10.9.0.22", exitOK, "added")
	if got := c.must("", "get", "web"); strings.Count(got, "gre") != 2 {
		t.Errorf("want the same tunnel for both:\n%s", got)
	}
	c.step("server set web 10.9.0.22 --forward dr", exitOK, "droute")
	c.step("service set web --backup 10.9.0.29", exitFailed, "differ in their forwarding")
	c.step("service set web --backup 10.9.0.29 --forward dr", exitOK, "forward is now droute for 1 of 3")
}

func TestServiceSetChangesTheCheckOfItsFlags(t *testing.T) {
	c := newCLI(t)
	c.step("service add tcp://10.9.0.100:80 --name web --checks ping", exitOK, "added")
	c.step("service set web --check-http /", exitOK, "-> [http,ping]; check http added")
	c.step("service set web --check-http /", exitOK, "no change")
	c.step("service set web --check-port 81", exitOK, "-> [http-port-81,ping]")
	c.step("service set web --check-http /up", exitOK, "-> [http-up-port-81,ping]")
	c.step("service set web --check-port 82 --checks http", exitOK, "-> [http,tcp-port-82]")
	c.step("service set web --check-port 83", exitFailed, "several checks")
	c.step("service set web --check-http / --checks=", exitOK, "-> [http]\n")
	c.step("service set web --check-http up", exitUsage, "not a path")
}

func TestAddVIPKeepsAuto(t *testing.T) {
	c := newCLI(t)
	c.step("service add tcp://10.9.0.100:80 --add-vip --snat", exitOK, "added; VIP 10.9.0.100 added\n")
	if w := c.agent.writes; len(w) != 1 || w[0].IfRevision != nil {
		t.Errorf("want a write that another writer cannot make fail, got %+v", w)
	}
	c.step("service add tcp://10.9.0.101:80 --name web --vip=false", exitOK, "added\n")
	c.step("service set web --add-vip", exitOK, "vip false -> true; VIP 10.9.0.101 added\n")
	c.step("vip add 10.9.0.101 --group b --one-owner", exitOK, "")
	c.step("service set web --snat=10.9.0.102", exitFailed, "with --add-vip")
	c.agent.vips = &api.VIPChange{Added: []netip.Addr{netip.MustParseAddr("10.9.0.102")}, Groups: []api.GroupChange{{Name: "b"}}}
	if out := c.must("", "service", "set", "web", "--snat=10.9.0.102", "--add-vip"); strings.Count(out, "VIP 10.9.0.102 added") != 1 {
		t.Errorf("want the new VIP once: %s", out)
	}
	c.wantAutoVIPs()

	c.step("service add fwmark://7 --add-vip", exitUsage, "has no address")
	c.step("service add tcp://127.0.0.1:80 --add-vip", exitUsage, "--add-vip: ")
	c.step("service set web --add-vip --vip=no", exitUsage, "contradicts")
}

func TestAddVIPExtendsTheList(t *testing.T) {
	c := newCLI(t)
	c.step("vip add 10.9.0.99/24", exitOK, "revision 1")
	c.step("service add tcp://10.9.0.100:80 --snat --add-vip=false", exitFailed, "with --add-vip")
	for _, incurable := range []string{"sctp://10.9.0.100:80", "tcp://10.9.0.100:80 --vip=false"} {
		if _, errOut, code := c.run("", strings.Fields("service add --snat "+incurable)...); code != exitFailed || strings.Contains(errOut, "--add-vip") {
			t.Errorf("%s: a refusal that the flag does not cure: exit status %d, %s", incurable, code, errOut)
		}
	}
	c.step("service add tcp://10.9.0.100:80,443 --snat --add-vip --check-port 80", exitOK,
		"revision 2: tcp://10.9.0.100:80,443 added; check tcp-port-80 added; VIP 10.9.0.100 added\n")
	c.agent.races, c.agent.writes = 1, nil
	c.step("service add udp://[2001:db8::100]:53 --add-vip", exitOK, "VIP 2001:db8::100 added")
	c.step("service add tcp://10.9.0.99:80 --add-vip", exitOK, "tcp://10.9.0.99:80 added\n")
	// A limited token may write no settings.
	if w := c.agent.writes; len(w) != 3 || len(w[2].Changes) != 1 {
		t.Errorf("want two tries, and then only a service, got %+v", w)
	}
	if got := c.agent.table.VIPs(); len(got) != 3 || got[0].Prefix.Bits() != 24 {
		t.Errorf("VIPs: %v", got)
	}
	c.agent.refusal = api.NewProblem(api.Forbidden, "may not change the settings of the table")
	c.step("service add tcp://10.9.0.101:80 --add-vip", exitFailed, "operator without limits")
}

func TestServiceAddAddsAMissingVIP(t *testing.T) {
	c := newCLI(t)
	c.step("vip add 10.9.0.99 --group b --one-owner", exitOK, "")
	c.step("service add tcp://10.9.0.98:80", exitOK, "added\n")
	c.wantAutoVIPs()

	c.step("vip add 10.9.0.97", exitOK, "")
	c.step("service add tcp://10.9.0.100:80 --name web", exitOK, "added; VIP 10.9.0.100 added\n")
	c.step("service add udp://[2001:db8::100]:53", exitOK, "added; VIP 2001:db8::100 added\n")
	c.step("service add tcp://10.9.0.101:80 --snat=10.9.0.102", exitOK, "added; VIPs 10.9.0.101, 10.9.0.102 added\n")
	c.step("service add tcp://10.9.0.99:80 --snat=10.9.0.103", exitOK, "added")
	if got := c.agent.table.GroupName(netip.MustParseAddr("10.9.0.103")); got != "b" {
		t.Errorf("the source address is in group %s, apart from its service", got)
	}

	had := len(c.agent.table.AllVIPs())
	for _, args := range []string{"tcp://10.9.0.104:80 --add-vip=false", "tcp://10.9.0.105:80 --vip=false", "fwmark://7", "tcp://127.0.0.1:80", "tcp://10.9.0.100:443"} {
		c.step("service add "+args, exitOK, "added\n")
	}
	c.step("service set tcp://10.9.0.104:80 --scheduler rr", exitOK, "")
	if got := c.agent.table.AllVIPs(); len(got) != had {
		t.Errorf("VIPs: %v", got)
	}

	c.step("service delete fwmark://7", exitOK, "") // it could stand for any VIP
	if _, errOut, code := c.run("", "service", "delete", "web"); code != exitOK || errOut != "" {
		t.Errorf("another service has the address: exit status %d, %s", code, errOut)
	}
	c.step("service delete tcp://10.9.0.100:443", exitOK, "10.9.0.100 stays a VIP")
}

func TestServiceAddLeavesAnEmptyListAlone(t *testing.T) {
	c := newCLI(t)
	c.must("{vips: [], services: []}", "apply", "--yes", "-f", "-")
	c.step("service add tcp://10.9.0.100:80", exitOK, "no director takes the address")
	if !c.agent.table.LeavesVIPs() {
		t.Errorf("VIPs: %v", c.agent.table.VIPs())
	}
}

func TestLimitedTokenAddsAServiceWithoutItsVIP(t *testing.T) {
	c := newCLI(t)
	address := serveTokens(t, c)
	c.step("vip add 10.9.0.99", exitOK, "")
	token := c.must("", "token", "create", "ci", "--role", "operator", "--only", "10.9.0.96/27", "--address", address)
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	t.Setenv("IPVS_HA_API", "")
	t.Setenv("IPVS_HA_TOKEN", token)

	c.step("service add tcp://10.9.0.100:80", exitOK, "tcp://10.9.0.100:80 added\n")
	if got := c.agent.table.VIPs(); len(got) != 1 {
		t.Errorf("VIPs: %v", got)
	}
}

func TestServiceSetKeepsAHandWrittenCheck(t *testing.T) {
	c := newCLI(t)
	c.must("checks: {http: {http: {path: /up}}}\nservices: []\n", "apply", "--yes", "-f", "-")
	c.step("service add tcp://10.9.0.100:80 --name web --checks http", exitOK, "added")
	c.step("service set web --check-http / --check-port 81", exitOK, "-> [http,http-port-81]")
	c.step("service set web --checks tcp", exitOK, "-> [tcp]")
	c.step("service set web --check-port 81", exitOK, "-> [tcp-port-81]")
}

func TestServiceSetTellsAServerFromTheBackupOnItsHost(t *testing.T) {
	c := newCLI(t)
	c.step("service add tcp://10.9.0.100:80 --name web --snat --server 10.9.0.21:8080,10.9.0.22 --backup 10.9.0.21,10.9.0.22:8081", exitOK, "added")
	c.step("service set web --server 10.9.0.21,10.9.0.22", exitOK, "no change")
	c.step("service set web --backup 10.9.0.21,10.9.0.22", exitOK, "no change")

	c.step("service set web --server 10.9.0.21", exitOK, ": 10.9.0.22:80 deleted")
	c.step("service set web --server 10.9.0.21,10.9.0.22", exitFailed, "write 10.9.0.22:8081 to change that server's role, or 10.9.0.22:80 to add one")
	c.step("service set web --backup 10.9.0.22", exitOK, ": 10.9.0.21:80 deleted")
	c.step("service set web --backup 10.9.0.21,10.9.0.22", exitFailed, "write 10.9.0.21:8080 to change")
	c.step("service set web --backup 10.9.0.21:8080,10.9.0.22", exitOK, ": 10.9.0.21:8080 changed\n")
	c.step("service set web --backup=", exitUsage, "--backup is empty")
}
