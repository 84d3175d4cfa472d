package cluster

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/ipvs-ha/ipvs-ha/cluster/lease"
)

// answerRequest serves methodLease. While a promise to another leader binds this node, the
// request waits.
func (l *leaseRunner) answerRequest(ctx context.Context, from string, body []byte) ([]byte, error) {
	var r lease.Request
	if err := json.Unmarshal(body, &r); err != nil {
		return nil, err
	}
	if err := l.promises.cover(r.Length); err != nil {
		return nil, err
	}
	deadline := l.cfg.Now() + r.Length
	type answer struct {
		report lease.Report
		err    error
	}
	answers := make(chan answer, 1)
	l.do(func(m *lease.Machine) {
		m.HandleRequest(from, r, deadline, func(report lease.Report, err error) { answers <- answer{report, err} })
	})
	select {
	case a := <-answers:
		if a.err != nil {
			return nil, fmt.Errorf("%w: %w", ErrRefused, a.err)
		}
		return json.Marshal(a.report)
	case <-ctx.Done():
		return nil, fmt.Errorf("%w: another leader's lease has not ended: %w", ErrRefused, ctx.Err())
	}
}

// answerRelease serves methodRelease.
func (l *leaseRunner) answerRelease(from string, body []byte) error {
	var r lease.Release
	if err := json.Unmarshal(body, &r); err != nil {
		return err
	}
	l.do(func(m *lease.Machine) { m.HandleRelease(from, r) })
	return nil
}

// answerPoll serves methodPoll.
func (l *leaseRunner) answerPoll(from string, body []byte) ([]byte, error) {
	var r lease.PollRequest
	if err := json.Unmarshal(body, &r); err != nil {
		return nil, err
	}
	var answer lease.PollAnswer
	l.do(func(m *lease.Machine) { answer = m.HandlePoll(from, r) })
	return json.Marshal(answer)
}
