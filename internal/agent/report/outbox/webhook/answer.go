package webhook

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/metrics"
	"github.com/ipvs-ha/ipvs-ha/internal/text/withheld"
)

// maxReason is the length of the longest reason that is shown, in bytes. A longer text is a page.
const maxReason = 120

const (
	newWebhook   = "create a new webhook in the chat, and put its URL into notify"
	otherChannel = "create a webhook for another channel, and put its URL into notify"
	slackFormat  = "set format: slack in notify"
)

// slackHints has the remedies for the reasons of Slack's incoming webhooks.
var slackHints = map[string]string{
	"no_service": newWebhook, "no_service_id": newWebhook, "no_active_hooks": newWebhook, "invalid_token": newWebhook,
	"no_team": newWebhook, "team_disabled": newWebhook,
	"channel_is_archived": "unarchive the channel, or " + otherChannel, "channel_not_found": otherChannel,
	"posting_to_general_channel_denied": otherChannel, "action_prohibited": "ask the chat's administrator to allow the webhook",
	"invalid_payload": slackFormat, "no_text": slackFormat,
}

// reasonIn returns the short reason in the body of an answer, or "". The body may repeat the URL.
func reasonIn(body []byte, secrets []string) string {
	text := strings.TrimSpace(string(body))
	var value any
	if json.Unmarshal(body, &value) == nil {
		for object, ok := value.(map[string]any); ok; object, ok = value.(map[string]any) {
			if value = object["message"]; value == nil {
				value = object["error"]
			}
		}
		text, _ = value.(string)
	}
	switch {
	case slackHints[text] != "":
		return text
	case len(text) > maxReason || strings.ContainsAny(text, "<\n"):
		return ""
	}
	return withheld.Mask(text, secrets)
}

// judge gives up an event only if the server objects to its content, so that it cannot block the later ones. Any
// other refusal would hit them too.
func judge(code int, format configs.EventFormat, reason string) (metrics.Post, error) {
	if code/100 == 2 {
		return metrics.Delivered, nil
	}
	result, hint := metrics.Failed, ""
	switch code {
	case http.StatusBadRequest, http.StatusConflict, http.StatusRequestEntityTooLarge, http.StatusUnprocessableEntity:
		result, hint = metrics.Refused, "check the format in notify"
	case http.StatusNotFound, http.StatusMethodNotAllowed, http.StatusGone:
		switch hint = "check the URL's path"; format {
		case configs.SlackEvents:
			hint = "check the URL; if the webhook was deleted, " + newWebhook
		case configs.AlertmanagerEvents, "": // without that path, it is not recognized
			hint += ", which for Alertmanager ends with " + alertsPath
		}
	}
	if code/100 == 3 {
		hint = "put the final URL into notify"
	}
	err := fmt.Errorf("the server responded with %d %s", code, http.StatusText(code))
	if reason != "" && !strings.EqualFold(reason, http.StatusText(code)) {
		err = fmt.Errorf("%w: %q", err, reason)
	}
	if own := slackHints[reason]; own != slackFormat || format != configs.SlackEvents {
		hint = cmp.Or(own, hint)
	}
	if hint != "" {
		err = fmt.Errorf("%w; %s", err, hint)
	}
	return result, err
}
