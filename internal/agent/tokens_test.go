package agent_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/model/access"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/kernel/memkernel"
)

// startRemote starts directors that serve the API to other machines.
func startRemote(t *testing.T, kernels ...*memkernel.Kernel) []*node {
	t.Helper()
	secret := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte(strings.Repeat("x", 32)), 0o600); err != nil {
		t.Fatal(err)
	}
	return startConfigured(t, func(cfg *configs.Config) {
		cfg.Cluster.SecretFile, cfg.API.Listen = secret, netip.AddrPortFrom(cfg.Cluster.Address, 17402)
	}, kernels...)
}

// TestTokenOnEveryNode creates, uses and revokes tokens through different nodes.
func TestTokenOnEveryNode(t *testing.T) {
	t.Parallel()
	nodes := startRemote(t, memkernel.New(), memkernel.New(), memkernel.New())
	if _, err := nodes[0].client.Write(t.Context(), add(web, "rr")); err != nil {
		t.Fatal(err)
	}
	shop, err := ipvs.ParseScope("10.9.0.64/28")
	if err != nil {
		t.Fatal(err)
	}
	await(t, "the address of each node", func(ctx context.Context) error {
		status, err := nodes[0].client.Status(ctx)
		if err != nil || slices.ContainsFunc(status.Nodes, func(n api.NodeStatus) bool { return n.API == "" }) {
			return fmt.Errorf("%+v, %w", status.Nodes, err)
		}
		return nil
	})
	credential, err := nodes[0].client.CreateToken(t.Context(), api.NewToken{Name: "shop", Role: access.Operator, Only: shop})
	if err != nil {
		t.Fatal(err)
	}
	if len(credential.Addresses) != len(nodes) {
		t.Fatalf("the token has the addresses %v, want one for each node", credential.Addresses)
	}
	old, err := nodes[0].client.CreateToken(t.Context(), api.NewToken{Name: "old", Role: access.Admin, Expires: time.Now().Add(-time.Second)})
	if err != nil {
		t.Fatal(err)
	}
	each := func(c access.Credential, check func(address string, client *apiclient.Client) error) {
		t.Helper()
		for _, address := range c.Addresses {
			c.Addresses = []string{address}
			client := apiclient.NewTokenClient(c)
			await(t, address, func(context.Context) error { return check(address, client) })
			client.Close()
		}
	}
	number := 64
	each(credential, func(address string, client *apiclient.Client) error {
		if who, err := client.Whoami(t.Context()); err != nil || who.Caller != "token shop" {
			return fmt.Errorf("%s knows %+v, %w", address, who, err)
		}
		if _, err := client.Write(t.Context(), api.Write{Changes: []ipvs.Change{{Op: ipvs.DeleteService, Key: web}}}); api.KindOf(err) != api.Forbidden ||
			err.Error() != "token shop (operator, only 10.9.0.64/28) may not change tcp://10.9.0.100:80" {
			t.Errorf("%s: delete a service of others: %v", address, err)
		}
		number++
		own := ipvs.ServiceAt(ipvs.TCP, netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 9, 0, byte(number)}), 80))
		doc := ipvs.Document{Services: []ipvs.Service{{Key: own, Scheduler: "rr", NoVIP: true, Destinations: []ipvs.Destination{{Addr: netip.MustParseAddrPort("10.9.0.21:80"), Weight: 1}}}}}
		if _, err := client.Write(t.Context(), api.Write{Replace: &doc}); err != nil {
			t.Errorf("%s: replace the own services: %v", address, err)
		}
		return nil
	})
	view, err := nodes[1].client.Table(t.Context(), false)
	if err != nil || view.Table.Len() != 2 || view.Table.Service(web) == nil {
		t.Errorf("the table is %v, %v; want web and the newest service of shop", view.Table.Document(), err)
	}
	if err := nodes[1].client.RevokeToken(t.Context(), "shop"); err != nil {
		t.Fatal(err)
	}
	refused := func(address string, client *apiclient.Client) error {
		if _, err := client.Whoami(t.Context()); api.KindOf(err) != api.Unauthenticated {
			return errors.Join(fmt.Errorf("%s accepts the token", address), err)
		}
		return nil
	}
	each(credential, refused)
	each(old, refused)
	if tokens, err := nodes[2].client.Tokens(t.Context()); err != nil || len(tokens) != 1 || tokens[0].Name != "old" {
		t.Errorf("the tokens are %+v, %v", tokens, err)
	}
}

// TestNoRouteShowsTheValuesOfChecks lets a server repeat what a failing check sends, and then reads everything.
func TestNoRouteShowsTheValuesOfChecks(t *testing.T) {
	t.Parallel()
	n, ctx := startRemote(t, memkernel.New())[0], t.Context()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintln(w, r.Header.Get("Authorization"), r.URL.RawQuery)
	}))
	defer server.Close()

	const password = "zq7xv9wk"
	var first uint64
	for _, version := range []string{"1", "2"} {
		doc, err := configs.ParseTable(fmt.Appendf(nil, `{checks: {login: {interval: 200ms, fall: 1, http: {path: "/?p=%s", body: "^%[1]s-ok", headers: {Authorization: %[1]s}}}},
			services: [{service: "%s", vip: false, checks: [login], destinations: [{address: "%s", forward: masq}]}]}`, password+version, web, server.Listener.Addr()), "table")
		if err != nil {
			t.Fatal(err)
		}
		result, err := n.client.Write(ctx, api.Write{Replace: &doc, Force: true})
		if err != nil {
			t.Fatal(err)
		}
		first = cmp.Or(first, result.Revision)
	}
	await(t, "the failure", func(ctx context.Context) error {
		if health, err := n.client.Health(ctx, api.HealthQuery{Service: &web}); err != nil || !strings.Contains(fmt.Sprint(health), "does not match") {
			return fmt.Errorf("%+v, %v", health, err)
		}
		return nil
	})

	shop := ipvs.ScopeText("10.9.0.64/28").Scope()
	for _, grant := range []access.Grant{{Role: access.Read}, {Role: access.Operator, Only: shop}} {
		credential, err := n.client.CreateToken(ctx, api.NewToken{Name: string(grant.Role), Role: grant.Role, Only: grant.Only, Addresses: []string{n.address.String() + ":17402"}})
		if err != nil {
			t.Fatal(err)
		}
		client := apiclient.NewTokenClient(credential)
		defer client.Close()

		for _, path := range []string{
			"v1/table", "v1/table?stale=true", "v1/service?key=" + web.String(), "v1/history", fmt.Sprint("v1/history/", first), "v1/status",
			"v1/events", "v1/timeline", "v1/outages", "v1/health", "v1/health?service=" + web.String(), "v1/services", "v1/why?client=10.9.0.50",
			"v1/drains", "v1/backup", "metrics",
		} {
			request, _ := http.NewRequestWithContext(ctx, http.MethodGet, "http://agent/"+path, nil)
			response, err := client.RoundTrip(request)
			if err != nil {
				t.Fatal(err)
			}
			body, err := io.ReadAll(response.Body)
			response.Body.Close()

			allowed := response.StatusCode == http.StatusOK
			if err != nil || allowed == (path == "v1/backup") || strings.Contains(string(body), password) {
				t.Errorf("%s for %s: %s, %v: %s", path, grant, response.Status, err, body)
			}
		}
	}
}
