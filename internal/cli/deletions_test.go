package cli

import (
	"context"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
)

// A busyFake has clients on each port, and refuses a table file as an agent does.
type busyFake struct{ *fake }

func (f busyFake) unasked(p api.Proposal) (warnings []api.Warning, allowance int) {
	next, err := f.after(p)
	if err != nil || p.Replace == nil {
		return nil, 0
	}

	cutoffs := impact.Cutoffs(f.table, next)
	found := make([]impact.Seen, len(cutoffs))
	for i := range found {
		found[i].Clients = true
	}
	return append(impact.MissingKeys(f.table, next, *p.Replace), impact.LostClients(cutoffs, found)...), impact.Allowance(f.table, next, *p.Replace)
}

func (f busyFake) Plan(ctx context.Context, p api.Proposal) (api.Plan, error) {
	plan, err := f.fake.Plan(ctx, p)
	warnings, _ := f.unasked(p)
	plan.Warnings = append(plan.Warnings, warnings...)
	return plan, err
}

func (f busyFake) Write(ctx context.Context, w api.Write) (api.WriteResult, error) {
	warnings, allowance := f.unasked(api.Proposal{Replace: w.Replace, Only: w.Only})
	if len(warnings) > 0 && (w.AllowDeletes == nil || *w.AllowDeletes < allowance) {
		return api.WriteResult{}, impact.NeedsAllowance(warnings, allowance)
	}
	return f.fake.Write(ctx, w)
}

// newBusyCLI returns a cli whose agent is a busyFake with that table.
func newBusyCLI(t *testing.T, table string) *cli {
	c := newCLI(t)
	t.Setenv("IPVS_HA_API", "unix://"+serveAgent(t, busyFake{c.agent}))
	c.must(table, "apply", "-f", "-")
	return c
}

func serviceAt(key string) string {
	return "services: [{service: '" + key + "', destinations: [10.9.0.21]}]\n"
}

func TestApplyAsksBeforeItLosesClients(t *testing.T) {
	c := newBusyCLI(t, serviceAt("tcp://10.9.0.100:80,443"))
	typo := c.file(serviceAt("tcp://10.9.0.100:80,444"))
	c.step("plan -f "+typo, exitOK, "# apply refuses this in a script, unless you add --allow-deletes 1\n")
	c.step("apply --yes -f "+typo, exitFailed, "service tcp://10.9.0.100:80,443: the new table would take a port away")

	screen, code := c.onTerminal(nil, "apply", "-f", typo, "--allow-deletes", "0")
	if code != exitFailed || !strings.Contains(screen, "--allow-deletes 1") || strings.Contains(screen, "Apply?") {
		t.Errorf("on a terminal, with a limit: exit status %d\n%s", code, screen)
	}

	screen, code = c.onTerminal([]func() string{say("y\n")}, "apply", "-f", typo)
	if code != exitOK || !strings.Contains(screen, "warning: service tcp://10.9.0.100:80,443: ") {
		t.Errorf("on a terminal: exit status %d\n%s", code, screen)
	}
}

func TestApplyRefusesAFileWithoutAKey(t *testing.T) {
	const keys = "vips: [10.9.0.99, 10.9.0.100]\ngroups: {db: {vips: [10.9.0.98]}}\n"
	web := serviceAt("tcp://10.9.0.100:80")
	c := newBusyCLI(t, keys+web)
	file := c.file(web)
	c.step("plan -f "+file, exitOK, "# apply refuses this, unless you add --allow-deletes 2\n")
	if screen, code := c.onTerminal(nil, "apply", "-f", file); code != exitFailed || !strings.Contains(screen, "lacks the key groups") || strings.Contains(screen, "Apply?") {
		t.Errorf("on a terminal: exit status %d\n%s", code, screen)
	}
	c.step("apply --only 10.9.0.100 -f "+file, exitOK, "no change")
	for _, format := range []string{"yaml", "json"} {
		c.step("apply -f "+c.file(c.must("", "get", "-o", format)), exitOK, "no change")
	}

	t.Setenv("VISUAL", "cp "+file)
	if screen, code := c.onTerminal([]func() string{say("y\n")}, "edit"); code != exitOK || c.agent.table.ListsVIPs() {
		t.Errorf("edit: exit status %d\n%s", code, screen)
	}

	c.must(keys+web, "apply", "-f", "-")
	c.step("apply --no-vips -f "+c.file(serviceAt("tcp://10.9.0.100:81")), exitOK, "1 deleted")
}

func TestOnlyTheFlagHandsBusyVIPsOver(t *testing.T) {
	web := serviceAt("tcp://10.9.0.100:80")
	c := newBusyCLI(t, web)
	c.step("apply -f "+c.file("vips: []\n"+web), exitFailed, "away from its clients")
	c.step("apply --no-vips -f "+c.file(web), exitOK, "settings changed")
}

func TestIpvsadmRestoreSparesClients(t *testing.T) {
	c := newBusyCLI(t, serviceAt("tcp://10.9.0.100:80"))
	const other = "-A -t 10.9.0.100:81\n-a -t 10.9.0.100:81 -r 10.9.0.21\n"
	if _, errOut, code := c.run("-C\n"+other, "ipvsadm", "-R"); code == exitOK || !strings.Contains(errOut, "first run ipvs-ha service delete") {
		t.Errorf("after -C: exit status %d, %s", code, errOut)
	}
	c.must("-D -t 10.9.0.100:80\n"+other, "ipvsadm", "-R")
}
