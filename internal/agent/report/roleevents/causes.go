package roleevents

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/cluster/lease"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

// riseCause returns in a few words why this node became the owner of a slot.
func riseCause(t cluster.Tenure) string {
	switch {
	case isFirst(t):
		return "no other director was serving"
	case t.Rise == lease.Unbarred:
		return "became the primary"
	case t.Rise == lease.Resumption:
		return "its lease had expired and was granted again"
	case t.Rise == lease.Handover && t.Reason == "":
		return "took over from " + t.Former
	case t.Reason != "":
		return "took over from " + t.Former + ": " + t.Reason
	}
	return "took over because " + t.Former + " stopped answering"
}

// isFirst reports whether a tenure follows no other that this node knows of.
func isFirst(t cluster.Tenure) bool {
	if t.Rise == lease.Unbarred || t.Rise == lease.Resumption || t.Rise == lease.Handover || t.Reason != "" {
		return false
	}
	return t.Former == "" || t.Rise == lease.Alone && t.Heard == 0
}

func fallCause(id slot.ID, t cluster.Tenure) string {
	switch t.Fall {
	case lease.Given:
		if t.Heir == "" && id != slot.Default {
			return "released the lease: " + t.Why
		}
		return fmt.Sprintf("released the lease for a transfer to %s: %s", t.Heir, t.Why)
	case lease.Unheard:
		if len(t.Silent) == 0 {
			return "lease not renewed: most nodes did not grant it"
		}
		cause := "lease not renewed: no answer from " + strings.Join(t.Silent, ", ")
		if t.Since != 0 {
			cause += fmt.Sprintf(" in the last %d ms of the lease", max(t.Ended-t.Since, 0).Milliseconds())
		}
		return cause
	case lease.Stalled:
		return "lease not renewed: this node did not request the lease in time; the process was stopped, or the host too busy"
	case lease.Barred:
		return "gave up the VIPs: " + t.Why
	case lease.Yielded:
		if t.Heir == "" {
			return "gave up serving alone: " + t.Why
		}
		return fmt.Sprintf("yielded the VIPs to %s, which claims them or is fitter, while the two could not agree on the cluster port", t.Heir)
	case lease.Stopped:
		return "shut down without a handover"
	}
	if id != slot.Default {
		return cmp.Or(t.Why, "the lease has ended")
	}
	return "the other nodes began to choose a new active director"
}

// stopCause returns why the agent is shutting down. It waits for ctx to end, which happens immediately after the
// cluster node stops.
func stopCause(ctx context.Context) string {
	if notify.Sleep(ctx, time.Second) {
		return "the agent is shutting down"
	}
	if cause := context.Cause(ctx); errors.Is(cause, cluster.ErrSuperseded) {
		return "the agent starts over as a new node"
	} else if !errors.Is(cause, context.Canceled) {
		return "the agent has failed: " + cause.Error()
	}
	return "the agent was asked to stop"
}
