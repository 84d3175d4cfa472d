package serverprobe

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/portcheck"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/reply"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// An operator waits for these probes. Working servers make room for the next at once, but a probe that fails outlasts
// startTime. So any number of failing servers costs little more than one, which takes about a second.
const (
	maxTrying = 64                     // probes at the same time, for all changes together
	startTime = 200 * time.Millisecond // no probe starts later
	quickDial = 250 * time.Millisecond
	quickWait = 200 * time.Millisecond  // after each SYN
	quickTime = 1700 * time.Millisecond // for all probes on a busy host; the answer must arrive within 2 s
)

// A Trier tries the servers that changes of the table add.
type Trier struct {
	directors func() []netip.Addr
	running   chan struct{} // has an element for each probe under way
	try       func(context.Context, Probe) impact.Outcome
}

// NewTrier returns a Trier that leaves out this host and the other directors, which their agents prepare.
func NewTrier(directors func() []netip.Addr) *Trier {
	return &Trier{directors: directors, running: make(chan struct{}, maxTrying), try: tryQuickly}
}

// Try returns an outcome for each trial. It is the zero value for those for which the time was not enough.
func (t *Trier) Try(ctx context.Context, trials []impact.Trial) ([]impact.Outcome, error) {
	if len(trials) > impact.MaxTrials {
		return nil, fmt.Errorf("try %d servers: the limit is %d", len(trials), impact.MaxTrials)
	}
	ctx, cancel := context.WithTimeout(ctx, quickTime)
	defer cancel()
	starting, stop := context.WithTimeout(ctx, startTime)
	defer stop()

	outcomes, directors := make([]impact.Outcome, len(trials)), t.directors()
	var wg sync.WaitGroup
	for i, trial := range trials {
		if slices.Contains(directors, trial.Server.Addr()) {
			continue
		}
		// The first ones need no haste, or a stall would leave all untried.
		if !t.enter(starting, i < maxTrying) {
			break
		}
		wg.Go(func() {
			defer func() { <-t.running }()
			outcomes[i] = t.try(ctx, Probe{
				Service: &ipvs.Service{Key: trial.Service}, Destination: ipvs.Destination{Addr: trial.Server, Forward: trial.Forward}, wait: quickWait,
			})
		})
	}
	wg.Wait()
	return outcomes, nil
}

// enter waits for room for a probe until ctx ends. With evenLate, it also takes room that is free after that.
func (t *Trier) enter(ctx context.Context, evenLate bool) bool {
	if ctx.Err() != nil && !evenLate {
		return false
	}
	select {
	case t.running <- struct{}{}:
		return true
	default:
	}

	select {
	case t.running <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}

// tryQuickly is Run for a server with droute or tunnel, but gives up on one that does not answer at once at its own
// address: silence at the VIP would then prove nothing.
func tryQuickly(ctx context.Context, p Probe) impact.Outcome {
	if p.Forward == ipvs.Masq || p.Obstacle().Code != "" || host.IsLocal(p.Addr.Addr()) {
		return impact.Outcome{}
	}
	first, unrouted := p.route()
	if unrouted.Code != "" {
		return p.outcome(impact.Unrouted, unrouted)
	}

	dialErr := p.dial(ctx, quickDial)
	if !answers(portcheck.StateOf(dialErr)) {
		if way, _ := p.route(); way.vacant() && ctx.Err() == nil {
			return p.outcome(impact.Vacant, silent("no host on %s has answered for this address within %s, so it was not tried", way.device, quickDial))
		}
		return impact.Outcome{}
	}

	f := p.asClient(ctx, dialErr)
	switch last, _ := p.route(); {
	case last.source != first.source: // a new VIP has changed the route, and a server cannot answer an address that it has
	case f.Code == fault.ServerSetup:
		return p.outcome(impact.Unprepared, f)
	case f.Code == fault.ServerSilent:
		return p.outcome(impact.Closed, f)
	}
	return impact.Outcome{}
}

func (t Probe) outcome(kind impact.OutcomeKind, f Finding) impact.Outcome {
	at, _ := t.Ports()
	return impact.Outcome{Kind: kind, At: at, Message: f.Message, Remedy: cmp.Or(f.Remedy, reply.Fault(f.Code, "").Remedy)}
}
