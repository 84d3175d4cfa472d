package agent

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/director"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/reload"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/report/doctor"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/health"
	"github.com/ipvs-ha/ipvs-ha/internal/health/command"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/model/secret"
)

// trialTime is how long a reload waits for the first results of new entries of track.
const trialTime = 30 * time.Second

// newReloader returns the part that replaces a.settings. The agent has loaded shared.
func (a *Agent) newReloader(opts Options, shared *secret.Secret) *reload.Reloader {
	log := opts.Logger.With("part", "reload")
	c := reload.Config{
		File: opts.File, Settings: a.settings, Signals: opts.Reload, Files: checkReceivers, Programs: doctor.Programs,
		Busy: func(busy bool) { tellReloading(busy, log) }, Events: a.events, Logger: log, Edited: a.nextStart.Wake,
		SecretDiffers: func(file configs.Config) (bool, error) {
			next, err := readSecret(file)
			return err == nil && !next.Equal(shared), err
		},
	}
	if a.balancer != nil {
		c.Checker, c.Host = command.NewClient(a.settings.Get().Checks.Socket, health.ErrNoResult), reloadHost{a}
	}
	return reload.New(c)
}

// reloadHost implements reload.Host for a director.
type reloadHost struct{ *Agent }

func (h reloadHost) Try(ctx context.Context, next configs.Config) (warnings []string, err error) {
	all := agentTracks(h).AskTracks(ctx)
	if required := director.PrimaryChecks(&next); len(required) > 0 && !reflect.DeepEqual(required, director.PrimaryChecks(h.settings.Get())) {
		status, err := h.reporter.Status(ctx)
		if err != nil {
			return nil, err
		}
		if i := slices.IndexFunc(status.Nodes, func(n api.NodeStatus) bool { return director.WouldBar(all, next, n) }); i >= 0 {
			return nil, fmt.Errorf("track: %s serves, and would lose its VIPs, because it lacks an entry that has primary: true here; reload %[1]s first", status.Nodes[i].Name)
		}
	}
	if groups := director.Unbound(all, next, h.replica.State().Table()); len(groups) > 0 {
		warnings = append(warnings, "track: no director has a primary check for "+api.GroupsText(groups)+" any more, so a replica may serve there")
	}
	ctx, cancel := context.WithTimeout(ctx, trialTime)
	defer cancel()
	tried := h.balancer.tracker.Try(ctx, trackedObjects(next))
	for _, f := range tried {
		if f.Code != fault.NotPrimary && !f.Harmless() { // a replica is no fault
			warnings = append(warnings, "track: "+f.Message)
		}
	}
	return warnings, h.balancer.director.Objection(next, tried)
}

func (h reloadHost) Use(cfg configs.Config) {
	h.balancer.tracker.Set(trackedObjects(cfg))
	h.balancer.checker.SetNamed(namedForChecks(cfg))
}

// reportFaults turns faults into events until ctx ends.
func (a *Agent) reportFaults(ctx context.Context) error {
	sent := func() bool { cfg := a.settings.Get(); return cfg.Mail.On() || len(cfg.AllReceivers()) > 0 }
	tracked := func() <-chan struct{} { return nil }
	if a.balancer != nil {
		tracked = a.balancer.tracker.Changed
	}
	return a.reporter.ReportFaults(ctx, a.events, tracked, sent)
}
