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
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/internal/slot"
)

func riseCause(id slot.ID, t cluster.Tenure) string {
	if id != slot.Default && t.Rise != lease.Alone { // a group has no election to explain
		return servingCause(id, t)
	}
	switch t.Rise {
	case lease.Succession:
		return fmt.Sprintf("succeeded %s, whose lease ended; this node called the election", t.Former)
	case lease.Handover:
		cause := fmt.Sprintf("leadership transferred from %s", t.Former)
		if t.Reason != "" {
			cause += ": " + reasonOf(t)
		}
		return cause
	case lease.Alone:
		if t.Reason != "" {
			return servingCause(slot.Default, t)
		}
		return fmt.Sprintf("took the VIPs without a majority: no beacon said that %s serves", t.Former)
	case lease.Unbarred:
		return "became the primary; this node was already the leader"
	case lease.Resumption:
		return "the lease was granted again; no other node had led in between"
	}
	if t.Former == "" {
		return "elected; no leader was known before"
	}
	return fmt.Sprintf("elected after raft's election timeout; the former leader was %s", t.Former)
}

// reasonOf returns why the former leader handed over. An older release begins the reason with its own name.
func reasonOf(t cluster.Tenure) string { return strings.TrimPrefix(t.Reason, t.Former+": ") }

// servingCause returns in a few words why this node became the owner of a slot.
func servingCause(id slot.ID, t cluster.Tenure) string {
	switch t.Rise {
	case lease.Succession:
		if t.Former != "" {
			return fmt.Sprintf("succeeded %s, whose lease ended", t.Former)
		}
	case lease.Handover:
		cause := "took over from " + t.Former
		if t.Reason != "" {
			cause += ": " + reasonOf(t)
		}
		return cause
	case lease.Alone:
		if t.Reason != "" {
			return fmt.Sprintf("took over from %s: %s", t.Former, t.Reason)
		}
		return fmt.Sprintf("took over when %s was not heard serving", t.Former)
	case lease.Unbarred:
		return "became the primary"
	case lease.Resumption:
		return "its lease had expired and was granted again"
	}
	switch {
	case id != slot.Default:
		return "got the lease; no owner was known before"
	case t.Former == "":
		return "elected; no leader was known before"
	}
	return fmt.Sprintf("elected after the former leader, %s", t.Former)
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
			return "lease not renewed: a majority of the voters did not grant it"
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
		return fmt.Sprintf("yielded the VIPs to %s, which claims them or is fitter; the two have no majority", t.Heir)
	case lease.Stopped:
		return "shut down without a handover"
	}
	if id != slot.Default {
		return cmp.Or(t.Why, "the lease has ended")
	}
	return "a later term began"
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
