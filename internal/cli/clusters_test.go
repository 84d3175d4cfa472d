package cli

import (
	"context"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api/apiserver"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/clitest"
	"github.com/ipvs-ha/ipvs-ha/internal/model/access"
	"github.com/ipvs-ha/ipvs-ha/internal/model/secret"
)

// serveTokens also serves the fake agent of c to other machines, and returns the address.
func serveTokens(t *testing.T, c *cli) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	address := l.Addr().String()
	l.Close()
	shared, err := secret.Parse([]byte(strings.Repeat("x", secret.MinLength)))
	if err != nil {
		t.Fatal(err)
	}
	config, authority, err := shared.API()
	if err != nil {
		t.Fatal(err)
	}
	c.agent.authority = authority
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() {
		done <- apiserver.NewServer(c.agent, nil).RunRemote(ctx, netip.MustParseAddrPort(address), config)
	}()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	for deadline := time.Now().Add(10 * time.Second); ; {
		conn, err := net.Dial("tcp", address)
		if err == nil {
			conn.Close()
			return address
		}
		if time.Now().After(deadline) {
			t.Fatal(err)
		}
		time.Sleep(time.Millisecond) // between polls
	}
}

// TestLogin creates a token on a node, and then manages the cluster with it from another machine.
func TestLogin(t *testing.T) {
	c := newCLI(t)
	address := serveTokens(t, c)
	c.agent.status = clitest.AllWell
	c.must(smallTable, "apply", "-f", "-")
	token := c.must("", "token", "create", "ci", "--role", "operator", "--only", "10.9.0.64/27", "--address", address)
	home := t.TempDir()
	t.Setenv("XDG_CONFIG_HOME", home)
	t.Setenv("IPVS_HA_API", "")
	c.want("login", "logged in to lb as token ci (operator, only 10.9.0.64/27)\n", c.must(token, "login", "-"))
	if info, err := os.Stat(filepath.Join(home, "ipvs-ha", "clusters.yaml")); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the file of clusters: %v, %v", info, err)
	}
	c.must("", "login", strings.TrimSpace(token), "--name", "other")
	c.want("cluster", "CLUSTER  CURRENT  ADDRESSES\nlb       no       "+address+"\nother    yes      "+address+"\n", c.must("", "cluster"))
	c.must("", "cluster", "lb")
	if out := c.must("", "get"); !strings.Contains(out, "tcp://10.9.0.100:80") {
		t.Errorf("get: %s", out)
	}
	// plan and apply replace only the token's scope.
	plan, _, code := c.run("services: [{service: \"tcp://10.9.0.65:80\", scheduler: rr, vip: false}]", "plan", "-f", "-", "--cluster", "other")
	if code != exitOK || strings.Contains(plan, "\n-") || !strings.Contains(plan, "+  - service: tcp://10.9.0.65:80") {
		t.Errorf("plan: exit %d\n%s", code, plan)
	}
	short, err := access.ParseCredential(token)
	if err != nil {
		t.Fatal(err)
	}
	short.Addresses[0] = address[:len(address)-3]
	for _, tt := range []struct{ args, says string }{
		{"transfer", "ipvs-ha: token ci (operator, only 10.9.0.64/27) may not do that: it needs the role operator for the whole cluster"},
		{"get --cluster none", `no cluster "none"; known clusters: lb, other`},
		{"get --cluster lb --api unix:///x", "are mutually exclusive"},
		{"get --api https://d1:7402", "needs a token in $IPVS_HA_TOKEN"},
		{"login iha1_x", "damaged"},
		{"login " + short.String(), "its checksum does not fit"},
		{"login x", "not a token"},
	} {
		if _, errOut, code := c.run("", strings.Fields(tt.args)...); code == exitOK || !strings.Contains(errOut, tt.says) {
			t.Errorf("%s: exit %d, %s", tt.args, code, errOut)
		}
	}

	// Another cluster has the same name.
	c.must(token, "login", "-")
	elsewhere := access.Credential{Secret: access.NewSecret(), Addresses: []string{"127.0.0.2:1"}}
	edit(t, filepath.Join(home, "ipvs-ha", "clusters.yaml"), "", strings.TrimSpace(token), elsewhere.String())
	if _, errOut, code := c.run(token, "login", "-"); code != exitFailed || !strings.Contains(errOut, "whose token would be lost") {
		t.Errorf("login under the name of another cluster: exit %d, %s", code, errOut)
	}
	c.must(token, "login", "-", "--name", "lb")

	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	t.Setenv("IPVS_HA_TOKEN", token)
	c.must("", "get")
	c.must("", "get", "--api", "https://"+address)
}

func TestTokens(t *testing.T) {
	t.Setenv("TZ", "UTC")
	c := newCLI(t)
	created := time.Unix(1e9, 0).Local().Format(time.DateTime + " MST")
	zone := strings.Repeat(" ", len(created)-len(time.DateTime))
	c.must("", "token", "create", "ci", "--role", "operator", "--only", "10.9.0.64/26,fwmark://7", "--address", "d1:7402")
	c.want("list", `TOKEN  ROLE      ONLY                     CREATED`+zone+`              BY   EXPIRES
ci     operator  10.9.0.64/26,fwmark://7  `+created+`  ann  -
`, c.must("", "token", "list"))
	c.want("revoke", "token ci is revoked\n", c.must("", "token", "revoke", "ci"))
	c.must("", "token", "create", "ci", "--role", "read", "--expires", "90d")
	for _, token := range c.agent.tokens {
		if left := time.Until(token.Expires); left < 89*24*time.Hour || left > 90*24*time.Hour {
			t.Errorf("the token expires in %s", left)
		}
	}
	for args, says := range map[string]string{
		"create x":                                 "--role",
		"create x --role root":                     "must be read, operator or admin",
		"create X --role read":                     "must have 1 to 63",
		"create x --role read --only 10.9.0.1":     "cannot be limited",
		"create x --role operator --only web":      "web",
		"create x --role read --expires 5":         "12h or 90d",
		"create x --role read --expires 99999999d": "12h or 90d",
		"create x --role read --address d1 ":       "HOST:PORT",
		"create x --role read --expires -5h":       "12h or 90d",
	} {
		if _, errOut, code := c.run("", append([]string{"token"}, strings.Fields(args)...)...); code == exitOK || !strings.Contains(errOut, says) {
			t.Errorf("token %s: exit %d, %s", args, code, errOut)
		}
	}
}
