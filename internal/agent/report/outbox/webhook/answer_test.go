package webhook

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

type answering func(w http.ResponseWriter, r *http.Request)

func (a answering) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	a(w, r)
	return w.Result(), nil
}

func TestAnswerIsExplainedWithoutTheURL(t *testing.T) {
	const target = "https://PwUser:PwWord@chat.test/services/T0/archived/PwPath?channel=PwQuery"
	for _, c := range []struct {
		format     configs.EventFormat
		code       int
		body, want string
	}{
		{configs.SlackEvents, 404, "no_service", `404 Not Found: "no_service"; create a new webhook in the chat, and put its URL into notify`},
		{"", 410, "channel_is_archived\n", `410 Gone: "channel_is_archived"; unarchive the channel, or ` + otherChannel},
		{"", 400, "invalid_payload", `"invalid_payload"; set format: slack in notify`},
		{configs.SlackEvents, 400, "invalid_payload", `"invalid_payload"; check the format in notify`},
		{configs.SlackEvents, 404, `{"message": "Unknown Webhook", "code": 10015}`, `"Unknown Webhook"; check the URL; if the webhook was deleted, ` + newWebhook},
		{configs.JSONEvents, 403, `{"error": {"message": "no permission"}}`, `403 Forbidden: "no permission"`},
		{configs.JSONEvents, 404, "<html>a page</html>", "404 Not Found; check the URL's path"},
		{configs.AlertmanagerEvents, 404, "", "for Alertmanager ends with /api/v2/alerts"},
		{configs.JSONEvents, 500, "no hook " + target, `"no hook https://***:***@chat.test/services/***/***/***?***"`},
		{configs.JSONEvents, 500, "pwpath", `"***"`},
		{configs.JSONEvents, 307, "", ""}, // net/http quotes the Location
	} {
		p := poster{to: configs.Receiver{URL: target, Format: c.format}}
		p.client.Transport = answering(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Location", "http://[?"+r.URL.RawQuery)
			w.WriteHeader(c.code)
			_, _ = io.WriteString(w, c.body)
		})
		_, _, err := p.post(t.Context(), api.Event{})
		got := fmt.Sprint(err)
		if !strings.HasSuffix(got, c.want) || err == nil || strings.Contains(strings.ToLower(got), "pw") {
			t.Errorf("%d %s: got %s\nwant the end %s", c.code, c.body, got, c.want)
		}
	}
}
