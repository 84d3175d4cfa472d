package webhook

import (
	"fmt"
	"net/url"
	"strings"
	"time"
	"unicode"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

const alertsPath = "/api/v2/alerts" // of Alertmanager

// An alert is what Alertmanager's API takes. It has no times: by this node's clock, a late event would have ended
// before anybody is told.
type alert struct {
	Labels      map[string]string `json:"labels"`
	Annotations map[string]string `json:"annotations"`
}

// formatOf returns the format in effect.
func formatOf(given configs.EventFormat, target *url.URL) configs.EventFormat {
	if given == "" && strings.HasSuffix(strings.TrimSuffix(target.Path, "/"), alertsPath) {
		return configs.AlertmanagerEvents
	}
	return given
}

// message returns the value whose JSON form a receiver gets for e.
func message(format configs.EventFormat, target *url.URL, cluster string, e api.Event) any {
	summary := fmt.Sprintf("ipvs-ha %s: %s: %s", cluster, e.Node, e.Kind)
	if formatOf(format, target) == configs.AlertmanagerEvents {
		return []alert{{
			// Alertmanager merges alerts with equal labels: with the id, only the repeats of one event.
			Labels:      map[string]string{"alertname": "IpvsHaEvent", "severity": "info", "cluster": cluster, "node": e.Node, "kind": e.Kind, "id": e.ID},
			Annotations: map[string]string{"summary": summary, "description": e.Cause, "time": e.Time.Format(time.RFC3339Nano)},
		}}
	}
	text := summary + ": " + literal(e.Cause)
	if format == configs.SlackEvents {
		return map[string]string{"text": text}
	}
	return struct {
		api.Event
		Text string `json:"text"`
	}{e, text}
}

// Slack reads links and mentions between < and >, even in code. Other chats read a bare @name.
var chatEscapes = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;", "`", "'", "@", "@\u200b")

// literal returns text as inline code, in which a chat reads no markup. Causes quote what real servers have sent.
func literal(text string) string {
	return "`" + strings.Map(func(r rune) rune {
		if unicode.IsControl(r) || unicode.IsSpace(r) {
			return ' '
		}
		return r
	}, chatEscapes.Replace(text)) + "`"
}
