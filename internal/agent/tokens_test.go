package agent_test

import (
	"context"
	"errors"
	"fmt"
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
