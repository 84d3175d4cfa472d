package cli

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/configs"
)

const tableOfTeams = `checks:
  shop: {http: {headers: {Authorization: shop-password}}}
  mail: {tcp: {send: mail-password}}
  both: {exec: {run: sql, args: [both-password]}}
  spare: {http: {path: /spare-password}}
services:
- {service: "tcp://10.9.0.65:80", name: shop, checks: [shop, both], destinations: ["10.9.0.21:80"]}
- {service: "tcp://10.9.0.100:25", name: mail, checks: [both], destinations: [{address: "10.9.0.22:25", checks: [mail]}]}
`

// loginAs creates a token with these flags, and returns the flag that uses it.
func (c *cli) loginAs(address string, flags ...string) string {
	token := c.must("", append([]string{"token", "create", "ci", "--address", address}, flags...)...)
	c.t.Setenv("IPVS_HA_TOKEN", strings.TrimSpace(token))
	return "--api=https://" + address
}

func TestGrantDecidesWhichValuesAreWithheld(t *testing.T) {
	for flags, want := range map[string]string{
		"--role read":                         "",
		"--role operator --only 10.9.0.64/28": "shop",
		"--role operator --only 10.9.0.96/28": "mail",
		"--role operator":                     "shop mail both spare",
		"--role admin":                        "shop mail both spare",
	} {
		t.Run(flags, func(t *testing.T) {
			c := newCLI(t)
			c.must(tableOfTeams, "apply", "-f", "-")
			token := c.loginAs(serveTokens(t, c), strings.Fields(flags)...)

			for _, command := range []string{"get", "get -o json", "get --stale", "history 1", "history 1 -o json"} {
				out := c.must("", append(strings.Fields(command), token)...)
				for _, check := range []string{"shop", "mail", "both", "spare"} {
					if sees := strings.Contains(out, check+"-password"); sees != strings.Contains(want, check) {
						t.Errorf("%s shows the values of %s: %t\n%s", command, check, sees, out)
					}
				}
			}
		})
	}
}

func TestLimitedTokenWorksWithWithheldValues(t *testing.T) {
	c := newCLI(t)
	c.must(tableOfTeams, "apply", "-f", "-")
	c.must("", "service", "set", "mail", "--check-http", "/health-check")
	checks := c.agent.table.Checks()
	token := c.loginAs(serveTokens(t, c), "--role", "operator", "--only", "10.9.0.64/28")

	c.must("", "service", "set", "shop", "--check-http", "/health-check", token)
	c.must("", "service", "set", "shop", "--checks", "mail", token)
	read := c.must("", "get", token)
	if strings.Contains(read, "mail-password") {
		t.Errorf("naming another team's check reveals it:\n%s", read)
	}

	edited := strings.Replace(read, "10.9.0.21:80", "10.9.0.23:80", 1)
	if out := c.must(edited, "plan", "-f", "-", token); !strings.Contains(out, "10.9.0.23:80") {
		t.Errorf("plan: %s", out)
	}
	c.must(edited, "apply", "-f", "-", token)
	if out := c.must("", "get", token); !strings.Contains(out, "10.9.0.23:80") || !c.agent.table.Checks().Equal(checks) {
		t.Errorf("after the apply:\n%s", out)
	}

	// The file from which the table was made has the true values.
	file := filepath.Join(t.TempDir(), "table.yaml")
	whole, err := configs.FormatTable(c.agent.table.Document(), "yaml")
	if err == nil {
		err = os.WriteFile(file, bytes.Replace(whole, []byte("10.9.0.23:80"), []byte("10.9.0.24:80"), 1), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	screen, code := c.onTerminal([]func() string{say("y\n")}, "apply", "-f", file, token)
	if code != 0 || !strings.Contains(screen, "10.9.0.24:80") || !c.agent.table.Checks().Equal(checks) {
		t.Errorf("apply on a terminal: exit %d, %s", code, screen)
	}

	changed := strings.Replace(edited, "run: sql", "run: other", 1)
	if _, errOut, code := c.run(changed, "apply", "-f", "-", token); code == 0 || !strings.Contains(errOut, "may not change the settings") {
		t.Errorf("a changed check: exit %d, %s", code, errOut)
	}
}
