package api

import (
	"context"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// firstRelease returns a client of an agent that has only the given answers, by path.
func firstRelease(t *testing.T, answers map[string]string) *Client {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		answer, ok := answers[r.URL.Path]
		w.Header().Set("ETag", `"7"`)
		if !ok {
			w.WriteHeader(http.StatusNotFound)
			answer = `{"type":"not-found","status":404,"detail":"no such route"}`
		}
		_, _ = io.WriteString(w, answer)
	}))
	t.Cleanup(server.Close)
	return newClient("test", false, func(ctx context.Context) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", server.Listener.Addr().String())
	})
}

func TestStatusOfFirstRelease(t *testing.T) {
	for _, tt := range []struct {
		nodes, headline string
		attention       int
	}{
		{`"state":"active","fence":"open"`, "lb: d1 serves", 0},
		{`"state":"active"},{"name":"d2","state":"unreachable","errors":[{"message":"no answer"}]`, "lb: d1 serves", 1},
		{`"state":"active","fence":"shut"`, "lb: NOBODY SERVES", 1},
		{`"state":"active","fence":"open","errors":[{"object":"table","message":"no ip_vs"}]`, "lb: NOBODY SERVES", 2},
		{`"state":"standby"`, "lb: NOBODY SERVES", 1},
	} {
		s, err := firstRelease(t, map[string]string{
			"/v1/status": `{"cluster":"lb","leader":"d1","revision":7,"nodes":[{"name":"d1",` + tt.nodes + `}]}`,
			"/v1/table":  tableJSON,
		}).Status(t.Context())
		if err != nil || !strings.HasPrefix(s.Headline(), tt.headline) || len(s.NeedsAttention()) != tt.attention {
			t.Errorf("%s: %q, %v, %v", tt.nodes, s.Headline(), s.Faults, err)
		}
	}
}

func TestWriteToFirstRelease(t *testing.T) {
	client := firstRelease(t, map[string]string{"/v1/changes": `{"revision":7,"pending":[]}`})
	for _, tt := range []struct {
		write            Write
		changed, assumed bool
	}{
		{Write{}, true, true},
		{Write{IfRevision: new(uint64(6))}, true, false},
		{Write{IfRevision: new(uint64(7))}, false, false},
	} {
		if r, err := client.Write(t.Context(), tt.write); err != nil || r.Revision != 7 || r.Changed != tt.changed || r.Assumed != tt.assumed {
			t.Errorf("%+v: %+v, %v", tt, r, err)
		}
	}
	for _, w := range []Write{{Confirm: 60}, {Only: make(ipvs.Scope, 1)}} {
		if _, err := client.Write(t.Context(), w); KindOf(err) != Refused {
			t.Errorf("%+v: %v, want a refusal", w, err)
		}
	}
}

func TestGroupsOnOlderAgent(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, `{"type":"malformed","status":400,"detail":"request body: json: unknown field \"groups\""}`, http.StatusBadRequest)
	}))
	defer server.Close()
	client := newClient("test", false, func(ctx context.Context) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", server.Listener.Addr().String())
	})
	_, err := client.Write(t.Context(), Write{Replace: &ipvs.Document{Groups: ipvs.Groups{{Name: "edge"}}}})
	if KindOf(err) != Refused || !strings.Contains(err.Error(), "older release") {
		t.Errorf("%v, want a refusal that names the cause", err)
	}
}

func TestRecordChecksOnOlderAgent(t *testing.T) {
	client := firstRelease(t, map[string]string{"/v1/table": `{"node":"d1","table":{"services":[]}}`})
	for _, key := range []string{"require_answer", "expect"} {
		err := client.explainOlder(t.Context(), NewProblem(Malformed, `request body: checks: json: unknown field "`+key+`"`))
		if KindOf(err) != Refused || !strings.Contains(err.Error(), "require_answer or expect, but") {
			t.Errorf("%s: %v, want a refusal that names the cause", key, err)
		}
	}
}

func TestRecordProbeOnOlderAgent(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusBadRequest)
		_, _ = io.WriteString(w, `{"type":"malformed","status":400,"detail":"request body: json: unknown field \"expect\""}`)
	}))
	defer server.Close()
	client := newClient("test", false, func(ctx context.Context) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", server.Listener.Addr().String())
	})
	if _, err := client.Probe(t.Context(), Probe{}); KindOf(err) != Refused || !strings.Contains(err.Error(), "older release") {
		t.Errorf("%v, want a refusal that names the cause", err)
	}
}

func TestFirstReleaseSeenThroughTheSecond(t *testing.T) {
	for node, serves := range map[string]bool{`"fence":"open"`: true, `"fence":"shut"`: false, `"fence":"open","pace":{}`: false} {
		s, err := firstRelease(t, map[string]string{
			"/v1/status": `{"leader":"d1","faults":[{"code":"takeover","severity":"outage"}],"nodes":[{"name":"d1","state":"active","faults":[],` + node + `}]}`,
		}).Status(t.Context())
		if err != nil || (s.Serving != nil) != serves || (len(s.NeedsAttention()) == 0) != serves {
			t.Errorf("%s: %+v, %v", node, s, err)
		}
	}
}

// A method UnmarshalJSON of Fault would take over the decoding of every type that embeds it.
func TestEmbeddedFault(t *testing.T) {
	var alert struct {
		Fault
		Ticket string `json:"ticket"`
	}
	if err := json.Unmarshal([]byte(`{"code":"kernel","ticket":"7"}`), &alert); err != nil || alert.Code != "kernel" || alert.Ticket != "7" {
		t.Errorf("%#v, %v", alert, err)
	}
}

func TestOutageOfAnOlderGroup(t *testing.T) {
	s := Status{Cluster: "lb", Groups: []GroupSummary{{Name: "core"}, {Name: "edge", Unknown: []string{"d2"}}}}
	for _, tt := range []struct{ group, want string }{
		{"", "lb: NOBODY SERVES group edge as far as this node can see: m"},
		{"core", "lb: NOBODY SERVES group edge: m"}, // the field decides
	} {
		if got := s.OutageLine(Fault{Code: "group-withdrawn", Group: tt.group, Object: "group edge", Message: "m"}); got != tt.want {
			t.Errorf("%q, want %q", got, tt.want)
		}
	}
}

func TestOutageOfAGroupInOtherWords(t *testing.T) {
	s := Status{Cluster: "lb", Groups: []GroupSummary{{Name: "core"}, {Name: "edge"}}}
	if got, want := s.OutageLine(Fault{Code: "group-withdrawn", Group: "edge", Object: "the edge", Message: "m"}), "lb: NOBODY SERVES the edge: m"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}
