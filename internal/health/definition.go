package health

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/text/withheld"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A question asks a server once, as one check defines it. It returns nil when the server has
// passed. It may be called from any goroutine, and ends soon after ctx is done.
type question func(ctx context.Context, a *attempt) error

// definition is a check that is ready for use. All its targets share it.
type definition struct {
	given    ipvs.Check // as in the table
	check    ipvs.Check // with defaults
	version  *int       // equal pointers: the checks differ only in timing, if at all
	ask      question
	halfOpen bool     // the connector can run the probes
	silent   string   // the reason reported for a timeout
	secrets  []string // that an answer may repeat
	panicked atomic.Bool
}

func (p *Prober) define(given ipvs.Check) *definition {
	check := given.WithDefaults()
	return &definition{
		given: given, check: check, version: new(int), ask: p.questionOf(check),
		halfOpen: check.TCP != nil && *check.TCP == ipvs.TCPCheck{},
		secrets:  p.secretsOf(check),
		silent:   timeoutReason(time.Duration(check.Timeout)),
	}
}

func (p *Prober) secretsOf(c ipvs.Check) []string {
	if c.Exec == nil {
		return withheld.OfCheck(c)
	}
	var names []string
	if p.config.Names != nil {
		names = p.config.Names()
	}
	return slices.Concat(withheld.Arguments(withheld.WithoutNames(withheld.Command(c.Exec.Run), names)), c.Exec.Args)
}

func (p *Prober) questionOf(c ipvs.Check) question {
	switch {
	case c.TCP != nil:
		return askTCP(c.TCP)
	case c.TLS != nil:
		return askTLS(p.tlsClient(c.TLS))
	case c.HTTP != nil:
		return askHTTP(c.HTTP, p.tlsClient(c.HTTP.TLS))
	case c.GRPC != nil:
		return askGRPC(c.GRPC, p.tlsClient(c.GRPC.TLS))
	case c.DNS != nil:
		return askDNS(c.DNS)
	case c.UDP != nil:
		return askUDP(c.UDP)
	case c.Ping != nil:
		return askPing
	case c.SMTP != nil:
		return askSMTP(c.SMTP)
	case c.Exec != nil:
		return askExec(c.Exec, p.config.Commands)
	}
	return func(context.Context, *attempt) error {
		return noResult{errors.New("this version of ipvs-ha does not know this kind of check")}
	}
}

// redefine returns the definition for a changed check. Its version stays the same if only the timing has
// changed.
func (p *Prober) redefine(old *definition, check ipvs.Check) *definition {
	if old != nil && old.given.Equal(check) {
		return old
	}
	d := p.define(check)
	if old != nil && untimed(old.given).Equal(untimed(check)) {
		d.version, d.ask = old.version, old.ask
	}
	return d
}

// untimed returns c without its timing and counts.
func untimed(c ipvs.Check) ipvs.Check {
	c.Interval, c.Timeout, c.Retry, c.Rise, c.Fall = 0, 0, 0, 0, 0
	return c
}

// reason describes a probe failure to an operator.
func (d *definition) reason(err error) string {
	if err == context.DeadlineExceeded { // from the connector, for each silent server
		return d.silent
	}
	return withheld.Quotes(reasonOf(err, time.Duration(d.check.Timeout)), d.secrets)
}
