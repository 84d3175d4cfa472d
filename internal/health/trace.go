package health

import (
	"context"
	"fmt"
	"log/slog"
	"runtime/debug"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/health/pinged"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Trace is the record of one probe.
type Trace struct {
	Passing bool
	Share   uint8  // 1 to 100 if Passing
	Reason  string // of the failure; empty if Passing
	Missing bool   // neither a success nor a failure: Reason is a cause on this host
	Took    time.Duration
	Steps   []Step

	Presumed bool  // Passing, although neither the UDP server nor its host has shown a sign of life
	Weight   int32 // see Result.Weight

	start time.Time
}

// Step is a part of a probe that has succeeded, such as "connected from 10.0.0.1:40312".
type Step struct {
	After time.Duration // from the start of the probe to the end of the step
	Text  string        // printable
}

func (t *Trace) add(format string, args ...any) {
	t.Steps = append(t.Steps, Step{time.Since(t.start), fmt.Sprintf(format, args...)})
}

// Once probes a target now, whether or not Run is running, and changes no result. TargetOf returns the
// target for a server. The probe's connection may stay open for two more seconds.
func (p *Prober) Once(ctx context.Context, check ipvs.Check, target Target) Trace {
	d := p.define(check)
	t := Trace{start: time.Now()}
	var sockets pings
	defer sockets.close()
	a := &attempt{target: target, pings: &sockets, trace: &t}
	err := p.outcome(&d.check, target, p.ask(ctx, d, a, time.Duration(d.check.Timeout)))
	go p.hangUp(context.WithoutCancel(ctx), a, &d.check)
	t.Took = time.Since(t.start)
	if err != nil {
		t.Reason, t.Missing = reasonOf(err, time.Duration(d.check.Timeout)), isLocal(err)
		return t
	}
	t.Passing, t.Share, t.Weight = true, a.share, a.weight
	return t
}

// ask probes a target in the calling goroutine. A panic is a failure of the server, because an
// answer has caused it. The caller must call hangUp afterwards.
func (p *Prober) ask(ctx context.Context, d *definition, a *attempt, timeout time.Duration) (err error) {
	target := a.target
	a.backlog, a.memory, a.host = p.backlog, p.config.Pinged, pinged.HostOf(&d.check, target.Address.Addr())
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("a bug in ipvs-ha: the answer caused a panic: %v", cause)
			if d.panicked.CompareAndSwap(false, true) {
				p.log.Error("a health check panicked", slog.String("check", d.check.Name),
					slog.String("server", target.Address.String()), slog.Any("panic", cause), slog.String("stack", string(debug.Stack())))
			}
		}
	}()
	if a.route, err = p.routeOf(&d.check, target); err != nil {
		return err
	}
	host, port := p.refusals.of(d, target.Address.Addr()), target.Address.Port()
	if host == nil {
		return a.run(ctx, d, timeout)
	}
	waits := func() bool { return a.trace == nil && host.rations(d, port) } // callers of Once cannot wait
	for {
		waited := waits()
		if waited {
			host.await(ctx)
		}
		a.doubt = host.doubt(port)
		err = a.run(ctx, d, timeout)
		host.record(port, err)
		if err != nil || waited || !waits() { // otherwise other probes have just used up the host's errors
			return err
		}
	}
}

// run asks the question once.
func (a *attempt) run(ctx context.Context, d *definition, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	a.grant = full
	err := d.ask(ctx, a)
	if a.conn != nil {
		a.conn.expired = !a.conn.stop()
	}
	return err
}
