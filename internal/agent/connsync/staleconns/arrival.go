package staleconns

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/natrules"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/syncd/conns"
)

// A step follows the arrival of a slot. Each sends the probes that have been found so far.
type step struct {
	pause      time.Duration // before it
	looks, all bool          // for more orphans; also in the services that have no server on a director
}

var steps = []step{
	{100 * time.Millisecond, true, false}, // after the announcements, so that the answers come here
	{refusal, true, false},                // for late sync records; the backup daemon is still running
	{2 * time.Second, true, true},         // natsync no longer takes late translations
	// A cloud may need 90 s to move the address.
	{pause: 6 * time.Second},
	{pause: 20 * time.Second},
	{pause: 70 * time.Second},
}

// refusal is longer than an entry lasts after Kernel.End.
const refusal = 1500 * time.Millisecond

// A Kernel has the connections of IPVS.
type Kernel interface {
	Connections() conns.Reader // nil = none
	End(context.Context, []conns.Connection) error
}

// EndOrphans takes the steps whenever a slot has come to this host, until ctx ends.
func (s *Sweeper) EndOrphans(ctx context.Context, k Kernel) error {
	var (
		held, come slot.Set
		todo       []step
		due        <-chan time.Time
		probes     map[probe]bool
	)
	for ctx.Err() == nil && k.Connections() != nil {
		changed, now := s.cfg.Path.Changed(), s.here()
		if now&^held != 0 && s.cfg.Table().UsesSNAT() {
			if come == 0 {
				probes = map[probe]bool{}
			}
			come, todo, due = come|now&^held, steps, time.After(steps[0].pause)
		}
		held, come = now, come&now
		select {
		case <-ctx.Done():
		case <-changed:
		case <-due:
			if err := s.take(ctx, todo[0], k, come, probes); err != nil && ctx.Err() == nil {
				s.cfg.Logger.Warn("cannot end all connections with snat that the move has broken; they wait for their timeouts", "error", err)
			}
			if todo = todo[1:]; len(todo) > 0 && (todo[0].looks || len(probes) > 0) {
				due = time.After(todo[0].pause)
			} else {
				come, probes = 0, nil
			}
		}
	}
	return nil
}

// here returns the slots whose addresses this host serves.
func (s *Sweeper) here() slot.Set {
	status, slots := s.cfg.Path.Status(), s.cfg.Role.Get().Slots.InUse()
	for id := range slots.All() {
		one := status.Slot(id)
		slots = slots.With(id, one.MayServe() && one.HeldCount > 0)
	}
	return slots
}

// take takes one step for these slots, and brings probes up to date.
func (s *Sweeper) take(ctx context.Context, step step, k Kernel, slots slot.Set, probes map[probe]bool) error {
	o, homes := newOrphans(s.cfg.Table()), s.cfg.Role.Get().Slots
	configured, err := host.Addresses()
	if err != nil || slots == 0 || !o.table.UsesSNAT() {
		return err
	}
	for _, a := range configured {
		o.own[a.Prefix.Addr()] = true
	}
	for _, v := range o.table.OwnedVIPs() {
		o.vips[v.Prefix.Addr()] = slots.Has(homes.Home(v.Prefix.Addr()))
	}
	o.suspect(s.cfg.Members(), step.all)
	if step.all { // the earlier steps have few suspects, and no time for this list
		err = eachTranslation(ctx, o.noteTranslation)
	}
	if step.looks && err == nil {
		err = k.Connections().Each(ctx, o.note)
	}
	if err != nil { // a part of a list does not show what IPVS lacks
		clear(o.translated)
	}
	if rest := s.here() & slots; rest != slots { // some have moved on
		return s.take(ctx, step, k, rest, probes)
	}
	var refused []natrules.Flow
	for _, c := range o.stuck {
		refused = append(refused, natrules.Flow{Protocol: ipvs.Protocol(c.Protocol), Client: c.Client, Service: c.Virtual})
	}
	if len(refused) > 0 && !step.all { // by then, the backup daemon has stopped
		err = errors.Join(err, natrules.Refuse(refused, refusal), k.End(ctx, o.stuck))
	}
	if before := len(probes); step.looks {
		if err = errors.Join(err, o.confirm(ctx, probes)); len(probes) > before {
			s.cfg.Logger.Info("resetting the connections with snat that the move has broken", "ends", len(probes)-before)
		}
	}
	refused = slices.DeleteFunc(refused, func(f natrules.Flow) bool { return f.Protocol == ipvs.TCP }) // these have probes
	for p := range probes {
		if !o.vips[p.from.Addr()] {
			delete(probes, p)
		} else if p.flags == asServer { // IPVS or the host's firewall might drop the answer
			refused = append(refused, natrules.Flow{Protocol: ipvs.TCP, Client: p.to, Service: p.from})
		}
	}
	return errors.Join(err, natrules.Refuse(refused, refusal), send(ctx, maps.Keys(probes)))
}
