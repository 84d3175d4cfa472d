package servers

import (
	"context"
	"time"

	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Intervals between verdict reports. Servers often fail together, so a report waits a moment for more. Reports
// never delay an operator's write for long.
const (
	reportDelay    = 10 * time.Millisecond
	reportInterval = time.Second
)

// reportTimeout limits one attempt to report.
const reportTimeout = 5 * time.Second

// reported returns the verdicts that the cluster's log must contain, or nil if this node is not active. The log is
// for successors. Verdicts from a director that is cut off would deprive them of healthy servers, and they know
// from their own probes which servers are dead.
func (c *Checker) reported() *ipvs.Verdicts {
	own := c.Verdicts()
	if c.deputy.judges.Load() {
		return nil
	}
	if own != nil && c.blind.Load() {
		return &ipvs.Verdicts{}
	}
	return own
}

// report writes the verdicts of the active director to the cluster's log until ctx ends, whenever they differ from
// those in the log.
func (c *Checker) report(ctx context.Context) error {
	for {
		changed, verdicts := c.replica.Changed(), c.changed.Next()
		own, known := c.reported(), c.replica.State().Effective().Verdicts()
		if own != nil && len(known.Difference(*own)) > 0 {
			if !notify.Sleep(ctx, reportDelay) {
				return nil
			}
			if err := c.propose(ctx); err != nil {
				c.log.Debug("health check verdicts are not in the cluster's log yet", "error", err)
			}
			if !notify.Sleep(ctx, reportInterval) {
				return nil
			}
			continue
		}
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-verdicts:
		}
	}
}

// propose writes the next reports.
func (c *Checker) propose(ctx context.Context) error {
	r, own := c.role.Get(), c.reported()
	if own == nil || !r.Active { // a deposed leader knows the term of its successor before run withdraws the verdicts
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	for _, report := range nextReports(r.Term, c.replica.State().Effective().Verdicts(), *own) {
		if err := c.replica.Report(ctx, report); err != nil {
			return err
		}
	}
	return nil
}

// nextReports returns the first of the reports that turn the verdicts in known into those in own. If a report has
// room for only part of a service, the reports with the remaining parts follow: the next call would otherwise begin
// with the same part.
func nextReports(term uint64, known, own ipvs.Verdicts) []fsm.Report {
	reports := fsm.Reports(term, known.Difference(own))
	n := min(len(reports), 1)
	for n < len(reports) && reports[n].Continues && len(reports[n-1].Services) == 1 {
		n++
	}
	return reports[:n]
}
