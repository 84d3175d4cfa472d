package agent_test

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/kernel/memkernel"
)

// get returns a node's response to a monitoring request, uncompressed.
func get(t testing.TB, n *node, path string) (status int, body string) {
	t.Helper()
	var dialer net.Dialer
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return dialer.DialContext(ctx, "unix", n.socket)
	}}}
	response, err := client.Get("http://agent" + path)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return response.StatusCode, string(text)
}

func TestMonitor(t *testing.T) {
	t.Parallel()
	nodes := start(t, memkernel.New(), memkernel.New(), nil)
	if _, err := nodes[0].client.Write(t.Context(), add(web, "rr")); err != nil {
		t.Fatal(err)
	}
	if err := nodes[0].client.Reconcile(t.Context()); err != nil { // reads the counters, too
		t.Fatal(err)
	}
	for _, n := range nodes {
		await(t, n.name+" to be ready", func(context.Context) error {
			if status, list := get(t, n, "/readyz"); status != http.StatusOK {
				return errors.New(list)
			}
			return nil
		})
		_, text := get(t, n, "/metrics")
		labels := `{cluster="test",node="` + n.name + `"`
		counted := strings.Contains(text, "ipvs_ha_service_connections_total"+labels+`,service="`+web.String()+`",name=""} 0`)
		if director := n.kernel != nil; counted != director || !strings.Contains(text, "ipvs_ha_voters"+labels+"} 3") {
			t.Errorf("%s has the metrics\n%s", n.name, text)
		}
	}
	await(t, "one active director, as the status says", func(ctx context.Context) error {
		state, err := nodes[0].client.Status(ctx)
		for _, n := range nodes {
			status, _ := get(t, n, "/active")
			_, text := get(t, n, "/metrics?scope=node")
			leads := state.Leader == n.name
			if (status == http.StatusOK) != leads || strings.Contains(text, `ipvs_ha_active{cluster="test",node="`+n.name+`"} 1`) != leads {
				err = errors.Join(err, errors.New(n.name+" disagrees"))
			}
		}
		return err
	})
}

// calls counts the requests to a kernel.
func calls(k *memkernel.Kernel) *atomic.Int64 {
	var n atomic.Int64
	k.Refuse(func(string, string) error { n.Add(1); return nil })
	return &n
}

// TestMetricsDoNotReadTheKernel asks several times, because the agent occasionally scans its kernel.
func TestMetricsDoNotReadTheKernel(t *testing.T) {
	t.Parallel()
	k := memkernel.New()
	n, count := start(t, k)[0], calls(k)
	for range 5 {
		before := count.Load()
		if get(t, n, "/metrics"); count.Load() == before {
			return
		}
	}
	t.Error("each request for metrics reads the kernel")
}

// BenchmarkMetrics asks a whole agent for the metrics of 20,000 services.
func BenchmarkMetrics(b *testing.B) {
	k := memkernel.New()
	n, count := start(b, k)[0], calls(k)
	if _, err := n.client.Write(b.Context(), api.Write{ID: api.NewID(), Replace: largeDocument(200_000, 1)}); err != nil {
		b.Fatal(err)
	}
	before := count.Load()
	for b.Loop() {
		if _, text := get(b, n, "/metrics?scope=node,service"); strings.Count(text, "\nipvs_ha_service_destinations{") != 20_000 {
			b.Fatal("not all services have metrics")
		}
	}
	b.ReportMetric(float64(count.Load()-before)/float64(b.N), "kernel-calls/op")
}
