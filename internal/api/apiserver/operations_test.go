package apiserver

import (
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

type recording struct {
	*fake
	events []api.Event
}

func (r *recording) Record(e api.Event) { r.events = append(r.events, e) }

func TestOperationsLeaveEvents(t *testing.T) {
	for _, c := range []struct {
		method, path, body string
		status             int
		want               string // kind and cause, without the caller; empty: no event
	}{
		{"DELETE", "/v1/members/d9?message=old+rack", "", 204, "member-removed: removed the member d9: old rack"},
		{"POST", "/v1/members/d9/replace", "", 204, "member-replaced: replaced the member d9"},
		{"POST", "/v1/transfer?message=%E2%80%AEx", "", 204, `transferred: transferred the active role to the next director: \u202ex`},
		{"POST", "/v1/reconcile", "", 204, "reconciled: had the kernels compared with the table"},
		{"POST", "/v1/history/13/confirm", "", 204, "confirmed: confirmed revision 13"},
		{"DELETE", "/v1/members/nobody", "", 404, ""},
		{"POST", "/v1/reconcile?message=a%0Ab", "", 400, ""},
		{"POST", "/v1/reconcile?message=" + strings.Repeat("x", 257), "", 400, ""},
		{"POST", "/v1/reconcile?by=%1b", "", 400, ""},
	} {
		agent := &recording{fake: newFake(t)}
		w := httptest.NewRecorder()
		NewServer(agent, nil).handler(anyone).ServeHTTP(w, httptest.NewRequest(c.method, c.path, strings.NewReader(c.body)))
		got := ""
		for _, e := range agent.events {
			_, did, _ := strings.Cut(strings.TrimPrefix(e.Cause, "an "), " ")
			got += e.Kind + ": " + did
		}
		if w.Code != c.status || got != c.want {
			t.Errorf("%s %.60s: status %d, events %q; want %d, %q", c.method, c.path, w.Code, got, c.status, c.want)
		}
	}
}
