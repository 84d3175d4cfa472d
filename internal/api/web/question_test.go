package web_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

const (
	isAsking = "document.querySelector('dialog').open"
	canAgree = "!document.querySelector('#q-do').disabled"
)

// answerWhen has answer reply to the requests with that method and path, instead of the agent.
func (c *cluster) answerWhen(request string, answer func(*http.Request) (*http.Response, error)) {
	c.change(func() {
		c.intercept = func(r *http.Request) (*http.Response, error) {
			if r.Method+" "+r.URL.Path != request {
				return nil, nil
			}
			return answer(r)
		}
	})
}

func (c *cluster) wasAsked(t *testing.T, want ...string) {
	t.Helper()
	c.change(func() {
		if !slices.Equal(c.asked, want) {
			t.Errorf("the agent was asked %q, want %q", c.asked, want)
		}
	})
}

// testTabs has more visible tabs than the six connections of HTTP/1.1 that a browser opens.
func testTabs(t *testing.T, browser *chromium) {
	c := newCluster(1)
	var streams atomic.Int32
	c.answerWhen("GET /v1/stream", func(r *http.Request) (*http.Response, error) {
		streams.Add(1)
		context.AfterFunc(r.Context(), func() { streams.Add(-1) })
		return nil, nil
	})
	first := browser.open(t, c.link(t))
	first.shows("#connection", "live")
	count := 7
	if testenv.Offered(testenv.Full) {
		count = 12
	}
	tabs := []*tab{first}
	for len(tabs) < count {
		tabs = append(tabs, beside(first, first.eval("location.href")))
	}
	for _, p := range tabs {
		p.await("document.visibilityState + ' ' + performance.getEntriesByType('navigation')[0].nextHopProtocol", "visible http/1.1")
		p.await(texts("#vips [data-do]"), "Move to d2,Move to d3")
		p.shows("#events", "elected when the cluster started")
	}

	first.click("Move to d2 (group default)")
	first.click("Move")
	first.shows("#result", "d2 took over the VIPs")
	for _, p := range tabs {
		p.shows("#headline", "d2 serves")
	}
	for deadline := time.Now().Add(patience); streams.Load() != 1; time.Sleep(20 * time.Millisecond) { // between polls
		if time.Now().After(deadline) {
			t.Fatalf("the tabs have %d streams, want 1", streams.Load())
		}
	}

	for _, p := range tabs[1:] { // one of them reads the stream
		p.call("Page.close", nil, nil)
	}
	c.serve("d3", 0, "a test")
	first.shows("#headline", "d3 serves")
	c.wasAsked(t, "transfer d2")
}

// manualLimit is a script that leaves it to the test to end the time of a change, by calling expire.
const manualLimit = `{
	const real = AbortSignal.timeout.bind(AbortSignal);
	AbortSignal.timeout = (ms) => {
		if (ms !== 40000) return real(ms);
		const limit = new AbortController();
		window.expire = () => limit.abort(new DOMException("", "TimeoutError"));
		return limit.signal;
	};
}`

// testRunningChange checks that a change cannot be cancelled once it is sent, and ends with a result whatever happens.
func testRunningChange(t *testing.T, browser *chromium) {
	c := newCluster(1)
	arrived, release := make(chan struct{}, 1), make(chan struct{})
	hang := func(r *http.Request) (*http.Response, error) {
		arrived <- struct{}{}
		select {
		case <-release:
			return nil, nil
		case <-r.Context().Done():
			return nil, r.Context().Err()
		}
	}
	p := browser.open(t, c.link(t))
	move := func() {
		p.click("Move to d2 (group default)")
		p.click("Move")
	}
	p.click("web")
	p.eval(manualLimit)

	c.answerWhen("POST /v1/drains", hang)
	p.click("Drain 10.1.0.22:443")
	p.shows("#q-plan a", "tcp://")
	p.click("Drain")
	<-arrived
	p.shows("#q-progress", "cannot be cancelled")
	p.eval("document.querySelector('#q-cancel').click(); document.querySelector('#q-plan a').click()")
	p.escape()
	p.escape() // a page cannot refuse the second one with preventDefault
	p.await(isAsking, "true")
	release <- struct{}{}
	p.shows("#result", "10.1.0.22:443 is drained")

	const transfer = "POST /v1/groups/default/transfer"
	c.answerWhen(transfer, hang)
	move()
	<-arrived
	p.eval("expire()")
	p.shows("#q-error", "Outcome unknown for “Move the VIPs to d2”: the agent has not answered within 40 s")
	p.escape()
	p.await(isAsking, "false")
	p.shows("#result", "Outcome unknown")

	// The limit ends before the change itself is sent.
	c.answerWhen("GET /v1/status", hang)
	move()
	<-arrived
	p.eval("expire()")
	p.shows("#q-error", "Nothing was changed")
	p.click("Cancel")

	for _, tt := range []struct {
		kind         api.Kind
		want, button string
	}{{api.Unknown, "Outcome unknown", "Close"}, {api.Timeout, "Nothing was changed: too late", "Cancel"}} {
		c.answerWhen(transfer, func(*http.Request) (*http.Response, error) {
			return answerWith(http.StatusGatewayTimeout, fmt.Sprintf(`{"type": %q, "detail": "too late"}`, tt.kind)), nil
		})
		move()
		p.shows("#q-error", tt.want)
		p.shows("#q-cancel", tt.button)
		p.escape()
		p.shows("#result", tt.want)
	}

	c.answerWhen(transfer, hang)
	move()
	<-arrived
	p.call("Page.reload", nil, nil)
	p.shows("#result", "the page was reloaded before the answer came")

	// A new stream fails when the tab is shown again.
	p.click("Move to d2 (group default)")
	c.answerWhen("GET /v1/stream", func(*http.Request) (*http.Response, error) {
		return nil, &net.OpError{Op: "dial", Net: "unix", Err: syscall.ECONNREFUSED}
	})
	p.eval("document.dispatchEvent(new Event('visibilitychange'))")
	p.shows("#reason", "the agent does not answer; check that it runs, or run ipvs-ha ui on another node. Last known")
	p.await(canAgree, "false")
	p.await(texts("[data-do]"), "")
	c.wasAsked(t, `drain 10.1.0.22:443 in tcp://10.9.0.1:443 ""`)
}

// testOutdatedQuestion checks that a question follows the state, and that nothing else happens than it has said.
func testOutdatedQuestion(t *testing.T, browser *chromium) {
	c := newCluster(1)
	c.status.Nodes = c.status.Nodes[:2]
	p := browser.open(t, c.link(t))
	p.click("Drain d2")
	p.shows("#q-text", "Connections are not affected")

	// The VIPs have just moved, and the stream has not said so yet.
	moved := newCluster(1)
	moved.serve("d2", 0, "a test")
	status, _ := moved.Status(t.Context())
	text, err := json.Marshal(status)
	if err != nil {
		t.Fatal(err)
	}
	c.answerWhen("GET /v1/status", func(*http.Request) (*http.Response, error) { return answerWith(http.StatusOK, string(text)), nil })
	p.click("Drain")
	p.shows("#q-error", "Nothing was changed: the state has just changed")

	c.serve("d2", 0, "a test")
	p.shows("#q-text", "Another director takes over the VIPs now")
	p.shows("#q-state", "The state has changed")
	c.lose("d1")
	p.shows("#q-text", "No other director can take over the VIPs, so d2 keeps serving")
	p.click("Cancel")

	c.set(0, 0, api.ServerDown, "refused") // the page opens the service, and would fold it when it is well
	p.click("Drain 10.1.0.22:443")
	c.set(0, 0, api.ServerUp, "")
	p.shows("#count", "none faulty")
	c.set(0, 1, api.ServerDrained, "")
	p.shows("#q-state", "outdated: 10.1.0.22:443 is drained by now")
	p.await(canAgree, "false")
	c.wasAsked(t)
}

// testLimitedOperator checks that the page offers only what the agent allows a team that shares its servers.
func testLimitedOperator(t *testing.T, browser *chromium) {
	c := newCluster(2)
	c.caller = `{"caller":"token web","role":"operator","only":["10.9.0.1/32"],"may":["drain-server","confirm","rollback"]}`
	c.history = []api.Revision{{Revision: 120}, {Revision: 128, Time: time.Now(), Confirm: 300, Foreign: true}}
	c.services[1].Destinations = c.services[0].Destinations
	c.drains = []ipvs.Drain{
		{Address: netip.MustParseAddr("10.1.0.21"), By: "root"},
		{Address: netip.MustParseAddr("10.1.0.23"), Only: "10.9.0.1/32"},
	}
	third := api.DestinationState{Address: netip.MustParseAddrPort("10.1.0.23:443")}
	c.services[0].Destinations = append(slices.Clone(c.services[0].Destinations), third)
	c.set(0, 0, api.ServerDrained, "")
	c.set(0, 2, api.ServerDrained, "")

	p := browser.open(t, c.link(t))
	p.click("web")
	p.shows("#history", "128")
	p.await("[...document.querySelectorAll('[data-do]')].map((b) => b.ariaLabel).join()", "Drain 10.1.0.22:443,Undrain 10.1.0.23:443")
	p.click("Drain 10.1.0.22:443")
	p.shows("#q-all", "in all your services")
	p.eval("document.querySelector('#q-all input').click()")
	p.click("Drain")
	p.shows("#result", "10.1.0.22 is drained")
	c.wasAsked(t, `drain 10.1.0.22 in 10.9.0.1/32 ""`)
}
