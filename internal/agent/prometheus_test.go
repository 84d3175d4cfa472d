package agent_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/kernel/memkernel"
)

// TestPrometheus has a real Prometheus scrape the metrics of three directors. Every dashboard query must have data,
// and every alert rule must work. IPVS_HA_PROMETHEUS is the path of the program; promtool must be in the same
// directory.
func TestPrometheus(t *testing.T) {
	program := os.Getenv("IPVS_HA_PROMETHEUS")
	if program == "" {
		t.Skip("IPVS_HA_PROMETHEUS is not set; make package-test sets it")
	}
	var targets []string
	nodes := startConfigured(t, func(c *configs.Config) {
		c.API.Metrics = netip.AddrPortFrom(c.Cluster.Address, 17403)
		targets = append(targets, c.API.Metrics.String())
	}, memkernel.New(), memkernel.New(), memkernel.New())
	server := ipvs.Destination{Addr: netip.MustParseAddrPort("10.1.0.21:80"), Forward: ipvs.Masq, Weight: 1}
	w := add(web, "rr")
	w.Changes = append(w.Changes, ipvs.Change{Op: ipvs.AddDestination, Key: web, Destination: &server})
	if _, err := nodes[0].client.Write(t.Context(), w); err != nil {
		t.Fatal(err)
	}
	if err := nodes[0].client.Reconcile(t.Context()); err != nil { // reads the counters, too
		t.Fatal(err)
	}

	_, text := get(t, nodes[0], "/metrics")
	lint := exec.Command(filepath.Join(filepath.Dir(program), "promtool"), "check", "metrics")
	lint.Stdin = strings.NewReader(text)
	if out, err := lint.CombinedOutput(); err != nil {
		t.Errorf("promtool check metrics: %v\n%s", err, out)
	}

	p := startPrometheus(t, program, targets)
	await(t, "the first scrapes", func(ctx context.Context) error { return p.hasData(ctx, "count(ipvs_ha_info) == 3") })
	if _, err := nodes[0].client.Write(t.Context(), add(ipvs.ServiceMarked(ipvs.IPv4, 7), "rr")); err != nil { // for the rate of disk writes
		t.Fatal(err)
	}
	for panel, queries := range dashboard(t) {
		// Fake kernels send, announce and translate nothing; package metrics tests the names.
		if panel == "Delay of connection sync" || panel == "Owner of each group" || strings.HasPrefix(panel, "Anycast:") || strings.HasPrefix(panel, "Source NAT:") {
			continue
		}
		for _, query := range queries {
			await(t, fmt.Sprintf("data in the panel %q from %s", panel, query), func(ctx context.Context) error {
				return p.hasData(ctx, query)
			})
		}
	}
	await(t, "the alert rules", p.hasRules)
}

// dashboard returns the queries of each panel, for the cluster "test".
func dashboard(t *testing.T) map[string][]string {
	t.Helper()
	text, err := os.ReadFile("../../packaging/monitoring/dashboard.json")
	if err != nil {
		t.Fatal(err)
	}
	var board struct {
		Panels []struct {
			Title   string
			Targets []struct{ Expr string }
		}
	}
	if err := json.Unmarshal(text, &board); err != nil {
		t.Fatal(err)
	}
	queries := map[string][]string{}
	for _, panel := range board.Panels {
		for _, target := range panel.Targets {
			queries[panel.Title] = append(queries[panel.Title], strings.ReplaceAll(target.Expr, "$cluster", "test"))
		}
	}
	if len(queries) == 0 {
		t.Fatal("the dashboard has no queries")
	}
	return queries
}

// prometheus is a running Prometheus.
type prometheus struct {
	address string
	client  http.Client
}

// startPrometheus starts a Prometheus that scrapes targets and loads the alert rules.
func startPrometheus(t *testing.T, program string, targets []string) *prometheus {
	t.Helper()
	rules, err := filepath.Abs("../../packaging/monitoring/alerts.yaml")
	if err != nil {
		t.Fatal(err)
	}
	config, dir := filepath.Join(t.TempDir(), "prometheus.yaml"), t.TempDir()
	text := fmt.Sprintf(`
global: {scrape_interval: 500ms, scrape_timeout: 500ms, evaluation_interval: 500ms}
rule_files: [%q]
scrape_configs: [{job_name: ipvs-ha, static_configs: [{targets: ["%s"]}]}]
`, rules, strings.Join(targets, `", "`))
	if err := os.WriteFile(config, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	p := &prometheus{address: configs.Dev(dir).Cluster.Address.String() + ":17490", client: http.Client{Transport: &http.Transport{DisableKeepAlives: true}}}
	ctx, stop := context.WithCancel(context.Background())
	command := exec.CommandContext(ctx, program, "--config.file", config, "--storage.tsdb.path", dir, "--web.listen-address", p.address, "--log.level", "warn")
	command.Stdout, command.Stderr = t.Output(), t.Output()
	if err := command.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		stop()
		_ = command.Wait() // it was killed
	})
	return p
}

// ask decodes a Prometheus API response into data.
func (p *prometheus) ask(ctx context.Context, path string, data any) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+p.address+"/api/v1/"+path, nil)
	if err != nil {
		return err
	}
	response, err := p.client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = errors.New(string(body))
	}
	return errors.Join(err, json.Unmarshal(body, &struct{ Data any }{data}))
}

// hasData returns an error unless the result of query contains a number.
func (p *prometheus) hasData(ctx context.Context, query string) error {
	var data struct {
		Result []struct{ Value [2]any }
	}
	if err := p.ask(ctx, "query?query="+url.QueryEscape(query), &data); err != nil {
		return err
	}
	for _, r := range data.Result {
		text, _ := r.Value[1].(string)
		if number, err := strconv.ParseFloat(text, 64); err == nil && number == number { // not NaN
			return nil
		}
	}
	return fmt.Errorf("no number in %v", data.Result)
}

// hasRules returns an error unless all alert rules have been evaluated.
func (p *prometheus) hasRules(ctx context.Context) error {
	var data struct {
		Groups []struct {
			Rules []struct{ Name, Health, LastError string }
		}
	}
	if err := p.ask(ctx, "rules", &data); err != nil {
		return err
	}
	count := 0
	for _, g := range data.Groups {
		for _, r := range g.Rules {
			if count++; r.Health != "ok" {
				return fmt.Errorf("%s: %s %s", r.Name, r.Health, r.LastError)
			}
		}
	}
	if count == 0 {
		return errors.New("there are no rules")
	}
	return nil
}
