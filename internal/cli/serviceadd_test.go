package cli

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/localagent"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/logins"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
)

func TestCheckedServiceInOneCommand(t *testing.T) {
	c := newCLI(t)
	c.step("service add tcp://10.9.0.100:80 --name web --server web1=10.9.0.21,10.9.0.22:8080 --backup 10.9.0.29 --forward nat --checks tcp", exitOK,
		"revision 1: tcp://10.9.0.100:80 added, with 10.9.0.21:80, 10.9.0.22:8080, 10.9.0.29:80\n")
	c.step("destination add web 10.9.0.23 --forward droute --backup --checks ping,tcp", exitOK, "10.9.0.23:80 added")
	c.want("the destinations", `SERVICE              SERVER          NAME  FORWARD  WEIGHT  CHECKS    STATE
tcp://10.9.0.100:80  10.9.0.21:80    web1  masq     1       tcp       down
tcp://10.9.0.100:80  10.9.0.22:8080  -     masq     1       tcp       up
tcp://10.9.0.100:80  10.9.0.23:80    -     droute   1       ping,tcp  up (backup)
tcp://10.9.0.100:80  10.9.0.29:80    -     masq     1       tcp       up (backup)
`, c.must("", "destination", "list"))
	c.step("destination list web", exitOK, "unknown (backup)") // the agent's answer lacks it
	c.step("destination set web 10.9.0.23 --backup=no --checks=", exitOK, "backup true -> false, checks [ping,tcp] -> none")
	c.step("service set web --checks=", exitOK, "checks [tcp] -> none")

	for line, says := range map[string]string{
		"--server 10.9.0":    `"10.9.0"`,
		"--server=":          "--server has no effect without a server",
		"--forward masq":     "--forward has no effect without a server",
		"--checks TCP":       "--checks: ",
		"--check-http ready": "--check-http: ",
		"--check-http=":      "--check-http: ",
	} {
		c.step("service add tcp://10.9.0.101:80 "+line, exitUsage, says)
	}
	c.step("service add tcp://10.9.0.101:80 --server 10.9.0.21 --checks http", exitFailed, `there is no check "http"`)
	c.step("service add tcp://10.9.0.101:80 --server 10.9.0.21,10.9.0.21", exitFailed, "10.9.0.21")
	c.want("the services", "tcp://10.9.0.100:80\n", c.must("", "get", "-o", "name"))
}

func TestServicesShareAnHTTPCheck(t *testing.T) {
	c := newCLI(t)
	c.must("{checks: {http: {http: {path: /other}}}, services: []}", "apply", "-f", "-")
	c.agent.races = 1
	c.step("service add tcp://10.9.0.100:80 --server 10.9.0.21 --check-http /healthz", exitOK, "check http-healthz added")
	c.step("service add tcp://10.9.0.101:80 --check-http /healthz --checks ping", exitOK, "tcp://10.9.0.101:80 added\n")
	c.step("service add tcp://10.9.0.102:80 --check-http /healthz?full=1", exitOK, "; check http-")
	c.step("service add tcp://10.9.0.103:80 --check-http /", exitFailed, "a different check with the name http;")
	if check, _ := c.agent.table.Checks().Find("http-healthz"); len(c.agent.table.Checks()) != 3 || check.HTTP.Path != "/healthz" {
		t.Errorf("checks: %+v", c.agent.table.Checks())
	}
	c.step("get tcp://10.9.0.101:80", exitOK, "checks: [http-healthz, ping]")
}

func TestTheNameOfACheckFitsWithItsPort(t *testing.T) {
	c := newCLI(t)
	long := strings.Repeat("/"+strings.Repeat("a", 16), 3)
	name := "http" + strings.ReplaceAll(long, "/", "-")
	c.step("service add tcp://10.9.0.100:80 --check-port 443 --check-http "+long, exitOK, "check "+name+"-port-443 added") // just fits
	c.step("service add tcp://10.9.0.101:80 --check-port 8443 --check-http "+long, exitOK, "-port-8443 added")
	c.step("service add tcp://10.9.0.102:80 --check-port 8443 --check-http "+long[:len(long)-1]+"b", exitOK, "-port-8443 added")
	c.step("service add tcp://10.9.0.103:80 --check-port 8443 --check-http "+long, exitOK, "tcp://10.9.0.103:80 added\n")
}

func TestUsualForms(t *testing.T) {
	c := newCLI(t)
	c.must(smallTable, "apply", "-f", "-")
	c.want("members list", c.must("", "members", "-o", "name"), c.must("", "members", "list", "-o", "name"))
	c.step("destination drain web 10.9.0.22", exitOK, "10.9.0.22 in tcp://10.9.0.100:80 is drained\n")
	c.step("destination undrain web 10.9.0.22", exitOK, "10.9.0.22 in tcp://10.9.0.100:80 is not drained")
	c.step("destination drain 10.9.0.21 10.9.0.22", exitUsage, "takes one server")
	c.step("destination drain web 10.9.0.22 --service web", exitUsage, "either SERVICE or --service")
	c.step("destination drain", exitUsage, "SERVER is missing")
	c.step("check tcp", exitUsage, "ADDRESS:PORT is missing")
	c.step("vip", exitUsage, "missing subcommand: list, add or delete")

	c.agent.status = api.Status{Faults: []api.Fault{{Severity: api.Note, Message: "down", Remedy: "see: ipvs-ha health"}}}
	c.step("status", exitOK, "note: down\n  see: ipvs-ha health\n")
}

func TestWithoutAnAgent(t *testing.T) {
	c := newCLI(t)
	dir, before := t.TempDir(), session.ThisHost
	t.Cleanup(func() { session.ThisHost = before })
	session.ThisHost = localagent.Host{Config: filepath.Join(dir, "config.yaml"), Socket: filepath.Join(dir, "api.sock")}
	t.Setenv("TMPDIR", dir)
	t.Setenv("XDG_CONFIG_HOME", dir)
	t.Setenv("IPVS_HA_API", "")
	c.step("status", exitFailed, "ipvs-ha: no agent answers at "+session.ThisHost.Socket+"\nto make this host a node, run: ipvs-ha setup\n")
	if _, errOut, _ := c.run("", "status", "--api", "unix://"+dir+"/other.sock"); strings.Count(errOut, "other.sock") != 1 || strings.Contains(errOut, "setup") {
		t.Errorf("another socket: %s", errOut)
	}
}

func TestLogout(t *testing.T) {
	c := newCLI(t)
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	known := logins.Clusters{Current: "lb", ByName: map[string]logins.Account{"lb": {Token: "iha1_x"}, "a": {SSH: "ssh://a"}, "b": {SSH: "ssh://b"}}}
	if err := known.Write(); err != nil {
		t.Fatal(err)
	}
	c.want("another cluster", "logged out of a\n", c.must("", "logout", "a"))
	c.step("logout", exitOK, "logged out of lb; the token stays valid")
	c.want("the rest", "CLUSTER  CURRENT  ADDRESSES\nb        no       ssh://b\n", c.must("", "cluster"))
	c.step("logout", exitUsage, "no current cluster")
	c.step("logout lb", exitUsage, `no cluster "lb"`)
}
