package web_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// A scene is what an agent on real IPVS has told the page, and what ipvsadm said then. TestPageOnIPVS in e2e records them.
type scene struct {
	Name, Owner, Standby string
	Kernel               map[string]struct {
		Active        int `json:"active"`
		Connections   int `json:"connections"`
		IncomingBytes int `json:"incoming_bytes"`
	}
	Stream, Answers map[string]json.RawMessage
}

// replay answers a request of the page. Its stream repeats itself, because the page distrusts old news.
func (s scene) replay(r *http.Request) (*http.Response, error) {
	answer := answerWith(http.StatusOK, string(s.Answers[strings.TrimPrefix(r.URL.Path, "/v1/")]))
	if r.URL.Path != "/v1/stream" {
		return answer, nil
	}

	messages := fmt.Sprintf("event: status\ndata: %s\n\nevent: services\ndata: %s\n\n", s.Stream["status"], s.Stream["services"])
	body, stream := io.Pipe()
	go func() {
		defer stream.Close()
		for tick := time.Tick(time.Second); r.Context().Err() == nil; <-tick {
			_, _ = io.WriteString(stream, messages) // the proxy closes the body when the request ends
		}
	}()
	answer.Header.Set("Content-Type", "text/event-stream")
	answer.Body = body
	return answer, nil
}

// testRealIPVS checks that the page shows the counters of a real kernel, and the state of real sync daemons.
func testRealIPVS(t *testing.T, browser *chromium) {
	lines, err := os.ReadFile("testdata/ipvs.jsonl")
	if err != nil {
		t.Fatal(err)
	}
	c := newCluster(0)
	p := browser.open(t, c.link(t))
	p.shows("#connection", "live")
	p.eval("location.hash = 'service=tcp://10.9.0.100:80'")

	for line := range bytes.Lines(lines) {
		var s scene
		var report api.ServicesReport
		if err := json.Unmarshal(line, &s); err != nil {
			t.Fatal(err)
		}
		if err := json.Unmarshal(s.Stream["services"], &report); err != nil {
			t.Fatal(err)
		}
		c.change(func() { c.intercept = s.replay })
		p.eval("window.former = true; location.reload()")
		p.await("Boolean(window.former)", "false")

		p.await(texts("[data-key="+s.Owner+"] .sync"), "master sends connections")
		if s.Name == "lost" {
			p.await(texts("[data-key="+s.Standby+"] .sync .mark.soft"), "unknown")
		} else {
			p.await(texts("[data-key="+s.Standby+"] .sync:has(.good)"), "backup has the connections")
		}

		service := report.Services[0]
		p.await(texts("#totals li:not(:first-child) b"), fmt.Sprintf("1,1/1,3/3,%d,%d", service.Open, service.ConnectionsPerSecond))
		if s.Name == "rest" || s.Name == "moved" { // otherwise the kernel has counted on
			showsKernel(p, s)
		}
	}
}

func showsKernel(p *tab, s scene) {
	p.t.Helper()
	for address, k := range s.Kernel {
		incoming := fmt.Sprintf("%d B", k.IncomingBytes)
		if k.IncomingBytes >= 1000 {
			incoming = fmt.Sprintf("%.1f kB", float64(k.IncomingBytes)/1000)
		}
		// Active, Total conns and Total in
		cells := fmt.Sprintf("[data-key='%s'] :is(td:nth-child(5), td:nth-child(9), td:nth-child(10))", address)
		p.await(texts(cells), fmt.Sprintf("%d,%d,%s", k.Active, k.Connections, incoming))
	}
}
