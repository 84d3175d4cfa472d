package servers

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/health"
	"github.com/ipvs-ha/ipvs-ha/internal/health/judge"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

const (
	// surveyDelay is the time between a change and its survey. Servers often fail together.
	surveyDelay = time.Second
	// surveyInterval is the time between surveys when no result changes. The reasons may still have changed.
	surveyInterval = 10 * time.Second
	// maxSuspects is the number of servers that a standby compares with the active director.
	maxSuspects = 20
)

// observe surveys the real servers until ctx ends: for status, and for the events of the active
// director. The checker never waits for it. The survey of a large table whose servers are all down
// takes half a second, so surveys take at most a twentieth of the time.
func (c *Checker) observe(ctx context.Context) error {
	var watch serverWatch
	var adopted *ipvs.Verdicts
	idle := time.NewTimer(0)
	defer idle.Stop()
	for {
		changed, role, results, compared := c.replica.Changed(), c.role.Changed(), c.prober.Changed(), c.compared.Next()
		began := time.Now()
		s := c.survey(ctx)
		if ctx.Err() != nil {
			return nil
		}
		took := time.Since(began)
		interval := surveyInterval
		if s.active {
			if s.adopted != adopted {
				adopted = s.adopted
				watch.begin(s)
			}
			event, more := watch.look(s, time.Now())
			if event != nil {
				c.events.Add(*event)
			}
			if more {
				interval = 0
			}
		} else {
			s.faults = c.missed(ctx, s)
		}
		var before []fault.Fault
		if last := c.newest.Load(); last != nil {
			before = last.faults
		}
		fault.Date(s.faults, before, time.Now())
		c.newest.Store(s)
		idle.Reset(interval)
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-role:
		case <-results:
		case <-compared:
		case <-idle.C:
		}
		if !notify.Sleep(ctx, max(surveyDelay, 20*took)) {
			return nil
		}
	}
}

// survey returns the current state of the real servers. It is incomplete if ctx has ended.
func (c *Checker) survey(ctx context.Context) *survey {
	var s survey
	var withheld []judge.Withheld
	_ = c.ask(ctx, func(j *judge.Judge) {
		state := c.replica.State()
		s = survey{
			active: c.Verdicts() != nil, deputy: c.deputy.judges.Load(), adopted: c.adopted,
			table: state.Table(), drains: state.Effective().Drains(), verdicts: j.Verdicts(), judgedAt: c.judgedAt,
		}
		withheld = j.Withheld()
	})
	s.look(func(keys []ipvs.ServiceKey) (lists [][]judge.Server) {
		if len(keys) > 0 {
			_ = c.ask(ctx, func(j *judge.Judge) { lists = servicesOf(j, keys) })
		}
		return lists
	})
	if s.active {
		s.faults = append(s.faults, checkFaults(withheld, c.prober.Status())...)
	}
	return &s
}

// missed returns a fault if this standby cannot reach servers that the active director reaches. A failover would
// then make them unavailable to clients. A standby's slower probes lag behind, so both directors probe again.
func (c *Checker) missed(ctx context.Context, s *survey) []fault.Fault {
	suspects, question := s.suspects(s.down, c.replica.State().Effective().Verdicts())
	if len(suspects) == 0 || c.cutOff.Load() != nil { // status already lists the fault
		return nil
	}
	state := c.node.State()
	mine, others := c.reachFromAll(ctx, question)
	theirs := others[directorKey(state.ActiveName, state.Active)]
	var missed []netip.AddrPort
	for i, server := range suspects {
		if theirs != nil && theirs[i] && !mine[i] {
			missed = append(missed, server)
		}
	}
	if len(missed) == 0 {
		return nil
	}
	return []fault.Fault{{Code: fault.ServersMissed, Message: fmt.Sprintf("cannot reach %s, but %s can", firstFew(missed, netip.AddrPort.String), state.ActiveName)}}
}

// suspects returns the first of the servers that are down on this director, although the cluster's verdicts give
// them connections, and the target of each.
func (s *survey) suspects(down map[netip.AddrPort]downServer, verdicts ipvs.Verdicts) (list []netip.AddrPort, targets []health.Target) {
	for _, addr := range slices.SortedFunc(maps.Keys(down), netip.AddrPort.Compare) {
		one := down[addr]
		check, found := s.table.Checks().Find(one.server.Check)
		if !found || check.Exec != nil || one.server.New || verdicts.Of(one.service).Share(addr) == 0 {
			continue
		}
		list, targets = append(list, addr), append(targets, health.TargetOf(check, one.service, addr))
		if len(list) == maxSuspects {
			break
		}
	}
	return list, targets
}
