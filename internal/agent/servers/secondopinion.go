package servers

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/health"
	"github.com/ipvs-ha/ipvs-ha/internal/health/judge"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
)

const (
	// opinionTimeout bounds the probes for a second opinion, including the message to the other
	// director. Checks with a longer timeout count as failures on both sides.
	opinionTimeout = 2 * time.Second
	// opinionRetry is the time between queries while this director is cut off.
	opinionRetry = 5 * time.Second
	// withdrawTimeout limits how long a director that is cut off keeps its role for withdraw.
	withdrawTimeout = 500 * time.Millisecond
)

// secondOpinion asks the other directors about servers that this director has just lost, until ctx ends. If only
// this director cannot reach them, it is cut off and hands over its role, as it does after losing a tracked
// interface. It asks again until it reaches as many servers as the others. A fault persists while no other director
// answers.
func (c *Checker) secondOpinion(ctx context.Context) error {
	var question []health.Target
	retry := time.NewTimer(0)
	defer retry.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case question = <-c.questions:
		case <-retry.C:
		}
		if question == nil {
			continue
		}
		node, missed, known := compare(c.reachFromAll(ctx, question))
		switch {
		case !known:
			retry.Reset(opinionRetry)
			continue
		case missed == 0:
			question = nil
			c.blind.Store(false)
			c.cutOff.Store(nil)
		default:
			if !c.blind.Swap(true) {
				c.withdraw(ctx)
			}
			f := fault.Fault{Code: fault.ServersUnreachable, Since: time.Now(), Message: fmt.Sprintf("this director does not reach %s that %s reaches", servers(missed), node)}
			if before := c.cutOff.Load(); before != nil {
				f.Since = before.Since
			}
			c.cutOff.Store(&f)
			retry.Reset(opinionRetry)
		}
		c.changed.Tell()
		c.compared.Tell()
	}
}

// withdraw removes the verdicts of this director, which is cut off, from the cluster's log before the
// role moves.
func (c *Checker) withdraw(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, withdrawTimeout)
	defer cancel()
	if err := c.propose(ctx); err != nil {
		c.log.Warn("the next active director may start without some healthy servers", "error", err)
	}
}

func servers(n int) string {
	if n == 1 {
		return "a real server"
	}
	return fmt.Sprintf("%d real servers", n)
}

// directorKey tells directors with one name apart. It sorts by name, because all directors, those of 0.8.0 too, must break ties alike.
func directorKey(name, id string) string { return name + "\x00" + id }

// compare returns the director that reaches the most targets that this one cannot, and their number. known is false
// if this director cannot reach some and no other one has answered: it may be cut off, and hands over as soon as
// another one is back.
func compare(mine []bool, others map[string][]bool) (node string, missed int, known bool) {
	for key, theirs := range others {
		name, _, _ := strings.Cut(key, "\x00")
		if n := judge.CutOff(mine, theirs); n > missed || n == missed && n > 0 && name < node {
			node, missed = name, n
		}
	}
	return node, missed, len(others) > 0 || !slices.Contains(mine, false)
}

// reachFromAll probes the targets from this director and from the others at the same time. others holds the results
// of those that answer, by directorKey.
func (c *Checker) reachFromAll(ctx context.Context, question []health.Target) (mine []bool, others map[string][]bool) {
	ctx, cancel := context.WithTimeout(ctx, opinionTimeout)
	defer cancel()
	others = map[string][]bool{}
	var wg sync.WaitGroup
	var own []health.Trace
	wg.Go(func() { own = c.reach(ctx, question) })
	var mu sync.Mutex
	for _, m := range c.node.State().Members {
		if m.Witness || m.Local || m.Waiting != "" || !m.Reachable {
			continue
		}
		wg.Go(func() {
			theirs, err := peers.Call[[]bool](ctx, c.node, m.ID, peers.Reach, question)
			if err != nil || len(theirs) != len(question) {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			others[directorKey(m.Name, m.ID)] = theirs
		})
	}
	wg.Wait()
	standbysAsk := c.replica.State().Slots() != nil
	for i, trace := range own {
		mine = append(mine, trace.Passing)
		for _, theirs := range others {
			theirs[i] = theirs[i] || trace.Presumed // such a target says nothing about either director
			if trace.Missing && standbysAsk {       // nor does one whose source is a VIP of another director
				theirs[i] = false
			}
		}
	}
	return mine, others
}

// maxReach is the maximum number of targets in one query.
const maxReach = 200

// reach probes the targets now.
func (c *Checker) reach(ctx context.Context, targets []health.Target) []health.Trace {
	ctx, cancel := context.WithTimeout(ctx, opinionTimeout*3/4) // so that the answer arrives in time
	defer cancel()
	checks := c.replica.State().Table().Checks()
	traces := make([]health.Trace, len(targets))
	var wg sync.WaitGroup
	for i, target := range targets {
		if check, found := checks.Find(target.Check); found {
			wg.Go(func() { traces[i] = c.prober.Once(ctx, check, target) })
		}
	}
	wg.Wait()
	return traces
}

// Reach answers a query from another director. Mere silence is no proof that this one reaches a server.
func (c *Checker) Reach(ctx context.Context, question []health.Target) ([]bool, error) {
	if len(question) > maxReach {
		return nil, fmt.Errorf("request %s: %d targets, the limit is %d", peers.Reach, len(question), maxReach)
	}
	if !c.role.Get().CaughtUp { // the checks may be missing here
		return nil, fmt.Errorf("request %s: not yet caught up with the leader", peers.Reach)
	}
	reached := make([]bool, len(question))
	for i, trace := range c.reach(ctx, question) {
		reached[i] = trace.Passing && !trace.Presumed
	}
	return reached, nil
}
