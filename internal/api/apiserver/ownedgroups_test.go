package apiserver

import (
	"context"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// owning is an agent that serves the group web, and knows the group db.
type owning struct {
	*recording
	moved []string
}

func (o *owning) Transfer(_ context.Context, node string) error {
	o.moved = append(o.moved, "leadership "+node)
	return nil
}

func (o *owning) TransferGroup(_ context.Context, group, node string) error {
	o.moved = append(o.moved, group+" "+node)
	return nil
}

func (o *owning) Active() bool { return false }

func (o *owning) ServesGroup(name string) (serves, exists bool) {
	return name == "web", name == "web" || name == "db"
}

func TestTransferGroup(t *testing.T) {
	agent := &owning{recording: &recording{fake: newFake(t)}}
	client, _ := serve(t, agent)
	for _, group := range []string{"web", "..", api.DefaultGroup} {
		if err := client.TransferGroup(t.Context(), group, "d2"); err != nil {
			t.Errorf("%s: %v", group, err)
		}
	}
	status, _ := request(t, client, http.MethodPost, "/v1/transfer?to=d2&group=web")
	if client.TransferGroup(t.Context(), "", "d2") == nil || status != http.StatusBadRequest {
		t.Error("a malformed request is accepted")
	}
	if want := []string{"web d2", ".. d2", "leadership d2"}; !slices.Equal(agent.moved, want) {
		t.Errorf("moved %q, want %q", agent.moved, want)
	}
	if e := agent.events[0]; e.Kind != api.EventTransferred || !slices.Equal(e.Groups, []string{"web"}) || !strings.HasSuffix(e.Cause, "transferred group web to d2") {
		t.Errorf("event %+v", e)
	}
}

func TestActiveForAGroup(t *testing.T) {
	handler := NewServer(&owning{recording: &recording{fake: newFake(t)}}, nil).handler(anyone)
	for query, want := range map[string]int{"": 503, "group=default": 503, "group=web": 200, "group=db": 503, "group=wbe": 404, "group=": 404} {
		w := httptest.NewRecorder()
		if handler.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/active?"+query, nil)); w.Code != want {
			t.Errorf("%q: status %d, want %d", query, w.Code, want)
		}
	}
}
