// Package webhook posts this node's events to HTTP servers, in order and each at least once. URLs are secrets:
// neither logs nor errors show more than their host.
package webhook

import (
	"context"
	"log/slog"
	"net/http"
	"net/url"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/events"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/metrics"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/report/outbox"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

// Config holds what Run needs.
type Config struct {
	Settings  *notify.Value[configs.Config]
	Events    *events.Log
	Faults    *outbox.Faults
	Recorder  *metrics.Recorder
	Logger    *slog.Logger
	Transport http.RoundTripper // nil: the default
}

// isNews leaves out the changes of the table, with which a deployment would flood a chat or a pager.
func isNews(e api.Event) bool { return e.Kind != events.TableChanged }

// Run posts events to all receivers until ctx ends, which is after the last event.
func Run(ctx context.Context, c Config) error {
	box := outbox.Config{Dir: c.Settings.Get().DataDir, Prefix: "notified-", Settings: c.Settings, Events: c.Events, Faults: c.Faults, Logger: c.Logger}
	client := http.Client{Timeout: postTimeout, CheckRedirect: checkRedirect, Transport: c.Transport}
	defer client.CloseIdleConnections()
	outbox.Run(ctx, box, func(cfg configs.Config) (receivers []outbox.Receiver) {
		for _, to := range cfg.AllReceivers() {
			p := &poster{to: to, cluster: cfg.Cluster.Name, client: client, recorder: c.Recorder}
			name := to.URLFile
			if u, err := url.Parse(to.URL); err == nil && name == "" {
				name = u.Host
			}
			r := outbox.Receiver{Name: "notify " + name, Identity: to.URL + to.URLFile, Wants: isNews, Settings: to, Carrier: p}
			receivers = append(receivers, r)
		}
		return receivers
	})
	return nil
}
