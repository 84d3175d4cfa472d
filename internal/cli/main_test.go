package cli

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/cobra"
	"go.uber.org/goleak"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiserver"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/clitest"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/report"
	"github.com/ipvs-ha/ipvs-ha/internal/model/access"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// The exit statuses are spelled out here, because scripts rely on their numbers.
const (
	exitOK      = 0
	exitFailed  = 1
	exitUsage   = 2
	exitUnknown = 3
	exitPending = 4
	exitChanges = 7
)

// unlinked is the version of a program to which the linker has given none.
const unlinked = ""

func TestMain(m *testing.M) {
	if os.Getenv(runMain) != "" {
		Main(unlinked)
	}
	goleak.VerifyTestMain(m)
}

// fake is a cluster with one table. Its refusals are those of the table itself.
type fake struct {
	api.Agent // nil: no test reaches the other methods
	table     ipvs.Table
	former    ipvs.Table // at the previous revision
	history   []api.Revision
	revision  uint64
	small     bool // a log entry holds only one change
	nameless  bool // drains take no name, as in release 0.8.0
	races     int  // number of writes that another writer precedes
	pending   []api.PendingNode
	skipped   []string
	warnings  []api.Warning
	vips      *api.VIPChange
	refusal   error  // of writes only
	still     string // reason why a drained director is still active
	status    api.Status
	then      *api.Status // the status after the first change of a member; nil: the same
	passing   int         // number of status requests that return an outage first
	looks     int         // number of status requests
	err       error       // returned by every request
	writes    []api.Write
	drains    ipvs.Drains
	counts    []api.Connections // results of Connections; the last one stays
	counted   func()            // called for each count; may be nil
	asked     []string
	tokens    map[access.Secret]access.Token
	authority [32]byte
}

func (f *fake) Table(_ context.Context, stale bool) (api.TableView, error) {
	view := api.TableView{Table: f.table, Revision: f.revision, Node: "d2"}
	if stale {
		view.Stale, view.Age = true, 1500*time.Millisecond
	}
	return view, f.err
}

func (f *fake) Write(_ context.Context, w api.Write) (api.WriteResult, error) {
	f.writes = append(f.writes, w)
	if f.small && len(w.Changes) > 1 {
		return api.WriteResult{}, api.NewProblem(api.TooLarge, "too large")
	}
	if f.races > 0 {
		f.races--
		f.revision++
	}
	if f.err != nil {
		return api.WriteResult{}, f.err
	}
	if f.refusal != nil {
		return api.WriteResult{}, f.refusal
	}
	if w.IfRevision != nil && *w.IfRevision != f.revision {
		return api.WriteResult{}, api.NewProblem(api.Conflict, "the table is at another revision")
	}
	next, err := f.after(api.Proposal{Changes: w.Changes, Replace: w.Replace, Rollback: w.Rollback, Only: w.Only})
	if err != nil {
		return api.WriteResult{}, api.NewProblem(api.Invalid, err.Error())
	}
	if lost := f.table.Losses(next).Total(); w.AllowDeletes != nil && lost > *w.AllowDeletes {
		return api.WriteResult{}, api.NewProblem(api.Refused, fmt.Sprintf("%d services would be lost", lost))
	}
	result := api.WriteResult{Revision: f.revision, Pending: f.pending, Skipped: f.skipped, Warnings: f.warnings, VIPs: f.vips}
	if d := f.table.Difference(next); d != (ipvs.Difference{}) {
		f.former, f.table = f.table, next
		f.revision++
		result.Revision, result.Changed, result.Difference = f.revision, true, &d
	}
	return result, nil
}

// after returns the table that p leads to.
func (f *fake) after(p api.Proposal) (ipvs.Table, error) {
	switch {
	case p.Rollback != nil:
		return f.former, nil
	case p.Replace != nil:
		return p.Only.Replace(f.table, *p.Replace)
	}
	return f.table.Apply(p.Changes...)
}

func (f *fake) Plan(_ context.Context, p api.Proposal) (api.Plan, error) {
	next, err := f.after(p)
	if err != nil {
		return api.Plan{}, api.NewProblem(api.Invalid, err.Error())
	}
	return impact.Of(impact.TableOnly(f.table), impact.TableOnly(next)), f.err
}

func (f *fake) History(context.Context) ([]api.Revision, error) { return f.history, f.err }

func (f *fake) RevisionChange(_ context.Context, revision uint64) (api.TableChange, error) {
	f.asked = append(f.asked, fmt.Sprintf("revision %d", revision))
	return api.TableChange{Before: f.former.Document(), After: f.table.Document()}, f.err
}

func (f *fake) Confirm(_ context.Context, revision uint64) error {
	f.asked = append(f.asked, fmt.Sprintf("confirm %d", revision))
	return f.err
}

func (f *fake) Status(context.Context) (api.Status, error) {
	f.looks++
	if f.looks <= f.passing {
		return outage, f.err
	}
	return f.status, f.err
}

// Typical states of a cluster with faults.
var (
	degraded = api.Status{
		Cluster: "lb", Leader: "d1", Revision: 12, Services: 3, VIPCount: 2, Serving: &api.Serving{Node: "d1", Seconds: 7300, Cause: "took over from d2: an operator asked for it"},
		Faults: []api.Fault{
			{Code: "unreachable", Severity: api.Attention, Nodes: []string{"d2"}, Message: "cannot be reached", Remedy: "start the agent there"},
			{Code: "no-scheduler", Severity: api.Attention, Nodes: []string{"d1", "d3"}, Object: "tcp://10.9.0.1:80", Message: "no scheduler"},
			{Code: "two-voters", Severity: api.Note, Message: "with two voters there is no failover", Remedy: "add a witness"},
		},
		Nodes: []api.NodeStatus{
			{Name: "d1", Role: api.RoleDirector, State: api.StateActive, Serving: &api.Serving{Node: "d1"}, AppliedRevision: 11},
			{Name: "d2", Role: api.RoleDirector, State: api.StateUnreachable, Errors: []api.ObjectError{{Message: "no answer"}}},
		},
	}
	outage = api.Status{
		Cluster: "lb", Leader: "d1", Services: 3, VIPCount: 2,
		Faults: []api.Fault{
			{Code: "no-ipvs", Severity: api.Outage, Blocks: true, Nodes: []string{"d1", "d2"}, Message: "the kernel has no IPVS", Remedy: "run modprobe ip_vs", Impact: "NOBODY SERVES"},
			{Code: "drained", Severity: api.Note, Nodes: []string{"d2"}, Message: "drained by the operator"},
		},
		Nodes: []api.NodeStatus{{Name: "d1", Role: api.RoleDirector, State: api.StateActive}, {Name: "d2", Role: api.RoleDirector, State: api.StateStandby}},
	}
)

func (f *fake) Events(_ context.Context, q api.EventQuery) (api.Events, error) {
	f.asked = append(f.asked, fmt.Sprintf("events %q %d", q.Node, q.Limit))
	return api.Events{
		Events: []api.Event{
			{Time: time.Unix(1e9, 0).UTC(), Node: "d1", Kind: "stopping", Cause: "asked to"},
			{
				Time: time.Unix(1e9, 5e6).UTC(), Node: "d2", Kind: "active", Term: 7, Cause: "d1 gave leadership to this node", From: "lease ended",
				Steps: []api.Step{{Name: "elected", MS: 3}, {Name: "VIPs up", MS: 4}}, TotalMS: 7,
			},
		},
		Silent: []api.SilentNode{{Node: "d3", Reason: "no answer"}},
	}, f.err
}

func (f *fake) Record(api.Event)  {}
func (f *fake) KnowsTokens() bool { return true }

func (f *fake) Health(_ context.Context, q api.HealthQuery) (api.HealthReport, error) {
	key := ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort("10.9.0.100:80"))
	down := api.ServerHealth{Service: key, Address: netip.MustParseAddrPort("10.9.0.21:80"), State: api.ServerDown, Check: "tcp", Reason: "connection refused", Flapping: true, Weight: 5}
	report := api.HealthReport{Node: "d1", Servers: []api.ServerHealth{down}, Count: api.HealthCount{Services: 1, Up: 1, Down: 1, States: api.ServerCounts{Up: 1, Down: 1}}}
	if q.Service != nil {
		report.Servers = append(report.Servers, api.ServerHealth{Service: key, Address: netip.MustParseAddrPort("10.9.0.22:80"), State: api.ServerUp, Check: "tcp", Reason: "timeout after 1s", Weight: 5, Serving: 5})
	}
	return report, nil
}

func (f *fake) Probe(_ context.Context, p api.Probe) (api.ProbeResult, error) {
	r := api.ProbeResult{Node: "d1", TookMS: 1.25, Steps: []api.ProbeStep{{AfterMS: 0.4, Text: "connected from 10.9.0.11:40312"}}}
	if p.Definition != nil {
		r.Reason = "status 404, want 200-299"
		return r, nil
	}
	r.Passing, r.Share = true, 100
	return r, nil
}

func (f *fake) Members(context.Context) ([]api.Member, error) {
	return []api.Member{
		{ID: "a1", Name: "d1", Address: "10.9.0.11:7400", Role: api.RoleDirector, Voter: true, Leader: true, Reachable: true},
		{ID: "b2", Name: "w", Address: "10.9.0.12:7400", Role: api.RoleWitness, Waiting: "for the operator"},
	}, f.err
}

func (f *fake) ask(what ...string) error {
	f.asked = append(f.asked, strings.Join(what, " "))
	return f.err
}

func (f *fake) RemoveMember(_ context.Context, node string) error { return f.ask("remove", node) }
func (f *fake) Configure(_ context.Context, node string, s api.MemberSettings) (api.MemberConfigured, error) {
	what := []string{"configure", node}
	if s.Drained != nil {
		what = append(what, fmt.Sprintf("drained=%t", *s.Drained))
	}
	if f.then != nil {
		f.status = *f.then
	}
	if s.Preference != nil {
		what = append(what, fmt.Sprintf("preference=%d", *s.Preference))
	}
	return api.MemberConfigured{StillActive: f.still}, f.ask(what...)
}

func (f *fake) Drains(context.Context) (list []api.DrainedServer, err error) {
	for _, d := range f.drains.List() {
		list = append(list, api.DrainedServer{Drain: d, Services: f.table.Covered(d.Target())})
	}
	return list, f.err
}

func (f *fake) DrainServer(_ context.Context, d ipvs.Drain) (api.DrainResult, error) {
	d.Since, d.By = time.Unix(1e9, 0), "ann"
	f.drains, _ = ipvs.DrainsOf(append(f.drains.List(), d)...)
	return api.DrainResult{Services: f.table.Covered(d.Target()), Pending: f.still, Warnings: f.warnings}, f.err
}

func (f *fake) UndrainServer(_ context.Context, t ipvs.Target) (api.DrainResult, error) {
	f.drains, _ = ipvs.DrainsOf(slices.DeleteFunc(slices.Clone(f.drains.List()), func(d ipvs.Drain) bool { return d.Target() == t })...)
	return api.DrainResult{Services: f.table.Covered(t)}, f.err
}

func (f *fake) Connections(context.Context, ipvs.Target) (api.Connections, error) {
	if f.counted != nil {
		f.counted()
	}
	c := f.counts[0]
	if len(f.counts) > 1 {
		f.counts = f.counts[1:]
	}
	if c.Node == "" {
		return c, api.NewProblem(api.NoLeader, "no director is active")
	}
	return c, nil
}

func (f *fake) Why(_ context.Context, q api.WhyQuery) (api.Why, error) {
	why := api.Why{Node: "d2", Client: q.Client}
	if q.Service != nil {
		why.Missing = "the kernel has too many connections"
		why.Services = []api.WhyService{{
			Service: *q.Service, Name: "web", Facts: []string{"d2 has 10.9.0.100"},
			Causes: []api.Cause{{Code: api.CauseWeight, Message: "10.9.0.21:80 has weight 0", Remedy: "set another one"}},
		}}
	}
	return why, f.err
}

func (f *fake) ReplaceMember(_ context.Context, node string) error { return f.ask("replace", node) }
func (f *fake) Transfer(_ context.Context, node string) error      { return f.ask("transfer", node) }
func (f *fake) Reconcile(context.Context) error                    { return f.ask("reconcile") }

func (f *fake) Tokens(context.Context) ([]api.Token, error) {
	var list []api.Token
	for _, t := range f.tokens {
		list = append(list, api.Token{Token: t})
	}
	return list, f.err
}

func (f *fake) CreateToken(_ context.Context, t api.NewToken) (access.Credential, error) {
	c := access.NewCredential(f.authority, t.Addresses)
	f.tokens = map[access.Secret]access.Token{c.Secret: {Name: t.Name, Role: t.Role, Only: t.Only, Expires: t.Expires, Created: time.Unix(1e9, 0), By: "ann"}}
	return c, f.err
}

func (f *fake) RevokeToken(_ context.Context, name string) error { return f.ask("revoke", name) }

func (f *fake) FindToken(c access.Credential) (api.Token, bool) {
	t, found := f.tokens[c.Secret]
	return api.Token{Token: t}, found
}

const smallTable = `services:
  - service: tcp://10.9.0.100:80
    name: "web"
    scheduler: wrr
    persistence: {timeout: 5m, netmask: 255.255.255.0}
    destinations:
      - {address: "10.9.0.21:80", forward: droute, weight: 1}
      - {address: "10.9.0.22:80", forward: tunnel, weight: 2, upper: 9, tunnel: {type: gue, port: 6080}}
`

// cli runs command lines against a fake agent.
type cli struct {
	t      *testing.T
	agent  *fake
	socket string
}

func newCLI(t *testing.T) *cli {
	t.Helper()
	agent := &fake{}
	c := &cli{t: t, agent: agent, socket: serveAgent(t, agent)}
	t.Setenv("IPVS_HA_API", "unix://"+c.socket)
	t.Setenv("NO_COLOR", "1")
	return c
}

// serveAgent serves the API of agent until the test ends, and returns the path of its socket.
func serveAgent(t *testing.T, agent api.Agent) (socket string) {
	t.Helper()
	socket = filepath.Join(t.TempDir(), "api.sock")
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- apiserver.NewServer(agent, nil).Run(ctx, socket) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	for deadline := time.Now().Add(10 * time.Second); ; {
		conn, err := net.Dial("unix", socket)
		if err == nil {
			conn.Close()
			break
		}
		if time.Now().After(deadline) {
			t.Fatal(err)
		}
		time.Sleep(time.Millisecond) // between polls
	}
	return socket
}

// run runs a command line, and returns its output and exit status.
func (c *cli) run(in string, args ...string) (out, errOut string, code int) {
	var stdout, stderr bytes.Buffer
	code = run(c.t.Context(), unlinked, args, strings.NewReader(in), &stdout, &stderr)
	return stdout.String(), stderr.String(), code
}

// must runs a command that has to succeed, and returns its standard output.
func (c *cli) must(in string, args ...string) string {
	c.t.Helper()
	out, errOut, code := c.run(in, args...)
	if code != exitOK {
		c.t.Fatalf("ipvs-ha %s: exit %d, %s", strings.Join(args, " "), code, errOut)
	}
	return out
}

func (c *cli) want(what, want, got string) {
	c.t.Helper()
	if diff := cmp.Diff(want, got); diff != "" {
		c.t.Errorf("%s (-want +got)\n%s", what, diff)
	}
}

func TestApplyAndGet(t *testing.T) {
	c := newCLI(t)
	c.want("apply", "revision 1: 1 service added, 0 changed, 0 deleted\n", c.must(smallTable, "apply", "-f", "-"))
	yaml := c.must("", "get")
	c.want("get", "# revision 1\n"+smallTable, yaml)
	c.want("get -o ipvsadm", `-A -t 10.9.0.100:80 -s wrr -p 300 -M 255.255.255.0
-a -t 10.9.0.100:80 -r 10.9.0.21:80 -g -w 1
-a -t 10.9.0.100:80 -r 10.9.0.22:80 -i -w 2 --tun-type gue --tun-port 6080 --tun-nocsum -x 9
`, c.must("", "get", "-o", "ipvsadm"))

	// apply reads the output of get.
	before := c.agent.table
	for _, format := range []string{"yaml", "json"} {
		file := filepath.Join(t.TempDir(), "table")
		if err := os.WriteFile(file, []byte(c.must("", "get", "-o", format)), 0o600); err != nil {
			t.Fatal(err)
		}
		c.must("", "apply", "-f", file)
		if !c.agent.table.Equal(before) {
			t.Errorf("-o %s lost something", format)
		}
	}
	_, errOut, _ := c.run("", "get", "--stale")
	c.want("get --stale", "copy of d2 at revision 1; last contact with a leader 1.5s ago\n", errOut)
	c.must(smallTable, "apply", "-f", "-", "--no-vips")
	c.want("get after apply --no-vips", "# revision 2\nvips: []\n"+smallTable, c.must("", "get"))
	c.must("groups: {web: {vips: [10.9.0.7]}, edge: {vips: [192.0.2.6], everywhere: true}}\n"+smallTable, "apply", "-f", "-", "--no-vips")
	if table := c.agent.table; len(table.OwnedVIPs()) > 0 || len(table.Anycast()) != 1 {
		t.Errorf("after apply --no-vips, the directors take %v, and announce %v", table.OwnedVIPs(), table.Anycast())
	}
}

func TestPlan(t *testing.T) {
	c := newCLI(t)
	plan := func(table string, want int, says string) {
		t.Helper()
		before, writes := c.agent.table, len(c.agent.writes)
		out, errOut, code := c.run(table, "plan", "-f", "-", "--exit-code")
		if code != want || errOut != "" {
			t.Errorf("exit %d, %q, want %d", code, errOut, want)
		}
		c.want("plan", says, out)
		if !c.agent.table.Equal(before) || len(c.agent.writes) > writes {
			t.Error("plan changed something")
		}
	}
	plan("services: []\n", exitOK, "# revision 0: no changes\n")
	plan("timeouts: {udp: 5m}\nvips: []\nservices: []\n", exitChanges, "+timeouts: {udp: 5m}\n+vips: []\n# revision 0: settings changed\n")
	c.must(smallTable+"  - service: fwmark://7\n", "apply", "-f", "-")
	plan(c.must("", "get", "-o", "json"), exitOK, "# revision 1: no changes\n")
	const next = `sync: {id: 7}
services:
  - service: udp://10.9.0.100:53
    destinations: [{address: "10.9.0.21:53"}]
  - service: tcp://10.9.0.100:80
    name: "web"
    scheduler: wrr
    destinations:
      - {address: "10.9.0.23:80"}
      - {address: "10.9.0.21:80", weight: 0}
      - {address: "10.9.0.22:80", forward: tunnel, weight: 2, upper: 9, tunnel: {type: gue, port: 6080}}
`
	plan(next, exitChanges, `+sync: {enabled: true, id: 7}
   - service: tcp://10.9.0.100:80
-    persistence: {timeout: 5m, netmask: 255.255.255.0}
-      - {address: "10.9.0.21:80", forward: droute, weight: 1}
+      - {address: "10.9.0.21:80", forward: droute, weight: 0}
+      - {address: "10.9.0.23:80", forward: droute, weight: 1}
+  - service: udp://10.9.0.100:53
+    scheduler: wlc
+    destinations:
+      - {address: "10.9.0.21:53", forward: droute, weight: 1}
-  - service: fwmark://7
-    scheduler: wlc
# warning: service tcp://10.9.0.100:80: the change removes the persistence, so a client's connections may go to different servers; if that is a mistake, include persistence, because settings that are left out are not kept
# revision 1: settings changed, 1 service added, 1 changed, 1 deleted
`)
	c.must(next, "apply", "-f", "-", "--if-revision", "1")
	plan(next, exitOK, "# revision 2: no changes\n")
	plan("sync: {id: 7}\nservices: []\n", exitChanges, `-  - service: tcp://10.9.0.100:80
-    name: "web"
-    scheduler: wrr
-    destinations:
-      - {address: "10.9.0.21:80", forward: droute, weight: 0}
-      - {address: "10.9.0.22:80", forward: tunnel, weight: 2, upper: 9, tunnel: {type: gue, port: 6080}}
-      - {address: "10.9.0.23:80", forward: droute, weight: 1}
-  - service: udp://10.9.0.100:53
-    scheduler: wlc
-    destinations:
-      - {address: "10.9.0.21:53", forward: droute, weight: 1}
# apply refuses this in a script, unless you add --allow-deletes 2
# revision 2: 0 services added, 0 changed, 2 deleted; VIP 10.9.0.100 removed
`)
	c.want("plan --summary", "# revision 2: settings changed, 0 services added, 2 changed, 0 deleted\n", c.must(smallTable+"  - service: udp://10.9.0.100:53\n", "plan", "-f", "-", "--summary"))
	var got struct {
		Revision      uint64
		Changed       bool
		Difference    ipvs.Difference
		Before, After ipvs.Document
	}
	if err := json.Unmarshal([]byte(c.must(strings.Replace(next, "weight: 0", "weight: 5", 1), "plan", "-f", "-", "-o", "json")), &got); err != nil {
		t.Fatal(err)
	}
	if got.Revision != 2 || !got.Changed || got.Difference.Changed != 1 || len(got.Before.Services) != 1 || got.After.Services[0].Destinations[0].Weight != 5 {
		t.Errorf("plan -o json: %+v", got)
	}
}

func TestPlanOfChecks(t *testing.T) {
	c := newCLI(t)
	const table = `checks:
  old: {tcp: {}}
  web: {http: {path: /}}
services:
  - service: tcp://10.9.0.100:80
    checks: [web]
    destinations:
      - {address: "10.9.0.21:80"}
      - {address: "10.9.0.22:80"}
`
	c.must(table, "apply", "-f", "-")
	next := strings.NewReplacer("path: /", "path: /healthz", "  old: {tcp: {}}\n", "", "[web]", "[ping, web]\n    health: {quorum: 1}",
		`.22:80"`, `.22:80", checks: [], backup: true`).Replace(table)
	out, _, code := c.run(next, "plan", "-f", "-", "--exit-code")
	c.want("plan", `-  old: {tcp: {}}
-  web: {http: {path: "/"}}
+  web: {http: {path: "/healthz"}}
   - service: tcp://10.9.0.100:80
-    checks: [web]
-      - {address: "10.9.0.22:80", forward: droute, weight: 1}
+    checks: [ping, web]
+    health: {quorum: 1}
+      - {address: "10.9.0.22:80", forward: droute, weight: 1, checks: [], backup: true}
# warning: service tcp://10.9.0.100:80: the change removes the health checks of the server 10.9.0.22:80, so a failure there goes unnoticed; if that is a mistake, include the server's checks, because settings that are left out are not kept
# revision 1: settings changed, 0 services added, 1 changed, 0 deleted
`, out)
	if code != exitChanges {
		t.Errorf("exit %d, want %d", code, exitChanges)
	}
}

func TestServiceAndDestination(t *testing.T) {
	c := newCLI(t)
	steps := []struct {
		args string
		want string // the resulting table
	}{
		{"service add tcp://10.9.0.100:80 --scheduler sh --flags sh-port,sh-fallback --persistence-timeout 5m --netmask 255.255.255.0 --name web", `
  - service: tcp://10.9.0.100:80
    name: "web"
    scheduler: sh
    persistence: {timeout: 5m, netmask: 255.255.255.0}
    flags: [sh-fallback, sh-port]
`},
		{"service set tcp://10.9.0.100:80 --scheduler wrr --flags=", `
  - service: tcp://10.9.0.100:80
    name: "web"
    scheduler: wrr
    persistence: {timeout: 5m, netmask: 255.255.255.0}
`},
		{"service set tcp://10.9.0.100:80 --netmask= --comment hello", `
  - service: tcp://10.9.0.100:80
    name: "web"
    comment: "hello"
    scheduler: wrr
    persistence: {timeout: 5m}
`},
		{"destination add tcp://10.9.0.100:80 10.9.0.21:80", `
  - service: tcp://10.9.0.100:80
    name: "web"
    comment: "hello"
    scheduler: wrr
    persistence: {timeout: 5m}
    destinations:
      - {address: "10.9.0.21:80", forward: droute, weight: 1}
`},
		{"service set tcp://10.9.0.100:80 --persistence-timeout 0 --name= --comment=", `
  - service: tcp://10.9.0.100:80
    scheduler: wrr
    destinations:
      - {address: "10.9.0.21:80", forward: droute, weight: 1}
`},
		{"destination set tcp://10.9.0.100:80 10.9.0.21:80 --forward tunnel --tunnel-type gue --tunnel-port 6080 --tunnel-checksum csum --upper 9 --lower 5", `
  - service: tcp://10.9.0.100:80
    scheduler: wrr
    destinations:
      - {address: "10.9.0.21:80", forward: tunnel, weight: 1, upper: 9, lower: 5, tunnel: {type: gue, port: 6080, checksum: csum}}
`},
		{"destination set tcp://10.9.0.100:80 10.9.0.21:80 --weight 0 --name a", `
  - service: tcp://10.9.0.100:80
    scheduler: wrr
    destinations:
      - {address: "10.9.0.21:80", name: "a", forward: tunnel, weight: 0, upper: 9, lower: 5, tunnel: {type: gue, port: 6080, checksum: csum}}
`},
		{"destination set tcp://10.9.0.100:80 10.9.0.21:80 --forward droute", `
  - service: tcp://10.9.0.100:80
    scheduler: wrr
    destinations:
      - {address: "10.9.0.21:80", name: "a", forward: droute, weight: 0, upper: 9, lower: 5}
`},
		{"destination delete tcp://10.9.0.100:80 10.9.0.21:80", `
  - service: tcp://10.9.0.100:80
    scheduler: wrr
`},
		{"service add fwmark6://7 --persistence-timeout 60 --prefix 64", `
  - service: tcp://10.9.0.100:80
    scheduler: wrr
  - service: fwmark6://7
    scheduler: wlc
    persistence: {timeout: 1m, prefix: 64}
`},
		{"service delete fwmark6://7", `
  - service: tcp://10.9.0.100:80
    scheduler: wrr
`},
		{"service set tcp://10.9.0.100:80 --vip=false", `
  - service: tcp://10.9.0.100:80
    vip: false
    scheduler: wrr
`},
		{"service set tcp://10.9.0.100:80 --scheduler rr", `
  - service: tcp://10.9.0.100:80
    vip: false
    scheduler: rr
`},
		{"service set tcp://10.9.0.100:80 --vip=true --scheduler wrr", `
  - service: tcp://10.9.0.100:80
    scheduler: wrr
`},
		{"service add udp://10.9.0.100:53 --vip=false", `
  - service: tcp://10.9.0.100:80
    scheduler: wrr
  - service: udp://10.9.0.100:53
    vip: false
    scheduler: wlc
`},
		{"service delete udp://10.9.0.100:53", `
  - service: tcp://10.9.0.100:80
    scheduler: wrr
`},
		{"service delete tcp://10.9.0.100:80", " []\n"},
	}
	for _, step := range steps {
		c.must("", strings.Fields(step.args)...)
		_, got, _ := strings.Cut(c.must("", "get"), "\n")
		c.want(step.args, "services:"+step.want, got)
	}
}

// TestWritesSayWhatChanged checks that each write prints one line, with the old and the new value
// of an edit.
func TestWritesSayWhatChanged(t *testing.T) {
	c := newCLI(t)
	const web, first = "tcp://10.9.0.100:80", "tcp://10.9.0.100:80 10.9.0.21:80"
	for _, step := range []struct{ args, says string }{
		{"service add " + web, "revision 1: " + web + " added"},
		{"service set " + web + " -s wrr --persistence-timeout 5m --vip=false", "revision 2: " + web + ": persistence none -> {timeout:5m}, scheduler wlc -> wrr, vip true -> false"},
		{"service set " + web + " -s wrr", "no change: revision 2"},
		{"destination add " + first + " --weight 2", "revision 3: " + first + " added"},
		{"destination set " + first + " --weight 0", "revision 4: " + first + ": weight 2 -> 0"},
		{"destination set " + first + " --weight 0", "no change: revision 4"},
		{"destination set " + first + " --upper 9 --lower 5 --name a", "revision 5: " + first + ": lower 0 -> 5, name none -> a, upper 0 -> 9"},
		{"destination set " + first + " --upper 0", "revision 6: " + first + ": lower 5 -> 0, upper 9 -> 0"},
		{"destination delete " + first, "revision 7: " + first + " deleted"},
		{"service delete " + web, "revision 8: " + web + " deleted; to undo this, run: ipvs-ha rollback"},
		{"service add " + web + " -o json", `{
  "revision": 9,
  "changed": true,
  "difference": {
    "settings": false,
    "added": 1,
    "changed": 0,
    "deleted": 0
  },
  "pending": []
}`},
	} {
		c.want(step.args, step.says+"\n", c.must("", strings.Fields(step.args)...))
	}
}

// TestSetMeetsOtherWriters checks that an edit is retried if the table has changed since the read.
func TestSetMeetsOtherWriters(t *testing.T) {
	c := newCLI(t)
	c.must(smallTable, "apply", "-f", "-")
	c.agent.races = 2
	c.must("", "destination", "set", "tcp://10.9.0.100:80", "10.9.0.21:80", "--weight", "5")
	if n := len(c.agent.writes) - 1; n != 3 {
		t.Errorf("%d writes, want 3", n)
	}
	c.agent.races = 1000
	if _, errOut, code := c.run("", "service", "set", "tcp://10.9.0.100:80", "-s", "rr"); code != exitFailed {
		t.Errorf("exit %d, %s", code, errOut)
	}
}

func TestWriteOptions(t *testing.T) {
	c := newCLI(t)
	c.agent.revision = 7
	c.must(smallTable, "apply", "-f", "-", "--if-revision", "7", "--wait", "leader")
	w := c.agent.writes[0]
	if w.IfRevision == nil || *w.IfRevision != 7 || w.Wait != api.WaitLeader {
		t.Errorf("arrived: %+v", w)
	}
	if _, _, code := c.run(smallTable, "apply", "-f", "-", "--if-revision", "7"); code != exitFailed {
		t.Errorf("an old revision exits %d", code)
	}
	c.must("", "service", "add", "fwmark://1")
	if w := c.agent.writes[2]; w.IfRevision != nil || w.Wait != api.WaitAll {
		t.Errorf("defaults: %+v", w)
	}
}

func TestPendingKernels(t *testing.T) {
	c := newCLI(t)
	c.agent.pending = []api.PendingNode{{Node: "d2", Reason: "no scheduler mh"}, {Node: "d3", Reason: "not in time"}}
	_, errOut, code := c.run(smallTable, "apply", "-f", "-")
	if code != exitPending {
		t.Errorf("exit %d, want %d", code, exitPending)
	}
	c.want("stderr", "ipvs-ha: revision 1 is committed, but not yet in every kernel:\n  d2: no scheduler mh\n  d3: not in time\n", errOut)
	c.agent.pending, c.agent.skipped = nil, []string{"d3"}
	_, errOut, code = c.run(smallTable, "apply", "-f", "-")
	c.want("stderr", "ipvs-ha: did not wait for directors that are unreachable or cannot write: d3\n", errOut)
	if code != exitOK {
		t.Errorf("exit %d with a director that cannot be reached, want %d", code, exitOK)
	}
}

func TestStatus(t *testing.T) {
	c := newCLI(t)
	for _, tt := range []struct {
		name, args string
		status     api.Status
		want       string
	}{
		{"all well", "status", clitest.AllWell, `lb: all is well
d1 has been serving for 4 min
last move, as logged 4 min ago: succeeded d2, whose lease ended

GROUP    VIPS                   STATE   OWNER  FOR  STANDBY
default  10.9.0.1 (and 1 more)  served  d1     0 s  director2.example

NODE               STATE    ELIGIBLE  REVISION  SYNC           VIPS
d1                 active   yes       12        master         1
director2.example  standby  yes       12        master+backup  0
w                  witness  -         12        -              -

table: revision 12, services: 3, virtual addresses: 2
`},
		{"more columns", "status -o wide", clitest.AllWell, `lb: all is well
d1 has been serving for 4 min
last move, as logged 4 min ago: succeeded d2, whose lease ended

GROUP    VIPS                   STATE   OWNER  FOR  STANDBY
default  10.9.0.1 (and 1 more)  served  d1     0 s  director2.example

NODE               ROLE      STATE    ELIGIBLE  PREFERENCE  RAFT      VOTER  REVISION  SYNC DAEMONS                              VIPS           FOREIGN  REPAIRED
d1                 director  active   yes       70          leader    yes    12        master on eth0 id 7                       1, fence open  1        3
director2.example  director  standby  yes       50          follower  yes    12        master on eth0 id 7, backup on eth0 id 7  0, fence shut  0        0
w                  witness   witness  -         -           follower  yes    12        -                                         -              0        0

clients of d1: not measured, because it runs an older release
clients of director2.example: not measured, because it runs an older release

table: revision 12, services: 3, virtual addresses: 2
d1: services not in the table: fwmark://7
`},
		{"a pair that has lost one", "status", degraded, `lb: 2 faults need attention; 1 note
d1 has been serving for 2 h
last move, as logged 2 h ago: took over from d2: an operator asked for it

GROUP    VIPS  STATE   OWNER  FOR  STANDBY
default  2     served  d1     0 s  -

attention: d2: cannot be reached
  remedy: start the agent there

attention: d1, d3: tcp://10.9.0.1:80: no scheduler

note: with two voters there is no failover
  remedy: add a witness

NODE  STATE        ELIGIBLE  REVISION  SYNC  VIPS
d1    active       no        11        -     -
d2    unreachable  no        -         -     -

table: revision 12, services: 3, virtual addresses: 2
`},
		{"nobody serves", "status", outage, `lb: NOBODY SERVES; 1 note
d1, d2: the kernel has no IPVS; run modprobe ip_vs

GROUP    VIPS  STATE       OWNER   FOR  STANDBY
default  2     not served  nobody  -    -

note: d2: drained by the operator

NODE  STATE        ELIGIBLE  REVISION  SYNC  VIPS
d1    not serving  no        0         -     -
d2    standby      no        0         -     -

table: revision 0, services: 3, virtual addresses: 2
`},
	} {
		c.agent.status = clitest.Judged(tt.status)
		got := c.must("", strings.Fields(tt.args)...)
		c.want(tt.name, tt.want, got)
		_, table, _ := strings.Cut(got, "\nNODE")
		for line := range strings.Lines(table) {
			if tt.args == "status" && len(line) > 80 {
				t.Errorf("%s: %d columns: %s", tt.name, len(line), line)
			}
		}
	}

	c.agent.status = degraded
	var got struct {
		Cluster, Leader string
		Revision        uint64
		Serving         api.Serving
		Faults          []api.Fault
		Nodes           []map[string]json.RawMessage
	}
	if err := json.Unmarshal([]byte(c.must("", "status", "-o", "json")), &got); err != nil {
		t.Fatal(err)
	}
	if got.Cluster != "lb" || got.Leader != "d1" || got.Revision != 12 || got.Serving.Node != "d1" || len(got.Faults) != 3 || len(got.Nodes) != 2 {
		t.Errorf("got %+v", got)
	}
	for _, key := range []string{"name", "role", "state", "eligible", "obstacles", "drained", "preference", "raft", "voter", "applied_revision", "sync_daemons", "foreign", "drift_repaired", "errors", "faults"} {
		if value := got.Nodes[1][key]; value == nil || string(value) == "null" {
			t.Errorf("%s of a node is %q", key, value)
		}
	}
}

// TestStatusCheck checks the output for monitoring.
func TestStatusCheck(t *testing.T) {
	before := report.RecheckDelay
	t.Cleanup(func() { report.RecheckDelay = before })
	report.RecheckDelay = time.Millisecond
	c := newCLI(t)
	for _, tt := range []struct {
		name    string
		status  api.Status
		passing int
		code    int
		want    string
	}{
		{"all well", clitest.AllWell, 0, exitOK, ""},
		{"a failover passes", clitest.AllWell, 1, exitOK, ""},
		{"nobody serves", outage, 0, exitFailed, "lb: NOBODY SERVES: d1, d2: the kernel has no IPVS; run modprobe ip_vs\n"},
		{"one is lost", degraded, 0, exitFailed, "lb: d2: cannot be reached; start the agent there\nlb: d1, d3: tcp://10.9.0.1:80: no scheduler\n"},
	} {
		c.agent.status, c.agent.passing, c.agent.looks = tt.status, tt.passing, 0
		out, errOut, code := c.run("", "status", "--check")
		c.want(tt.name, tt.want, out)
		if code != tt.code || errOut != "" {
			t.Errorf("%s: exit %d, want %d; stderr %q", tt.name, code, tt.code, errOut)
		}
	}
	if out, _, code := c.run("", "status", "--check", "-o", "json"); code != exitFailed || !strings.Contains(out, `"code": "unreachable"`) || strings.Contains(out, "two-voters") {
		t.Errorf("as JSON: exit %d, %s", code, out)
	}
}

func TestEvents(t *testing.T) {
	c := newCLI(t)
	out, errOut, _ := c.run("", "events", "-o", "wide", "--node", "d9", "--limit", "5")
	c.want("events", `TIME                      NODE  EVENT     CAUSE
2001-09-09T01:46:40.000Z  d1    stopping  asked to
2001-09-09T01:46:40.005Z  d2    active    term 7; d1 gave leadership to this node; lease ended -> elected 3 ms -> VIPs up 4 ms (total 7 ms)
`, out)
	c.want("what is missing", "no events from d3: no answer\n", errOut)
	c.want("asked", `events "d9" 5`, strings.Join(c.agent.asked, ", "))
}

func TestMembers(t *testing.T) {
	c := newCLI(t)
	c.agent.status = clitest.AllWell
	c.want("members", `NODE  ID  ADDRESS         ROLE      VOTER  LEADER  REACHABLE  JOIN BLOCKED BY
d1    a1  10.9.0.11:7400  director  yes    yes     yes        -
w     b2  10.9.0.12:7400  witness   no     no      no         for the operator
`, c.must("", "members"))
	for _, step := range []struct{ args, says string }{
		{"members remove d3", "d3 is removed"},
		{"members replace d3", "d3 is replaced"},
		{"transfer d1", "d1 serves already"},
		{"reconcile", "the kernel of every reachable director matches the table"},
		{"drain d1", "d1 is drained and not active"},
		{"undrain d1", "d1 is not drained any more"},
		{"prefer d2 70", "d2 has preference 70"},
	} {
		c.want(step.args, step.says+"\n", c.must("", strings.Fields(step.args)...))
	}
	for _, args := range [][]string{{"transfer"}, {"transfer", "d2"}} {
		if out := c.must("", args...); !strings.HasPrefix(out, "d1 serves, after ") { // according to the status
			t.Errorf("%v: %s", args, out)
		}
	}
	c.agent.still = "d2: its link is down\nd3: it cannot be reached"
	_, errOut, code := c.run("", "drain", "d1")
	c.want("drain that moves nothing", "ipvs-ha: d1 is drained but still active, because no other director can take over:\n  d2: its link is down\n  d3: it cannot be reached\n", errOut)
	if code != exitPending {
		t.Errorf("drain that moves nothing: exit %d, want %d", code, exitPending)
	}
	if diff := cmp.Diff([]string{
		"remove d3", "replace d3", "reconcile", "configure d1 drained=true", "configure d1 drained=false", "configure d2 preference=70",
		"transfer ", "transfer d2", "configure d1 drained=true",
	}, c.agent.asked); diff != "" {
		t.Errorf("(-want +got)\n%s", diff)
	}
}

func TestExitStatus(t *testing.T) {
	const service = "tcp://10.9.0.100:80"
	tests := []struct {
		name, args, in string
		err            error
		want           int
		says           string
	}{
		{name: "version", args: "version", want: exitOK},
		{name: "version as a flag", args: "--version", want: exitOK},
		{name: "help", args: "help", want: exitOK},
		{name: "unknown command", args: "frob", want: exitUsage, says: `unknown command "frob"`},
		{name: "mistyped command", args: "aply -f -", want: exitUsage, says: "did you mean apply?\n"},
		{name: "mistyped subcommand", args: "destination sett x --weight 1", want: exitUsage, says: "did you mean set?\n"},
		{name: "nothing", args: "", want: exitUsage, says: "missing subcommand"},
		{name: "no subcommand", args: "service", want: exitUsage, says: "service: missing subcommand"},
		{name: "unknown subcommand", args: "service frob", want: exitUsage, says: `unknown command "frob"`},
		{name: "unknown flag", args: "get --frob", want: exitUsage, says: "unknown flag"},
		{name: "bad number", args: "destination add " + service + " 10.9.0.21:80 --weight x", want: exitUsage, says: "--weight \"x\": must be a whole number from 0 to 2147483647\n"},
		{name: "large weight", args: "destination set " + service + " 10.9.0.21:80 -w 2147483648", want: exitUsage, says: "--weight \"2147483648\": must be a whole number from 0 to 2147483647\n"},
		{name: "octal weight", args: "destination set " + service + " 10.9.0.21:80 -w 010", want: exitUsage, says: "--weight \"010\": leading zeros are not allowed; write 10\n"},
		{name: "tunnel port", args: "destination set " + service + " 10.9.0.21:80 --tunnel-port 65536", want: exitUsage, says: "--tunnel-port \"65536\": must be a whole number from 0 to 65535\n"},
		{name: "prefix", args: "service add fwmark6://1 --persistence-timeout 5m --prefix 129", want: exitUsage, says: "--prefix \"129\": must be a whole number from 0 to 128\n"},
		{name: "revision", args: "apply -f - --if-revision x", want: exitUsage, says: "--if-revision \"x\": must be a whole number from 0 to 18446744073709551615\n"},
		{name: "limit", args: "events --limit x", want: exitUsage, says: "--limit \"x\": must be a whole number from 1 to 2000\n"},
		{name: "limit 0", args: "events --limit 0", want: exitUsage, says: "--limit \"0\": must be a whole number from 1 to 2000\n"},
		{name: "empty scheduler", args: "service add fwmark://1 --scheduler=", want: exitUsage, says: "--scheduler: unknown scheduler \"\"; must be one of dh, fo,"},
		{name: "unknown scheduler", args: "service add fwmark://1 --scheduler quick", want: exitUsage, says: "--scheduler: unknown scheduler \"quick\"; must be one of dh, fo,"},
		{name: "when-down", args: "service add fwmark://1 --when-down stop", want: exitUsage, says: "--when-down: \"stop\" is not auto, drain or remove"},
		{name: "remove-after", args: "service add fwmark://1 --remove-after soon", want: exitUsage, says: "--remove-after: "},
		{name: "netmask in words", args: "service add fwmark://1 --persistence-timeout 5m --netmask c", want: exitUsage, says: "--netmask \"c\": must be an IPv4 netmask such as 255.255.255.0"},
		{name: "netmask with a gap", args: "service add fwmark://1 --persistence-timeout 5m --netmask 255.0.255.0", want: exitUsage, says: "--netmask: 255.0.255.0 has a gap"},
		{name: "engine", args: "service add udp://10.9.0.1:53 --persistence-timeout 5m --engine http", want: exitUsage, says: "--engine \"http\": must be sip"},
		{name: "persistence in days", args: "service add fwmark://1 --persistence-timeout 40d", want: exitUsage, says: "--persistence-timeout: 40d is longer than the limit of 744h"},
		{name: "long persistence", args: "service add fwmark://1 --persistence-timeout 800h", want: exitUsage, says: "--persistence-timeout: 800h is longer than the limit of 744h"},
		{name: "long name", args: "service add fwmark://1 --name " + strings.Repeat("x", 65), want: exitUsage, says: "--name has 65 bytes, the limit is 64"},
		{name: "long comment", args: "destination set " + service + " 10.9.0.21:80 --comment " + strings.Repeat("x", 257), want: exitUsage, says: "--comment has 257 bytes, the limit is 256"},
		{name: "no unicast address", args: "service add tcp://224.0.0.1:80", want: exitUsage, says: "address 224.0.0.1 is not a unicast address"},
		{name: "missing argument", args: "service add", want: exitUsage, says: "service add: SERVICE is missing; usage: ipvs-ha service add SERVICE\n"},
		{name: "argument too many", args: "status now", want: exitUsage},
		{name: "no service", args: "service add 10.9.0.100:80", want: exitUsage, says: "must be tcp://ADDRESS:PORT"},
		{name: "bad address", args: "service add tcp://10.9.0.300:80", want: exitUsage, says: "\"10.9.0.300\" is not an IP address"},
		{name: "bad port", args: "service add tcp://10.9.0.100:70000", want: exitUsage, says: "port \"70000\" is not a number from 0 to 65535"},
		{name: "destination's port", args: "destination add " + service + " 10.9.0.21:x", want: exitUsage, says: "port \"x\" is not a number from 0 to 65535"},
		{name: "destination that is none", args: "destination add " + service + " 224.0.0.1:80", want: exitUsage, says: "destination \"224.0.0.1:80\": address 224.0.0.1 is not a unicast address"},
		{name: "destination by name", args: "destination add " + service + " web1:80", want: exitUsage, says: "host names are not accepted"},
		{name: "no destination", args: "destination add " + service + " 10.9.0.21:", want: exitUsage, says: "ADDRESS:PORT"},
		{name: "output", args: "get -o xml", want: exitUsage, says: "--output \"xml\": must be yaml, json, name or ipvsadm\n"},
		{name: "status output", args: "status -o text", want: exitUsage, says: "table, wide, json, yaml or name"},
		{name: "output of a write", args: "service delete fwmark://1 -o wide", want: exitUsage, says: "text, json or yaml"},
		{name: "mistyped flag", args: "destination set " + service + " 10.9.0.21:80 --wieght 0", want: exitUsage, says: "unknown flag: --wieght; did you mean --weight?\n"},
		{name: "watch a check", args: "status --check --watch", want: exitUsage, says: "are mutually exclusive"},
		{name: "edit in a script", args: "edit", want: exitUsage, says: "needs a terminal"},
		{name: "drain of a real server", args: "drain 10.9.0.21", err: api.NewProblem(api.NotFound, "no member is called 10.9.0.21"), want: exitFailed, says: "to drain a real server, run: ipvs-ha destination drain 10.9.0.21\n"},
		{name: "lower limit without an upper one", args: "destination set " + service + " 10.9.0.22:80 --upper 0 --lower 5", want: exitFailed, says: "lower: needs upper"},
		{name: "allowed deletes", args: "apply -f - --allow-deletes all", want: exitUsage, says: "--allow-deletes \"all\": must be a whole number from 0 to"},
		{name: "wait", args: "service delete fwmark://1 --wait some", want: exitUsage, says: "all, leader or none"},
		{name: "preference", args: "prefer d1 high", want: exitUsage, says: "prefer: \"high\": must be a whole number from 0 to 100\n"},
		{name: "negative preference", args: "prefer d1 -1", want: exitUsage, says: "prefer: \"-1\": must be a whole number from 0 to 100\n"},
		{name: "large preference", args: "prefer d1 101", want: exitUsage, says: "prefer: \"101\": must be a whole number from 0 to 100\n"},
		{name: "unknown flag of prefer", args: "prefer d1 -x", want: exitUsage, says: "unknown shorthand flag: 'x'"},
		{name: "no preference", args: "prefer d1", want: exitUsage, says: "prefer: PREFERENCE is missing; usage: ipvs-ha prefer NODE PREFERENCE\n"},
		{name: "timeout", args: "get --timeout 0s", want: exitUsage, says: "--timeout \"0s\": must be above 0 and at most 10m, for example 30s or 2m\n"},
		{name: "timeout without a unit", args: "get --timeout 5", want: exitOK},
		{name: "timeout in words", args: "get --timeout soon", want: exitUsage, says: "--timeout \"soon\": must be above 0"},
		{name: "long timeout", args: "get --timeout 601", want: exitUsage, says: "--timeout \"601\": must be above 0 and at most 10m"},
		{name: "api", args: "get --api http://localhost", want: exitUsage, says: "must be unix:///PATH"},
		{name: "forward", args: "destination add " + service + " 10.9.0.21:80 --forward fnat", want: exitUsage, says: "--forward"},
		{name: "flag name", args: "service add fwmark://1 --flags fast", want: exitUsage, says: "--flags"},
		{name: "vip", args: "service add tcp://10.9.0.1:80 --vip=maybe", want: exitUsage, says: "--vip \"maybe\": must be true or false\n"},
		{name: "vip of a mark", args: "service add fwmark://1 --vip=false", want: exitFailed, says: "vip: is for services with an address"},
		{name: "no file", args: "apply", want: exitUsage, says: "-f FILE is required"},
		{name: "no file to plan", args: "plan", want: exitUsage, says: "plan: -f FILE is required"},
		{name: "file as an argument", args: "plan table.yaml", want: exitUsage, says: "plan: unexpected argument \"table.yaml\"; did you mean -f table.yaml?\n"},
		{name: "plan of nonsense", args: "plan -f -", in: "services: 7", want: exitFailed, says: "standard input:1: services: want a list"},
		{name: "plan without a leader", args: "plan -f -", in: "services: []", err: api.NewProblem(api.NoLeader, "the cluster has no leader"), want: exitFailed, says: "ipvs-ha: the cluster has no leader\ncheck the nodes with: ipvs-ha status\n"},
		{name: "agent with both", args: "agent --dev --config x", want: exitUsage},
		{name: "recover without the dead", args: "recover --config x", want: exitUsage, says: "recover: --dead NODE"},
		{name: "agent with two configurations", args: "agent --dev --config x", want: exitUsage, says: "either --config FILE or --dev"},
		{name: "log level", args: "agent --dev --check --log-level loud", want: exitUsage, says: "--log-level"},
		{name: "log format", args: "agent --dev --check --log-format xml", want: exitUsage, says: "--log-format"},

		{name: "missing configuration", args: "agent --config /nonexistent.yaml", want: exitFailed, says: "/nonexistent.yaml"},
		{name: "recover's missing configuration", args: "recover --config /nonexistent.yaml --dead d2", want: exitFailed, says: "/nonexistent.yaml"},
		{name: "missing table", args: "apply -f /nonexistent.yaml", want: exitFailed, says: "/nonexistent.yaml"},
		{name: "empty table file", args: "apply -f -", want: exitFailed, says: "services: is missing"},
		{name: "unknown key", args: "apply -f -", in: "services:\n  - service: " + service + "\n    schedular: rr\n", want: exitFailed, says: "standard input:3: services[0].schedular: unknown key"},
		{name: "nobody there", args: "get --api unix:///nonexistent.sock", want: exitFailed, says: "is it running?"},
		{name: "missing service", args: "service set fwmark://9 -s rr", want: exitFailed, says: "no virtual service fwmark://9"},
		{name: "missing destination", args: "destination set " + service + " 10.9.0.9:80 -w 1", want: exitFailed, says: "no destination 10.9.0.9:80"},
		{name: "existing service", args: "service add " + service, want: exitFailed, says: "add " + service + ": the virtual service exists already\n"},
		{name: "weight -1", args: "destination set " + service + " 10.9.0.21:80 --weight -1", want: exitUsage, says: "--weight \"-1\": must be a whole number from 0 to 2147483647\n"},
		{name: "lower alone", args: "destination set " + service + " 10.9.0.21:80 --lower 5", want: exitFailed, says: "lower: needs upper"},
		{name: "netmask alone", args: "service add tcp://10.9.0.9:80 --netmask 255.0.0.0", want: exitFailed, says: "persistence.netmask: needs persistence.timeout"},
		{name: "two reasons", args: "service set " + service + " -s rr --flags sh-port,one-packet", want: exitFailed, says: "\n" + service + ": flags: one-packet is for udp"},
		{name: "no leader", args: "get", err: api.NewProblem(api.NoLeader, "the cluster has no leader"), want: exitFailed, says: "ipvs-ha: the cluster has no leader\nto see this node's own copy of the table, run: ipvs-ha get --stale\n"},
		{name: "refused", args: "members remove d1", err: api.NewProblem(api.Refused, "the last voter"), want: exitFailed, says: "ipvs-ha: the last voter\n"},
		{name: "unknown outcome", args: "service delete fwmark://1", err: api.NewProblem(api.Unknown, "the leader went away"), want: exitUnknown, says: "ipvs-ha: outcome unknown: the leader went away"},
		{name: "drain of nobody", args: "drain", want: exitUsage, says: "ipvs-ha: drain: NODE is missing, and this host's agent is no member yet"},
		{name: "drain of two", args: "drain d1 d2", want: exitUsage, says: "ipvs-ha: drain: unexpected argument \"d2\"; usage: ipvs-ha drain [NODE]\n"},
		{name: "transfer to two", args: "transfer d1 d2", want: exitUsage, says: "ipvs-ha: transfer: unexpected argument \"d2\"; usage: ipvs-ha transfer [NODE]\n"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			c := newCLI(t)
			c.must(smallTable, "apply", "-f", "-")
			before := c.agent.table
			c.agent.err = tt.err
			_, errOut, code := c.run(tt.in, strings.Fields(tt.args)...)
			if code != tt.want {
				t.Errorf("exit %d, want %d", code, tt.want)
			}
			if !strings.Contains(errOut, tt.says) || (errOut == "") != (code == exitOK) {
				t.Errorf("stderr %q, want it to say %q", errOut, tt.says)
			}
			if strings.Contains(errOut, "ipvs-ha: ipvs-ha") {
				t.Errorf("stderr stutters: %q", errOut)
			}
			if !c.agent.table.Equal(before) {
				t.Error("the table changed")
			}
		})
	}
}

func TestAgentCheck(t *testing.T) {
	c := newCLI(t)
	file := filepath.Join(t.TempDir(), "config.yaml")
	write := func(text string) {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("node: d1\ncluster: {name: lb, address: 10.9.0.11, expect: 1, secret_file: none}\n")
	c.want("--check", file+": ok\n", c.must("", "agent", "--check", "--config", file))
	write("node: d1\nrole: boss\n")
	_, errOut, code := c.run("", "agent", "--check", "--config", file)
	if code != exitFailed || !strings.Contains(errOut, file+":2: role: ") {
		t.Errorf("exit %d, %s", code, errOut)
	}
}

// TestEveryCommandIsDocumented checks that each command has a summary.
func TestEveryCommandIsDocumented(t *testing.T) {
	var check func(c *cobra.Command)
	check = func(c *cobra.Command) {
		if c.Short == "" {
			t.Errorf("%s has no summary", c.CommandPath())
		}
		for _, sub := range c.Commands() {
			check(sub)
		}
	}
	check(newRoot(unlinked))
}

func TestManPagesAndCompletion(t *testing.T) {
	c := newCLI(t)
	dir := t.TempDir()
	c.must("", "man", dir)
	for _, page := range []string{"ipvs-ha.8", "ipvs-ha-agent.8", "ipvs-ha-destination-set.8", "ipvs-ha-server.8"} {
		if info, err := os.Stat(filepath.Join(dir, page)); err != nil || info.Size() == 0 {
			t.Errorf("%s: %v", page, err)
		}
	}
	for _, shell := range []string{"bash", "zsh", "fish"} {
		if out := c.must("", "completion", shell); !strings.Contains(out, "ipvs-ha") {
			t.Errorf("no completion for %s", shell)
		}
	}
}
