package web_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/agent"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/model/access"
	"github.com/ipvs-ha/ipvs-ha/internal/model/timing"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/kernel/memkernel"
)

// markup would add an element if the page took it for HTML.
const markup = "<img src=x>&amp;"

// team is a cluster of real agents, with kernels in memory. d1 is a witness.
type team struct {
	t      *testing.T
	admin  *apiclient.Client // of d1
	origin string            // of d1's api.listen
	stop   []func()          // each agent
	first  configs.Config
	server string // a real server that passes its checks
}

func startTeam(t *testing.T) *team {
	t.Helper()
	secret := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte(strings.Repeat("x", 32)), 0o600); err != nil {
		t.Fatal(err)
	}
	server, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { server.Close() })
	m, join := &team{t: t, server: server.Addr().String()}, make([]string, 3)
	var all []configs.Config
	for i := range join {
		cfg := configs.Dev(t.TempDir()) // with a loopback address of its own
		join[i] = cfg.Cluster.Address.String()
		cfg.Node, cfg.Cluster.Name, cfg.Cluster.SecretFile = fmt.Sprintf("d%d", i+1), "lb", secret
		cfg.Cluster.Join, cfg.Cluster.Expect, cfg.Cluster.Port, cfg.Cluster.GossipPort = join, len(join), 17400, 17401
		cfg.Cluster.Timing = timing.Profile{ // a busy machine must not lose its leader
			Lease: 2 * time.Second, LeaderLease: 3 * time.Second, Heartbeat: 5 * time.Second, Election: 5 * time.Second, Transport: 30 * time.Second,
		}
		cfg.API.Listen = netip.AddrPortFrom(cfg.Cluster.Address, 17402)
		if i == 0 { // it has the fewest parts, and must show the same page
			cfg.Role = configs.Witness
		}
		all = append(all, cfg)
	}
	for _, cfg := range all {
		m.stop = append(m.stop, m.run(cfg))
	}
	m.first, m.admin, m.origin = all[0], apiclient.NewClient("unix://"+all[0].API.Socket), "https://"+all[0].API.Listen.String()
	for deadline := time.Now().Add(patience); ; time.Sleep(50 * time.Millisecond) { // between polls
		s, err := m.admin.Status(t.Context())
		if err == nil && s.Serving != nil && len(s.Nodes) == len(all) && !slices.ContainsFunc(s.Nodes, func(n api.NodeStatus) bool { return !n.Eligible && n.State != api.StateWitness }) {
			return m
		}
		if time.Now().After(deadline) {
			t.Fatalf("the cluster is not ready: %v, %+v", err, s)
		}
	}
}

// run runs an agent until it is stopped or the test ends.
func (m *team) run(cfg configs.Config) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- agent.Run(ctx, cfg, agent.Options{Kernel: memkernel.New(), Version: "v1.2.3"}) }()
	stop = sync.OnceFunc(func() {
		cancel()
		if err := <-ended; err != nil {
			m.t.Errorf("%s ended with %v", cfg.Node, err)
		}
	})
	m.t.Cleanup(stop)
	return stop
}

// apply writes a table of two services. The only server of shop has that weight.
func (m *team) apply(weight int, message string) uint64 {
	m.t.Helper()
	return m.applyWith(markup, weight, message)
}

// applyWith also sets the comment of the other service.
func (m *team) applyWith(comment string, weight int, message string) uint64 {
	m.t.Helper()
	var d ipvs.Document
	text := fmt.Sprintf(`{"vips": [], "services": [
		{"service": "tcp://10.9.0.100:80", "name": %[1]q, "comment": %[4]q, "scheduler": "wrr", "checks": ["tcp"],
		 "destinations": [{"address": %[2]q, "name": %[1]q, "comment": %[1]q, "forward": "masq", "weight": 1}]},
		{"service": "tcp://[2001:db8::1]:443", "name": "shop", "destinations": [{"address": "[2001:db8:1::21]:443", "forward": "droute", "weight": %[3]d}]}]}`,
		markup, m.server, weight, comment)
	if err := json.Unmarshal([]byte(text), &d); err != nil {
		m.t.Fatal(err)
	}
	result, err := m.admin.Write(m.t.Context(), api.Write{ID: api.NewID(), Replace: &d, Message: message, Force: true})
	if err != nil {
		m.t.Fatal(err)
	}
	return result.Revision
}

func (m *team) token(name string, role access.Role, only ...ipvs.Area) string {
	m.t.Helper()
	c, err := m.admin.CreateToken(m.t.Context(), api.NewToken{Name: name, Role: role, Only: only})
	if err != nil {
		m.t.Fatal(err)
	}
	return c.String()
}

// weight returns that of the server of shop.
func (m *team) weight() int32 {
	m.t.Helper()
	s, _, err := m.admin.Service(m.t.Context(), ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort("[2001:db8::1]:443")))
	if err != nil {
		m.t.Fatal(err)
	}
	return s.Destinations[0].Weight
}

func (p *tab) signIn(token string) {
	p.t.Helper()
	p.await("document.querySelector('#sign-in')?.checkVisibility()", "true")
	p.eval(fmt.Sprintf("document.querySelector('#token').value = %q", token))
	p.click("Sign in")
}

// slowAnswer is a script that sends a request, whose answer comes just after the agent has refused the token.
const slowAnswer = `{
	const real = fetch;
	let answered = false;
	window.fetch = () => new Promise((resolve) => agent.tokenEvents.addEventListener("refused", () => setTimeout(() => {
		answered = true;
		resolve(new Response(""));
	}, 200)));
	agent.request("GET", "whoami");
	window.fetch = real;
	addEventListener("beforeunload", () => sessionStorage.setItem("answered before the reload", answered));
}`

// TestTeam opens the page on the api.listen of real agents.
func TestTeam(t *testing.T) {
	t.Parallel()
	browser := startChromium(t)
	m := startTeam(t)
	first := m.apply(1, markup)
	token := m.token("anna", access.Operator)

	p := browser.open(t, m.origin+"/#service="+url.QueryEscape(markup))
	p.signIn(access.Credential{Secret: access.NewSecret()}.String())
	p.shows("#sign-in", "the token is unknown or revoked")
	p.signIn(token)
	p.shows("#caller", "token anna, operator")
	p.shows("#nodes [data-key=d3]", "v1.2.3")
	p.shows("#services .more", "Scheduler\nwrr\nForwarding\nNAT (masq)\nChecks\ntcp\nComment\n"+markup)
	p.shows("#services .more tbody", markup+" "+m.server+"\n"+markup)
	p.await("document.querySelectorAll('#services > tbody > tr').length", "3")
	p.shows("#history b", markup)
	p.shows("#timeline tbody", "so far")

	// The note's remedy names the drain that the page has made.
	p.click("Drain " + m.server)
	p.click("Drain")
	p.shows("#faults", "ipvs-ha server undrain "+m.server+" --service tcp://10.9.0.100:80")
	p.click("Undrain " + m.server)
	p.click("Undrain")
	p.shows("#result", "not drained any more")

	// Undo shows the difference first, and is refused if the table has changed since.
	second := m.apply(0, "second")
	p.shows("#serving.failing", "No server takes new connections in service shop")
	p.shows("#history tbody tr", "weight 1 -> 0")
	p.click(fmt.Sprint("Undo revision ", second))
	p.shows("#q-difference", "weight 0 -> 1")
	third := m.apply(7, "third")
	p.shows("#history tbody tr", "weight 0 -> 7")
	p.shows("#q-state", "outdated: the table has changed")
	p.await("document.querySelector('#q-do').disabled", "true")
	if got := m.weight(); got != 7 {
		t.Errorf("an outdated undo set the weight to %d", got)
	}
	p.click("Cancel")
	p.click(fmt.Sprint("Undo revision ", third))
	p.shows("#q-difference", "weight 7 -> 0")
	p.click("Undo")
	p.shows("#result", fmt.Sprint("has the table of revision ", second))
	p.shows("#history tbody tr", "token anna")
	p.click(fmt.Sprint("Restore revision ", first))
	p.shows("#q-difference", "weight 0 -> 1")
	p.click("Restore")
	p.shows("#result", fmt.Sprint("has the table of revision ", first))
	if got := m.weight(); got != 1 {
		t.Errorf("the weight is %d after the restore, want 1", got)
	}

	// The page has opened shop while it was faulty, and folds it with the next report.
	p.eval("import('./view.js').then((m) => { window.view = m.view })")
	p.await(fmt.Sprintf("view.worst.revision > %d && view.worst.trouble === 0", third), "true")
	p.resize(1280, 800)
	p.await("document.querySelector('#services tbody tr').getBoundingClientRect().bottom + scrollY < 650", "true")
	p.resize(390, 800)
	p.click("shop")
	p.shows("#services", "[2001:db8:1::21]:443")
	p.await("location.hash", "#service=tcp://%5B2001:db8::1%5D:443")
	p.await("document.documentElement.scrollWidth", "390")
	p.await("[...document.querySelectorAll('.address')].filter((a) => new Set([...a.getClientRects()].map((r) => r.bottom)).size > 1).length", "0")
	p.await("[...document.querySelectorAll('#nodes tbody tr')].every((r) => r.offsetHeight < 45)", "true")
	p.await("document.querySelectorAll('main img, dialog img').length + refused.length + document.cookie.length + localStorage.length", "0")

	p.await("import('./agent.js').then((m) => { window.agent = m }) && Boolean(window.agent)", "true")
	p.eval(slowAnswer)
	if err := m.admin.RevokeToken(t.Context(), "anna"); err != nil {
		t.Fatal(err)
	}
	p.shows("#sign-in", "Signed out: the token is unknown or revoked")
	p.await("sessionStorage.getItem('answered before the reload')", "true")
	p.await("document.body.textContent.includes('shop')", "false")

	const buttons = "[...new Set([...document.querySelectorAll('[data-do]')].map((b) => b.dataset.service ?? b.dataset.do))].join()"
	p.resize(1280, 800)
	p.signIn(m.token("shop", access.Operator, ipvs.Area{Prefix: netip.MustParsePrefix("2001:db8::/126")}))
	p.click(markup)
	p.await("document.querySelectorAll('#services .more table').length", "2")
	p.await(buttons, "tcp://[2001:db8::1]:443,rollback")
	p.await(texts("#history tr:first-child [data-do]"), "Undo")
	foreign := m.applyWith("another team's", 1, "not the shop")
	p.shows("#history tbody tr", fmt.Sprint(foreign, " now"))
	p.await(texts("#history tr:first-child [data-do]"), "")
	// On a busy machine, the page goes on asking between the click and its reload.
	p.await("import('./load.js').then((m) => { window.load = m }) && Boolean(window.load)", "true")
	p.eval("document.querySelector('#sign-out').addEventListener('click', load.loadOpen)")
	p.click("Sign out")
	p.await("document.querySelector('#sign-in').checkVisibility() && !JSON.stringify(sessionStorage).includes('iha1_')", "true")
	p.await("document.querySelector('#sign-in [role=alert]').innerText", "")

	p.signIn(m.token("viewer", access.Read))
	p.shows("#caller", "token viewer, read only")
	p.shows("#services .more", m.server)
	p.shows("#history", "third")
	p.await(buttons, "")

	// A restarted node does not know the token yet, which signs nobody out.
	for _, stop := range m.stop {
		stop()
	}
	p.shows("#serving.unknown", "State unknown")
	p.shows("#reason", "does not answer; check its agent")
	m.run(m.first)
	p.shows("#serving.unknown", "cannot check tokens")
	if list := p.elsewhere(m.origin); len(list) > 0 {
		t.Errorf("requests to other servers: %s", list)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if i := slices.IndexFunc(p.requests, func(u string) bool { return strings.Contains(u, "iha1_") }); i >= 0 {
		t.Errorf("a URL has a token: %s", p.requests[i])
	}
	if len(p.tokenless) > 0 {
		t.Errorf("requests without a token, which make the agent close the connection: %s", p.tokenless)
	}
	if i := slices.IndexFunc(p.errors, func(text string) bool { return !strings.HasPrefix(text, "Failed to load resource") }); i >= 0 {
		t.Errorf("the browser logged %q", p.errors[i])
	}
}
