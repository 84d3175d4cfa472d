package status

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/events"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/reply"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/boottime"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/quiet"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
)

const (
	faultPoll   = time.Second     // faults become serious as time passes
	faultSettle = 3 * time.Second // a failover's faults end sooner

	// faultRest is the time between two looks of a node without faults, news and receivers.
	faultRest = 10 * time.Second

	// Faults that flap must not push out other events.
	faultEvents       = 10
	faultEventsPeriod = time.Minute

	// weakServices stands for both codes of services: a service that goes from one to the other is not up.
	weakServices = fault.NoHealthyServer
)

// ReportFaults adds an event when a fault begins to need attention, and when it ends. One node speaks for the
// cluster: the leader about members, and the active director about services.
// tracked signals the next change of a tracked object, and sent reports whether mail or a webhook gets the events.
func (r *Reporter) ReportFaults(ctx context.Context, log *events.Log, tracked func() <-chan struct{}, sent func() bool) error {
	var w faultWatch
	for news := time.Now(); notify.Sleep(ctx, quiet.UntilBeat(faultPoll)); {
		added, changed := log.Added(), tracked()
		w.setSent(sent())
		own, state := r.Own(), r.node.State()
		faults := own.Faults
		for _, m := range state.Members {
			excused := r.replica.State().Director(m.Name).Drained && m.Rejection == "" && r.absence(m) < maxAbsence
			if !m.Reachable && !m.Local && m.Waiting == "" && !excused {
				f := reply.Fault(fault.Unreachable, "cannot be reached")
				f.Object = m.Name
				faults = append(faults, f)
			}
		}
		if state.Recovery != "" {
			shown, _ := r.shown(state)
			faults = append(faults, survival(state, r.cfg.Node, shown.Revision()))
		}
		speaks := func(code fault.Code) bool {
			if code == fault.NoMajority {
				return true
			}
			if code == fault.Unreachable {
				return state.IsLeader
			}
			if code.Rule().Shared {
				return own.State == api.StateActive
			}
			excused := own.Drained && !servesAny(own) && r.past.drains(boottime.Now())[own.Name] < maxDrain
			return !excused || code.Rule().Told
		}
		for _, e := range w.look(faults, speaks, time.Now()) {
			log.Add(e)
		}
		if w.sent || len(w.told)+len(w.differs) > 0 || time.Since(news) < faultRest {
			continue
		}
		select {
		case <-ctx.Done():
		case <-added:
			news = time.Now()
		case <-changed:
			news = time.Now()
		case <-time.After(quiet.UntilBeat(faultRest)):
		}
	}
	return nil
}

// A faultWatch compares the faults with what the events have reported, so it queues nothing.
type faultWatch struct {
	told    map[fault.Code][]api.Fault
	differs map[fault.Code]time.Time // since when the faults are not those in told
	began   time.Time                // of the current period
	events  int                      // in the current period
	sent    bool
}

// setSent notes whether the events have a receiver. The first one gets no earlier events, so the watch starts anew: it
// tells the present faults again, and not the end of one that the receiver never heard of.
func (w *faultWatch) setSent(sent bool) {
	if sent && !w.sent {
		*w = faultWatch{}
	}
	w.sent = sent
}

// look returns an event for each code whose faults have other objects than were reported. It forgets the codes
// for which this node does not speak.
func (w *faultWatch) look(faults []api.Fault, speaks func(fault.Code) bool, now time.Time) (list []api.Event) {
	if w.told == nil {
		w.told, w.differs = map[fault.Code][]api.Fault{}, map[fault.Code]time.Time{}
	}
	if now.Sub(w.began) >= faultEventsPeriod {
		w.began, w.events = now, 0
	}
	present := map[fault.Code][]api.Fault{}
	for code := range w.told {
		present[code] = nil
	}
	for _, f := range faults {
		code := fault.Code(f.Code)
		if code == fault.FewHealthyServers {
			code = weakServices
		}
		if f.Severity != api.Note || code.Rule().Told {
			present[code] = append(present[code], f)
		}
	}
	maps.DeleteFunc(w.differs, func(code fault.Code, _ time.Time) bool { _, known := present[code]; return !known })
	same := func(a, b api.Fault) bool { return a.Code == b.Code && a.Object == b.Object }
	for _, code := range slices.Sorted(maps.Keys(present)) {
		switch since, differs := w.differs[code]; {
		case !speaks(code):
			delete(w.told, code)
			delete(w.differs, code)
		case slices.EqualFunc(present[code], w.told[code], same):
			delete(w.differs, code)
		case !differs:
			w.differs[code] = now
		case now.Sub(since) >= faultSettle && w.events < faultEvents:
			w.events++
			list = append(list, w.tell(code, present[code]))
		}
	}
	return list
}

// tell returns the event that reports the present faults of a code.
func (w *faultWatch) tell(code fault.Code, present []api.Fault) api.Event {
	begins, ends := events.Fault, events.FaultEnded
	if code == weakServices {
		begins, ends = events.ServicesDown, events.ServicesUp
	}
	before := w.told[code]
	delete(w.differs, code)
	if len(present) == 0 {
		delete(w.told, code)
		return api.Event{Kind: ends, Cause: "no longer true: " + causes(before, api.Fault.Cause)}
	}
	w.told[code] = present
	return api.Event{Kind: begins, Cause: causes(present, api.Fault.String)}
}

func causes(faults []api.Fault, text func(api.Fault) string) string {
	texts := shorten.Names(faults, 3, text)
	return shorten.AndMore(strings.Join(texts, "; "), len(faults)-len(texts)+1)
}
