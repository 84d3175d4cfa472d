package linearizability

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http/httptrace"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

const (
	clientCount    = 6
	requestTimeout = time.Second
	// All clients send on the same beat, so that their requests overlap although the load is low.
	beat = 80 * time.Millisecond
)

// register is the service whose comment holds the value.
var register = ipvs.ServiceMarked(ipvs.IPv4, 1)

// A recorder sends requests, and keeps their history. It is safe for concurrent use.
type recorder struct {
	setup
	t     *testing.T
	began time.Time
	ids   atomic.Int64

	mu         sync.Mutex
	operations []operation
}

func (r *recorder) now() int64    { return int64(time.Since(r.began)) }
func (r *recorder) newID() string { return fmt.Sprint("w", r.ids.Add(1)) }

// awaitBeat returns just after the next beat, when other requests are likely to be under way.
func (r *recorder) awaitBeat(dice *rand.Rand) {
	time.Sleep(beat - time.Since(r.began)%beat + time.Duration(dice.IntN(3000))*time.Microsecond)
}

func (r *recorder) history() []operation {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clip(r.operations)
}

func (r *recorder) send(ctx context.Context, client int, n *node, in request) answer {
	var connections atomic.Int32
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connections.Add(1) }})
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	o := operation{client: client, node: n.name, in: in, begin: r.now()}
	out, err := call(ctx, n.api, in)
	o.end = r.now()
	fromLog := out.outdated && in.verb == staleRead && out.alone == ""
	if out.outdated && !fromLog && !r.changesAlone {
		r.t.Errorf("%s marks a read as outdated, without cluster.changes_alone", n.name)
	}
	if err != nil {
		out = answer{outcome: r.outcomeOf(in, err)}
	} else if fromLog && !r.pair { // its mark says that it may never be committed
		out = answer{outcome: refused}
	} else if r.pair && (in.verb == staleRead || out.alone != "") {
		o.in.verb, out.ahead = staleRead, true
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if connections.Load() > 1 { // apiclient.Client has retried after a broken connection
		o.out = answer{outcome: unknown}
		r.operations = append(r.operations, o)
	}
	o.out = out
	r.operations = append(r.operations, o)
	return out
}

func call(ctx context.Context, agent *apiclient.Client, in request) (answer, error) {
	w := api.Write{ID: in.id, Wait: api.WaitNone}
	service := ipvs.Service{Key: register, Scheduler: "rr", Comment: in.id}
	switch in.verb {
	case read, staleRead:
		outdated := false
		view, err := agent.Table(api.OnOutdated(ctx, func() { outdated = true }), in.verb == staleRead)
		out := answer{outcome: done, revision: view.Revision, alone: view.Alone, outdated: outdated}
		if s := view.Table.Service(register); s != nil {
			out.value = s.Comment
		}
		return out, err
	case swap:
		w.IfRevision = &in.revision
		fallthrough
	case edit:
		w.Changes = []ipvs.Change{{Op: ipvs.SetService, Key: register, Service: &service}}
	case replace:
		w.Replace = &ipvs.Document{Services: []ipvs.Service{service}}
	case rollback:
		w.Rollback = &in.revision
	}
	result, err := agent.Write(ctx, w)
	out := answer{outcome: done, revision: result.Revision, changed: result.Changed}
	if result.Repeated {
		out.outcome = repeated
	}
	return out, err
}

func (r *recorder) outcomeOf(in request, err error) outcome {
	p, ok := errors.AsType[*api.Problem](err)
	if !ok { // for a write that may have arrived, apiclient.Client returns a Problem
		return unsent
	}
	switch p.Kind {
	case api.Conflict:
		return conflict
	case api.NotFound:
		return notFound
	case api.NoLeader, api.Timeout, api.Refused:
		return refused
	case api.Unknown, api.Internal:
	default:
		r.t.Errorf("%v: unexpected answer %s: %v", in, p.Kind, err)
	}
	return unknown
}

// runClient sends random requests to n until ctx ends. The table has reached the given revision.
func (r *recorder) runClient(ctx context.Context, client int, n *node, dice *rand.Rand, revision uint64) {
	seen := []uint64{revision}
	send := func(ctx context.Context, in request) {
		out := r.send(ctx, client, n, in)
		if out.revision > seen[len(seen)-1] {
			seen = append(seen, out.revision)
		}
	}
	for ctx.Err() == nil {
		r.awaitBeat(dice)
		var in request
		switch choice, back := dice.IntN(10), dice.IntN(30); choice {
		case 0, 1, 2:
			in = request{verb: read}
		case 3:
			in = request{verb: staleRead}
		case 4:
			in = request{verb: edit, id: r.newID()}
		case 5:
			in = request{verb: replace, id: r.newID()}
		case 6:
			send(ctx, request{verb: read})
			in = request{swap, r.newID(), seen[len(seen)-1]}
		case 7:
			in = request{rollback, r.newID(), seen[max(len(seen)-1-back, 0)]}
		case 8: // a recent request of any client
			history := r.history()
			in = history[max(len(history)-1-back, 0)].in
		case 9: // one from before earlier faults
			history := r.history()
			in = history[len(history)*back/30].in
		}
		attempt, hangUp := context.WithCancel(ctx)
		if delay := time.Duration(dice.IntN(2000)) * time.Microsecond; dice.IntN(8) == 0 {
			attempt = httptrace.WithClientTrace(attempt, &httptrace.ClientTrace{WroteRequest: func(httptrace.WroteRequestInfo) { time.AfterFunc(delay, hangUp) }})
		}
		send(attempt, in)
		hangUp()
	}
}
