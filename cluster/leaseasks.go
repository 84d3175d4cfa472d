package cluster

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/lease"
	"github.com/ipvs-ha/ipvs-ha/cluster/peer"
)

// An ask is a lease request or a poll that a voter has not answered yet. It is sent as a datagram
// first. If there is no answer when the next request is due, it is also sent over TCP: a firewall may
// drop datagrams, and older releases do not support them. The first answer counts.
type ask struct {
	leaseMessage
	voter  string
	round  uint64        // of a poll
	repeat time.Duration // when to send it over TCP, since boot; 0: already sent
	until  time.Duration // when an answer becomes useless, since boot
}

// Request implements lease.Node.
func (l *leaseRunner) Request(voter string, r lease.Request) {
	l.ask(ask{voter: voter, leaseMessage: leaseMessage{kind: leaseRequest, request: r}}, r.Length)
}

// Poll implements lease.Node.
func (l *leaseRunner) Poll(voter string, round uint64, r lease.PollRequest) {
	l.ask(ask{voter: voter, round: round, leaseMessage: leaseMessage{kind: leasePoll, poll: r}}, l.cfg.Profile.Lease/2)
}

// ask sends a to its voter. The caller must hold mu. The machine bounds the number of asks.
func (l *leaseRunner) ask(a ask, timeout time.Duration) {
	if l.closed {
		return
	}
	now := l.cfg.Now()
	l.asked++
	a.number, a.until = l.asked, now+timeout
	if l.tell(a.voter, &a.leaseMessage) {
		a.repeat = now + l.cfg.Profile.Interval()
	} else {
		l.askByTCP(a)
	}
	l.asks = append(l.asks, a)
}

// repeatAsks retransmits over TCP the asks that voters have not answered in time. It returns when it must be called
// again, or next if that is earlier. The caller must hold mu.
func (l *leaseRunner) repeatAsks(next time.Duration) time.Duration {
	now := l.cfg.Now()
	for i := range l.asks {
		switch a := &l.asks[i]; {
		case a.repeat == 0 || l.closed:
		case a.repeat > now:
			next = min(next, a.repeat)
		default:
			a.repeat = 0
			l.askByTCP(*a)
		}
	}
	return next
}

// askByTCP sends a over TCP. If that fails, no answer by datagram is expected either. The caller must
// hold mu.
func (l *leaseRunner) askByTCP(a ask) {
	timeout := a.until - l.cfg.Now()
	l.sending.Go(func() {
		ctx, cancel := context.WithTimeout(l.work, timeout)
		defer cancel()
		answer := leaseMessage{kind: leaseGrant, number: a.number}
		var err error
		if a.kind == leaseRequest {
			err = l.call(ctx, a.voter, methodLease, a.request, &answer.report)
		} else {
			answer.kind = leasePollAnswer
			err = l.call(ctx, a.voter, methodPoll, a.poll, &answer.answer)
		}
		if err != nil {
			answer = leaseMessage{kind: leaseRefusal, number: a.number}
		}
		l.do(func(m *lease.Machine) { l.answered(m, a.voter, &answer) })
	})
}

// call sends a request to a voter over TCP and reads the answer.
func (l *leaseRunner) call(ctx context.Context, voter, method string, request, answer any) error {
	body, err := json.Marshal(request)
	if err != nil {
		return err
	}
	if body, err = l.requests.Do(ctx, voter, l.raft.address(voter), peer.Request{Method: method, Body: body}); err != nil {
		return err
	}
	return json.Unmarshal(body, answer)
}

// answered passes a voter's answer to the machine, if it is the first answer to an ask. The caller must
// hold mu.
func (l *leaseRunner) answered(m *lease.Machine, voter string, answer *leaseMessage) {
	for i := range l.asks {
		a := &l.asks[i]
		if a.number != answer.number || a.voter != voter {
			continue
		}
		poll, round, request := a.kind == leasePoll, a.round, a.request
		if poll && answer.kind == leaseGrant || !poll && answer.kind == leasePollAnswer {
			return // an answer to something else
		}
		l.asks = slices.Delete(l.asks, i, i+1)
		switch answer.kind {
		case leaseGrant:
			m.Granted(voter, request, answer.report, nil)
		case leasePollAnswer:
			m.Polled(voter, round, answer.answer)
		default:
			if poll {
				m.Polled(voter, round, lease.PollAnswer{})
			} else {
				m.Granted(voter, request, lease.Report{}, lease.ErrRefused)
			}
		}
		return
	}
}
