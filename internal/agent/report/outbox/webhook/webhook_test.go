package webhook

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/events"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/report/outbox"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

// A site is an agent that can restart, and its receiver.
type site struct {
	t      *testing.T
	cfg    configs.Config
	live   *notify.Value[configs.Config]
	events *events.Log
	log    bytes.Buffer
	faults outbox.Faults
	began  time.Time

	mu      sync.Mutex
	answers []int // the next statuses, then 200; 0: no connection
	header  http.Header
	got     []string // each request as CAUSE@TIME
}

func newSite(t *testing.T, answers ...int) *site {
	return &site{t: t, began: time.Now(), answers: answers, cfg: configs.Config{DataDir: t.TempDir(), Notify: []string{"https://u:secret@a.test/secret"}}}
}

func (s *site) RoundTrip(r *http.Request) (*http.Response, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var e api.Event
	if r.Method != http.MethodPost || r.Referer() != "" || r.URL.Scheme != "https" || json.NewDecoder(r.Body).Decode(&e) != nil {
		s.t.Errorf("%s %s from %q", r.Method, r.URL, r.Referer())
	}
	s.got = append(s.got, fmt.Sprintf("%s@%v", e.Cause, time.Since(s.began)))
	response := httptest.NewRecorder().Result()
	if len(s.answers) > 0 {
		response.StatusCode, response.Header, s.answers = s.answers[0], s.header, s.answers[1:]
	}
	if response.StatusCode == 0 {
		return nil, errors.New("connection refused")
	}
	return response, nil
}

// runUntil runs the agent for a time, with an event for each cause.
func (s *site) runUntil(d time.Duration, causes string) {
	s.got, s.events = nil, events.NewLog("d1", nil, slog.New(slog.DiscardHandler))
	s.live = notify.NewValue(s.cfg)
	file := s.events.OpenFile(s.cfg.DataDir)
	ctx, cancel := context.WithCancel(s.t.Context())
	var wg sync.WaitGroup
	wg.Go(func() { _ = file.Run(ctx) })
	wg.Go(func() {
		_ = Run(ctx, Config{Settings: s.live, Events: s.events, Faults: &s.faults, Logger: slog.New(slog.NewTextHandler(&s.log, nil)), Transport: s})
	})
	for cause := range strings.FieldsSeq(causes) {
		s.events.Add(api.Event{Kind: events.Active, Cause: cause})
	}
	synctest.Wait()
	time.Sleep(d)
	cancel()
	wg.Wait()
}

// run is like runUntil, and compares the requests.
func (s *site) run(d time.Duration, causes, want string) {
	s.t.Helper()
	s.runUntil(d, causes)
	if got := strings.Join(s.got, " "); got != want {
		s.t.Errorf("requests %q, want %q\n%s", got, want, &s.log)
	}
	if strings.Contains(s.log.String(), "secret") {
		s.t.Errorf("the log shows the URL:\n%s", &s.log)
	}
	s.began = time.Now()
}

func TestResponses(t *testing.T) {
	const again = "a@0s a@1s b@1s"
	moved := http.Header{"Location": {"https://b.test/secret"}}
	for _, tt := range []struct {
		codes  []int
		header http.Header
		want   string
	}{
		{[]int{200, 204, 400, 409, 413, 422}, nil, "a@0s b@0s"},
		{[]int{0, 304, 307, 401, 403, 404, 405, 407, 408, 410, 429, 500, 503}, nil, again},
		{[]int{301, 302, 303}, moved, again},
		{[]int{307, 308}, moved, "a@0s a@0s b@0s"},
		{[]int{307}, http.Header{"Location": {"http://b.test/"}}, again},
		{[]int{429, 503}, http.Header{"Retry-After": {"90"}}, "a@0s a@1m30s b@1m30s"},
		{[]int{429}, http.Header{"Retry-After": {"Sat, 01 Jan 2000 00:00:07 GMT"}}, "a@0s a@7s b@7s"},
		{[]int{429}, http.Header{"Retry-After": {"Sun, 02 Jan 2000 00:00:07 GMT"}, "Date": {"Sun, 02 Jan 2000 00:00:00 GMT"}}, "a@0s a@7s b@7s"},
		{[]int{429}, http.Header{"Retry-After": {"99999999999999999999"}}, "a@0s a@1h0m0s b@1h0m0s"},
		{[]int{429}, http.Header{"Retry-After": {"-1"}}, again},
	} {
		for _, code := range tt.codes {
			synctest.Test(t, func(t *testing.T) {
				s := newSite(t, code)
				s.header = tt.header
				s.run(2*time.Hour, "a b", tt.want)
			})
		}
	}
}

func TestRestartsLoseNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 0, 0, 0)
		s.run(0, "a", "a@0s a@0s a@1s") // down for the whole first run
		s.run(0, "b", "a@0s b@0s")
		s.answers = []int{401, 401, 401}
		s.run(0, "c", "c@0s c@0s c@1s")
		s.cfg.Notify = []string{"https://u:corrected@a.test/"}
		s.run(0, "d", "c@0s d@0s")
		s.cfg.Notify = append(s.cfg.Notify, "https://added.test/")
		s.run(0, "e", "e@0s e@0s")
	})
}

func TestWrongFormatLosesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 200, 400, 400)
		s.run(0, "a b c", "a@0s b@0s c@0s")
		s.answers = []int{400} // the others pass now, so b itself is at fault
		s.run(0, "d", "b@0s c@0s d@0s")
		s.run(0, "e", "e@0s")
	})
}

func TestLastingFailureIsAFault(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 503, 503, 503, 503)
		for at, want := range map[time.Duration]int{2 * time.Second: 0, 10 * time.Second: 1, 20 * time.Second: 0} {
			time.AfterFunc(at, func() {
				if got := s.faults.List(); len(got) != want || want > 0 && (got[0].Object != "notify a.test" || !strings.Contains(got[0].Message, "503")) {
					t.Errorf("after %v: %v, want %d faults", at, got, want)
				}
			})
		}
		s.run(time.Minute, "a", "a@0s a@1s a@3s a@7s a@15s")
	})
}

func TestWrongPathIsExplained(t *testing.T) {
	for _, code := range []int{404, 405} {
		if _, err := judge(code, "", ""); !strings.Contains(fmt.Sprint(err), "Alertmanager ends with /api/v2/alerts") {
			t.Errorf("%d: %v", code, err)
		}
	}
}

func TestLastEvents(t *testing.T) {
	for after, want := range map[string]string{"3": "a@0s a@3s b@3s", "60": "a@0s"} {
		synctest.Test(t, func(t *testing.T) {
			s := newSite(t, 429)
			s.header = http.Header{"Retry-After": {after}}
			s.run(0, "a b", want)
		})
	}
}

func TestURLFileIsReadAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, path := newSite(t), filepath.Join(t.TempDir(), "url")
		s.cfg.Notify, s.cfg.Receivers = nil, []configs.Receiver{{URLFile: path}}
		time.AfterFunc(2*time.Second, func() {
			if err := os.WriteFile(path, []byte("\ufeffhttps://a.test/secret\r\n"), 0o600); err != nil {
				t.Error(err)
			}
		})
		s.run(time.Minute, "a", "a@3s")
	})
}

func TestMessages(t *testing.T) {
	e := api.Event{ID: "d1-1", Node: "d1", Kind: "active", Cause: "<!here> `*a*`\n@all &"}
	const text = "\"text\":\"ipvs-ha lb: d1: active: `&lt;!here&gt; '*a*' @\u200ball &amp;`\"}"
	event := fmt.Sprintf(`{"id":"d1-1","time":"0001-01-01T00:00:00Z","node":"d1","kind":"active","cause":%q,%s`, e.Cause, text)
	alerts := fmt.Sprintf(`[{"labels":{"alertname":"IpvsHaEvent","cluster":"lb","id":"d1-1","kind":"active","node":"d1","severity":"info"},`+
		`"annotations":{"description":%q,"summary":"ipvs-ha lb: d1: active","time":"0001-01-01T00:00:00Z"}}]`, e.Cause)
	for _, tt := range []struct {
		format     configs.EventFormat
		path, want string
	}{
		{"", "/", event},
		{"", "/prefix/api/v2/alerts", alerts},
		{configs.JSONEvents, "/api/v2/alerts", event},
		{configs.SlackEvents, "/", "{" + text},
		{configs.AlertmanagerEvents, "/proxy", alerts},
	} {
		var got strings.Builder
		encoder := json.NewEncoder(&got)
		encoder.SetEscapeHTML(false)
		if err := encoder.Encode(message(tt.format, &url.URL{Path: tt.path}, "lb", e)); err != nil || got.String() != tt.want+"\n" {
			t.Errorf("%q to %s: %v\n%swant\n%s", tt.format, tt.path, err, &got, tt.want)
		}
	}
}

func TestReloadsLoseNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 0, 0, 0)
		s.cfg.Notify = nil
		reload := func(after time.Duration, cause string, urls ...string) {
			time.Sleep(after)
			s.events.Add(api.Event{Kind: events.Reloaded, Cause: cause})
			s.live.Set(configs.Config{DataDir: s.cfg.DataDir, Notify: urls})
		}
		time.AfterFunc(time.Second, func() {
			synctest.Wait()
			reload(0, "added", "https://a.test/")
			reload(1500*time.Millisecond, "same", "https://a.test/") // its pause goes on
			time.Sleep(2500 * time.Millisecond)
			if len(s.faults.List()) != 1 {
				t.Error("no fault after three failures")
			}
			reload(0, "corrected", "https://b.test/")
			reload(time.Second, "removed")
			time.Sleep(time.Second)
			s.events.Add(api.Event{Kind: events.Active, Cause: "late"})
		})
		s.runUntil(time.Minute, "early")
		got := strings.TrimSuffix(strings.Join(s.got, " "), " removed@6s") // it may be on its way already
		if want := "added@1s added@2s added@4s added@5s same@5s corrected@5s"; got != want || len(s.faults.List()) > 0 {
			t.Errorf("requests %q, want %q; faults %v", got, want, s.faults.List())
		}
	})
}

func TestChangesOfTheTableAreNotPosted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 500)
		time.AfterFunc(time.Second/2, func() {
			synctest.Wait()
			for range 2000 {
				s.events.Add(api.Event{Kind: events.TableChanged, Cause: "change"})
			}
			s.events.Add(api.Event{Kind: events.ServersDown, Cause: "b"})
		})
		s.runUntil(time.Minute, "a")
		if got, want := strings.Join(s.got, " "), "a@0s a@1s b@1s"; got != want || strings.Contains(s.log.String(), "lost") {
			t.Errorf("got %s, want %s; log: %s", got, want, &s.log)
		}
	})
}
