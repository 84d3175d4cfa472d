package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/peer"
	"github.com/ipvs-ha/ipvs-ha/internal/model/origin"
)

// lateAnswer is how long a former leader has to answer a request.
const lateAnswer = 500 * time.Millisecond

// A forwarder sends requests to the leader, whichever node that is.
type forwarder struct {
	*base
	local   func(ctx context.Context, method string, body []byte) ([]byte, error) // when this node leads
	alone   func() error                                                          // see Node.Alone
	stopped <-chan struct{}                                                       // closed when Run returns
}

// do sends a request to the leader. For a few election timeouts it retries a request that
// was definitely not carried out. If repeatable is true, it also retries a request that may have
// been. Errors match ErrNoLeader, or ErrUnknown when the request may have been carried out.
func (f *forwarder) do(ctx context.Context, method string, body []byte, repeatable bool) ([]byte, error) {
	deadline, asked := time.Now().Add(f.leaderTimeout()), ""
	for {
		if err := f.alone(); err != nil {
			return nil, err
		}
		if refusal := f.diskRefusal(); refusal != nil && method == methodPropose {
			return nil, refusal
		}
		leader := f.knownLeader()
		answer, err := f.try(ctx, leader, method, body)
		// Each new leader gets the whole time, also one that was elected during the attempt.
		if next := f.knownLeader().ID; next != asked || leader.ID != asked {
			deadline, asked = time.Now().Add(f.leaderTimeout()), next
		}
		certain := errors.Is(err, errAgain) || errors.Is(err, peer.ErrNotSent) || errors.Is(err, ErrNoLeader)
		switch {
		case err == nil:
			return answer, nil
		case certain && !errors.Is(err, ErrTooLarge), repeatable && peer.Code(err) == "":
		case certain, peer.Code(err) != "":
			return nil, err
		default:
			return nil, fmt.Errorf("%w: %w", ErrUnknown, err)
		}
		if ctx.Err() == nil && time.Now().Before(deadline) {
			select {
			case <-ctx.Done():
			case <-f.stopped:
			case <-time.After(pollInterval):
				continue
			}
		}
		if errors.Is(err, ErrNoLeader) {
			return nil, err
		}
		return nil, fmt.Errorf("%w: %w", ErrNoLeader, err)
	}
}

// leaderTimeout bounds the wait for a leader. It allows for a few elections.
func (f *forwarder) leaderTimeout() time.Duration { return 5 * f.cfg.Profile.Election }

// try sends a request to leader once.
func (f *forwarder) try(ctx context.Context, leader entry, method string, body []byte) ([]byte, error) {
	switch leader.ID {
	case "":
		return nil, ErrNoLeader
	case f.id:
		return f.local(ctx, method, body)
	}
	late := lateAnswer
	if method == methodTransfer || method == methodRemove { // the leader may hand over first, and answers after that
		late += f.transferTimeout()
	}
	ctx, cancel := f.whileLeads(ctx, leader.ID, late)
	defer cancel()
	request := peer.Request{Method: method, Body: body}
	if o := origin.Of(ctx); method == methodTransfer {
		request.By, request.Reason = o.By, o.Reason
	}
	return f.requests.Do(ctx, leader.ID, leader.Address, request)
}

// whileLeads returns a context that ends when the node with that id has not led for
// about late, so that a request to a dead host does not have to time out.
func (f *forwarder) whileLeads(ctx context.Context, id string, late time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		tick := time.NewTicker(lateAnswer / 2)
		defer tick.Stop()
		for gone := time.Duration(0); gone < late; { // the former leader may be about to answer
			select {
			case <-ctx.Done():
				return
			case <-tick.C:
			}
			if f.knownLeader().ID == id {
				gone = 0
			} else {
				gone += lateAnswer / 2
			}
		}
		cancel()
	}()
	return ctx, cancel
}
