// Package webhook posts this node's events to HTTP servers, in order and each at least once. URLs are secrets:
// neither logs nor errors show more than their host.
package webhook

import (
	"context"
	"log/slog"
	"net/http"
	"net/url"

	"github.com/ipvs-ha/ipvs-ha/agent/internal/events"
	"github.com/ipvs-ha/ipvs-ha/agent/internal/outbox"
	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/metrics"
)

// Config holds what Run needs.
type Config struct {
	Settings  configs.Config
	Events    *events.Log
	Faults    *outbox.Faults
	Recorder  *metrics.Recorder
	Logger    *slog.Logger
	Transport http.RoundTripper // nil: the default
}

// Run posts events to all receivers until ctx ends, which is after the last event.
func Run(ctx context.Context, c Config) error {
	var receivers []outbox.Receiver
	for _, to := range c.Settings.AllReceivers() {
		p := &poster{to: to, cluster: c.Settings.Cluster.Name, recorder: c.Recorder}
		p.client = http.Client{Timeout: postTimeout, CheckRedirect: checkRedirect, Transport: c.Transport}
		defer p.client.CloseIdleConnections()
		name := to.URLFile
		if u, err := url.Parse(to.URL); err == nil && name == "" {
			name = u.Host
		}
		receivers = append(receivers, outbox.Receiver{Name: "notify " + name, Identity: to.URL + to.URLFile, Carrier: p})
	}
	outbox.Run(ctx, outbox.Config{Dir: c.Settings.DataDir, Prefix: "notified-", Events: c.Events, Faults: c.Faults, Logger: c.Logger}, receivers)
	return nil
}
