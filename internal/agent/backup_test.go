package agent_test

import (
	"context"
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/model/access"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/kernel/memkernel"
)

// TestRestoreIntoRebuiltCluster saves through a witness, and restores through another.
func TestRestoreIntoRebuiltCluster(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	old := startRemote(t, memkernel.New(), memkernel.New(), nil)
	client, server := old[2].client, netip.MustParseAddrPort("10.9.0.21:80")
	write := add(web, "rr")
	write.Changes = append(write.Changes, ipvs.Change{Op: ipvs.AddDestination, Key: web, Destination: &ipvs.Destination{Addr: server, Weight: 1}})
	must(client.Write(ctx, write))
	must(client.DrainServer(ctx, ipvs.Drain{Address: server.Addr(), Reason: "new disk"}))
	must(client.Configure(ctx, "d2", api.MemberSettings{Preference: new(20)}))
	credential, err := client.CreateToken(ctx, api.NewToken{Name: "ci", Role: access.Admin, Addresses: []string{old[2].address.String() + ":17402"}})
	must(nil, err)
	history, err := client.History(ctx)
	must(nil, err)
	remote := apiclient.NewTokenClient(credential)
	defer remote.Close()
	file, err := remote.Backup(ctx)
	must(nil, err)
	for _, n := range old {
		n.stop()
	}

	nodes := startRemote(t, memkernel.New(), memkernel.New(), nil)
	result, err := nodes[2].client.Restore(ctx, api.Write{Message: "fire"}, api.Restore{File: file})
	if err != nil || len(result.Pending) > 0 || len(result.Restored.Changes) != 3 {
		t.Fatalf("%+v, %v", result, err)
	}
	client = nodes[0].client
	for _, n := range nodes[:2] {
		if !holds(t, n, web) {
			t.Errorf("the kernel of %s lacks the service", n.name)
		}
	}
	restored, err := client.History(ctx)
	must(nil, err)
	if last := len(restored) - 1; !reflect.DeepEqual(restored[:last], history) || !strings.HasPrefix(restored[last].Message, "restore of revision") || !strings.HasSuffix(restored[last].Message, ": fire") {
		t.Errorf("the history is %+v, was %+v", restored, history)
	}
	if drains, err := client.Drains(ctx); err != nil || len(drains) != 1 || drains[0].Drain.Reason != "new disk" {
		t.Errorf("drains: %+v, %v", drains, err)
	}
	credential.Addresses = []string{nodes[0].address.String() + ":17402"}
	remote = apiclient.NewTokenClient(credential)
	defer remote.Close()
	if status, err := remote.Status(ctx); err != nil || status.Nodes[1].Preference != 20 {
		t.Errorf("the status, with the old token: %+v, %v", status, err)
	}
	await(t, "the event", func(ctx context.Context) error {
		events, err := client.Events(ctx, api.EventQuery{})
		if !slices.ContainsFunc(events.Events, func(e api.Event) bool { return e.Kind == "restored" && e.Node == "d3" }) {
			return fmt.Errorf("%+v, %v", events, err)
		}
		return nil
	})
}
