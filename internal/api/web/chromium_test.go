package web_test

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// patience is the longest wait for anything in the browser.
const patience = 2 * time.Minute

// chromium is a headless browser. The tests speak its DevTools protocol over a pipe: JSON messages that end with a
// zero byte.
type chromium struct {
	to io.Writer

	mu      sync.Mutex
	next    int
	waiting map[int]chan answer
	tabs    map[string]*tab // by session
}

type answer struct {
	Result json.RawMessage
	Error  *struct{ Message string }
}

// startChromium returns a browser that ends with the test.
func startChromium(t *testing.T) *chromium {
	t.Helper()
	testenv.Need(t, testenv.Slow)
	path := testenv.Program(t, "chromium-headless-shell", "chromium", "google-chrome")
	commandsOut, commands, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	replies, repliesIn, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	var log bytes.Buffer
	cmd := exec.Command(path, "--headless", "--no-sandbox", "--remote-debugging-pipe", "--user-data-dir="+t.TempDir(),
		"--disable-gpu", "--disable-dev-shm-usage", "--disable-background-networking", "--disable-component-update", "--disable-extensions",
		"--disable-sync", "--no-first-run", "--password-store=basic", "--lang=en-GB", "about:blank")
	cmd.Env = append(os.Environ(), "HOME="+t.TempDir())
	cmd.ExtraFiles = []*os.File{commandsOut, repliesIn} // 3 and 4
	cmd.Stderr = &log
	cmd.WaitDelay = time.Second
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	commandsOut.Close()
	repliesIn.Close()
	b := &chromium{to: commands, waiting: map[int]chan answer{}, tabs: map[string]*tab{}}
	read := make(chan struct{})
	go func() { defer close(read); b.read(replies) }()
	t.Cleanup(func() {
		if _, err := b.call(context.Background(), "", "Browser.close", struct{}{}); err != nil {
			_ = cmd.Process.Kill()
		}
		<-read // the browser has closed the pipe
		_ = cmd.Wait()
		if t.Failed() {
			t.Logf("%s\n%s", path, log.String())
		}
	})
	return b
}

// read reads messages from the browser until it exits.
func (b *chromium) read(from io.Reader) {
	for messages := bufio.NewReader(from); ; {
		text, err := messages.ReadBytes(0)
		if err != nil {
			b.mu.Lock()
			defer b.mu.Unlock()
			for _, wait := range b.waiting {
				close(wait)
			}
			b.waiting = nil
			return
		}
		var m struct {
			ID        int
			SessionID string
			Method    string
			Params    json.RawMessage
			answer
		}
		if json.Unmarshal(text[:len(text)-1], &m) != nil {
			continue
		}
		b.mu.Lock()
		wait, tab := b.waiting[m.ID], b.tabs[m.SessionID]
		delete(b.waiting, m.ID)
		b.mu.Unlock()
		if wait != nil {
			wait <- m.answer
		} else if tab != nil {
			tab.take(m.Method, m.Params)
		}
	}
}

// call sends a command and returns its result.
func (b *chromium) call(ctx context.Context, session, method string, params any) (json.RawMessage, error) {
	wait := make(chan answer, 1)
	b.mu.Lock()
	if b.waiting == nil {
		b.mu.Unlock()
		return nil, errors.New("the browser has ended")
	}
	b.next++
	b.waiting[b.next] = wait
	message := map[string]any{"id": b.next, "method": method, "params": params}
	if session != "" {
		message["sessionId"] = session
	}
	text, err := json.Marshal(message)
	if err == nil {
		_, err = b.to.Write(append(text, 0))
	}
	b.mu.Unlock()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	select {
	case a, ok := <-wait:
		switch {
		case !ok:
			return nil, fmt.Errorf("%s: the browser has ended", method)
		case a.Error != nil:
			return nil, fmt.Errorf("%s: %s", method, a.Error.Message)
		}
		return a.Result, nil
	case <-ctx.Done():
		return nil, fmt.Errorf("%s: %w", method, ctx.Err())
	}
}

// tab is a page in the browser.
type tab struct {
	t       *testing.T
	browser *chromium
	session string
	profile string // tabs with the same one share their cookies, locks and connections

	mu        sync.Mutex
	requests  []string // URLs
	tokenless []string // URLs of the API that were asked without a token
	errors    []string // that the browser logs
}

// violations is a script that lists what the page's policy has refused.
const violations = `window.refused = []; addEventListener("securitypolicyviolation", (v) => refused.push(v.effectiveDirective + " " + v.blockedURI));`

// open returns a tab with a profile of its own.
func (b *chromium) open(t *testing.T, url string) *tab {
	t.Helper()
	first := &tab{t: t, browser: b}
	var profile struct {
		ID string `json:"browserContextId"`
	}
	first.browserCall("Target.createBrowserContext", nil, &profile)
	t.Cleanup(func() { _, _ = b.call(context.Background(), "", "Target.disposeBrowserContext", profile) })
	first.profile = profile.ID
	return beside(first, url)
}

// beside opens another tab in the profile of other. It has its own window, and so is visible too.
func beside(other *tab, url string) *tab {
	t, b := other.t, other.browser
	t.Helper()
	p := &tab{t: t, browser: b, profile: other.profile}
	var target struct{ TargetID string }
	window := map[string]any{"url": "about:blank", "browserContextId": p.profile, "newWindow": true, "width": 1200, "height": 900}
	p.browserCall("Target.createTarget", window, &target)
	var attached struct{ SessionID string }
	p.browserCall("Target.attachToTarget", map[string]any{"targetId": target.TargetID, "flatten": true}, &attached)
	p.session = attached.SessionID
	b.mu.Lock()
	b.tabs[p.session] = p
	b.mu.Unlock()
	for _, domain := range []string{"Page", "Network", "Log", "Runtime"} {
		p.call(domain+".enable", nil, nil)
	}
	p.call("Emulation.setScrollbarsHidden", map[string]bool{"hidden": true}, nil)
	p.call("Security.setIgnoreCertificateErrors", map[string]bool{"ignore": true}, nil) // as a user who accepts the warning
	p.call("Page.addScriptToEvaluateOnNewDocument", map[string]any{"source": violations}, nil)
	p.call("Page.navigate", map[string]any{"url": url}, nil)
	t.Cleanup(func() {
		if t.Failed() {
			p.mu.Lock()
			defer p.mu.Unlock()
			t.Logf("the browser logged %q", p.errors)
		}
	})
	return p
}

func (p *tab) take(method string, params json.RawMessage) {
	var event struct {
		Request struct {
			URL     string
			Headers struct{ Authorization string }
		}
		Type, ErrorText  string
		Canceled         bool
		Entry            struct{ Level, Text string }
		ExceptionDetails struct{ Exception struct{ Description string } }
	}
	_ = json.Unmarshal(params, &event)
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case method == "Network.requestWillBeSent":
		p.requests = append(p.requests, event.Request.URL)
		if strings.Contains(event.Request.URL, "/v1/") && event.Request.Headers.Authorization == "" {
			p.tokenless = append(p.tokenless, event.Request.URL)
		}
	case method == "Network.loadingFailed" && event.Type == "Document" && !event.Canceled:
		p.errors = append(p.errors, "the page itself did not load: "+event.ErrorText)
	case method == "Log.entryAdded" && event.Entry.Level == "error":
		p.errors = append(p.errors, event.Entry.Text)
	case method == "Runtime.exceptionThrown":
		p.errors = append(p.errors, event.ExceptionDetails.Exception.Description)
	}
}

func (p *tab) browserCall(method string, params, result any) {
	p.t.Helper()
	p.callIn("", method, params, result)
}

func (p *tab) call(method string, params, result any) {
	p.t.Helper()
	p.callIn(p.session, method, params, result)
}

func (p *tab) callIn(session, method string, params, result any) {
	p.t.Helper()
	if params == nil {
		params = struct{}{}
	}
	body, err := p.browser.call(p.t.Context(), session, method, params)
	if err == nil && result != nil {
		err = json.Unmarshal(body, result)
	}
	if err != nil {
		p.t.Fatal(err)
	}
}

// eval returns the value of a JavaScript expression as text, or an error, for example if the tab is navigating to
// another page.
func (p *tab) eval(expression string) string {
	var value struct {
		Result           struct{ Value any }
		ExceptionDetails *struct{ Exception struct{ Description string } }
	}
	body, err := p.browser.call(p.t.Context(), p.session, "Runtime.evaluate", map[string]any{"expression": expression, "returnByValue": true})
	if err == nil {
		err = json.Unmarshal(body, &value)
	}
	switch {
	case err != nil:
		return "error: " + err.Error()
	case value.ExceptionDetails != nil:
		return "error: " + value.ExceptionDetails.Exception.Description
	}
	return fmt.Sprint(value.Result.Value)
}

// await waits until a JavaScript expression has the wanted value.
func (p *tab) await(expression, want string) {
	p.t.Helper()
	got := ""
	for deadline := time.Now().Add(patience); time.Now().Before(deadline); time.Sleep(20 * time.Millisecond) { // between polls
		if got = p.eval(expression); got == want {
			return
		}
	}
	p.t.Fatalf("%s is %q, want %q; the page shows:\n%s", expression, got, want, p.eval("document.body.innerText"))
}

// shows waits until the element that selector finds has the text.
func (p *tab) shows(selector, text string) {
	p.t.Helper()
	p.await(fmt.Sprintf("(document.querySelector(%q)?.innerText ?? '').includes(%q)", selector, text), "true")
}

// click clicks the button or link with this name, as assistive software reads it.
func (p *tab) click(name string) {
	p.t.Helper()
	p.await(fmt.Sprintf("(() => { const b = [...document.querySelectorAll('button, a')].find((b) => b.checkVisibility() && !b.disabled && (b.ariaLabel || b.innerText) === %q); b?.click(); return Boolean(b); })()", name), "true")
}

// escape presses that key.
func (p *tab) escape() {
	p.t.Helper()
	for _, kind := range []string{"keyDown", "keyUp"} {
		p.call("Input.dispatchKeyEvent", map[string]any{"type": kind, "key": "Escape", "code": "Escape", "windowsVirtualKeyCode": 27}, nil)
	}
}

// resize sets the size of the window.
func (p *tab) resize(width, height int) {
	p.t.Helper()
	p.call("Emulation.setDeviceMetricsOverride", map[string]any{"width": width, "height": height, "deviceScaleFactor": 1, "mobile": false}, nil)
}

// picture writes the whole page to a file. To keep it, name a directory in IPVS_HA_SCREENSHOTS.
func (p *tab) picture(name string) {
	p.t.Helper()
	var picture struct{ Data []byte }
	p.call("Page.captureScreenshot", map[string]any{"captureBeyondViewport": true}, &picture)
	dir := cmp.Or(os.Getenv("IPVS_HA_SCREENSHOTS"), p.t.TempDir())
	if err := os.WriteFile(filepath.Join(dir, name+".png"), picture.Data, 0o644); err != nil {
		p.t.Fatal(err)
	}
}

// elsewhere returns the requests to servers other than origin.
func (p *tab) elsewhere(origin string) (list []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, url := range p.requests {
		if !strings.HasPrefix(url, origin+"/") && !strings.HasPrefix(url, "about:") {
			list = append(list, url)
		}
	}
	return list
}
