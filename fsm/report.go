package fsm

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/model/feature"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// MaxReport is the largest number of services and shares, counted together, in a Report. A
// Report of this size fits into one log entry, unless it has dead servers or weights.
const MaxReport = 3000

// maxLongReport leaves room for the longer shares of dead servers, and of those with a weight.
const maxLongReport = 2500

// Report is a Request with which the active director tells the others its verdicts. It replaces
// the verdicts for the listed services. A healthy verdict deletes the one that the state has. The
// state ignores parts about services and destinations that the table lacks, and the whole report
// when a later term has reported.
type Report struct {
	Term      uint64                `json:"term"`                // raft's, in which the director became active; at least 1
	Continues bool                  `json:"continues,omitempty"` // add the shares of the first service to those that the state has
	Services  []ipvs.ServiceVerdict `json:"services,omitempty"`  // sorted by service
}

// Reports returns verdicts as reports that each fit into one log entry. Propose them in order.
// The result is empty if verdicts is.
func Reports(term uint64, verdicts []ipvs.ServiceVerdict) []Report {
	verdicts = slices.SortedFunc(slices.Values(verdicts), func(a, b ipvs.ServiceVerdict) int { return a.Key.Compare(b.Key) })
	var reports []Report
	size := MaxReport
	if slices.ContainsFunc(verdicts, hasDead) || slices.ContainsFunc(verdicts, hasWeight) {
		size = maxLongReport
	}
	room := 0
	for _, v := range verdicts {
		// Half of the verdict of a common failure would remove servers that the whole one leaves in use, so only
		// one that exceeds a report is split.
		if sizeOf(v.Key)+len(v.Shares) > room {
			room = 0
		}

		for first := true; first || len(v.Shares) > 0; first = false {
			if room <= sizeOf(v.Key) {
				reports = append(reports, Report{Term: term, Continues: !first})
				room = size
			}
			n := min(len(v.Shares), room-sizeOf(v.Key))
			piece := v
			piece.Shares = v.Shares[:n:n]
			last := &reports[len(reports)-1]
			last.Services = append(last.Services, piece)
			v.Shares = v.Shares[n:]
			room -= n + sizeOf(v.Key)
		}
	}
	return reports
}

func hasWeight(v ipvs.ServiceVerdict) bool {
	return slices.ContainsFunc(v.Shares, func(s ipvs.Share) bool { return s.Weight != 0 })
}

// sizeOf returns what a service counts towards MaxReport. The key of a port list may be as long as many shares.
func sizeOf(k ipvs.ServiceKey) int {
	if !k.IsList() {
		return 1
	}
	return 2 + len(k.PortRanges())/4
}

func (r Report) check(Command) error {
	if r.Term == 0 {
		return errors.New("the verdicts have no term")
	}
	if r.Continues && len(r.Services) == 0 {
		return errors.New("the verdicts continue those for a service, but name none")
	}
	size := 0
	for i, v := range r.Services {
		if err := errors.Join(v.Key.Validate(), v.Validate()); err != nil {
			return fmt.Errorf("the verdict for %s: %w", v.Key, err)
		}
		if i > 0 && r.Services[i-1].Key.Compare(v.Key) >= 0 {
			return fmt.Errorf("the verdict for %s is not in the order of the services", v.Key)
		}
		size += sizeOf(v.Key) + len(v.Shares)
	}
	if size > MaxReport {
		return fmt.Errorf("verdicts with %d services and shares, the limit is %d", size, MaxReport)
	}
	return nil
}

func (r Report) level() int {
	if slices.ContainsFunc(r.Services, hasWeight) {
		return feature.Weights
	}
	if slices.ContainsFunc(r.Services, hasDead) {
		return feature.Deadlines
	}
	if slices.ContainsFunc(r.Services, func(v ipvs.ServiceVerdict) bool { return v.Key.IsList() }) {
		return levelNAT
	}
	return levelChecks
}

func (r Report) apply(s State, _ Command, _ *Result) (State, error) {
	if r.Term < s.term {
		return s, nil
	}
	s.term = r.Term
	verdicts := r.Services
	if r.Continues {
		verdicts = slices.Clone(verdicts)
		verdicts[0].Shares = join(s.effective.Verdicts().Of(verdicts[0].Key).Shares, verdicts[0].Shares)
	}
	s.effective = s.effective.WithVerdicts(verdicts...)
	return s, nil
}

// join returns the shares of have and more, sorted by address. Those of more take precedence.
func join(have, more []ipvs.Share) []ipvs.Share {
	all := slices.Concat(more, have)
	slices.SortStableFunc(all, func(a, b ipvs.Share) int { return a.Address.Compare(b.Address) })
	return slices.CompactFunc(all, func(a, b ipvs.Share) bool { return a.Address == b.Address })
}

// verdictsSection writes a line for each service with a verdict.
var verdictsSection = section{
	head:  func(s State, head *snapshotHead) { head.Term, head.Verdicts = s.term, s.effective.Verdicts().Len() },
	write: func(s State, enc *json.Encoder) error { return writeLines(enc, s.effective.Verdicts().All()) },
	read: func(s *State, head snapshotHead, lines *lineReader) error {
		if head.Verdicts < 0 || head.Verdicts > ipvs.MaxServices {
			return fmt.Errorf("line 1: verdicts for %d services, the limit is %d", head.Verdicts, ipvs.MaxServices)
		}
		s.term = head.Term
		var verdicts []ipvs.ServiceVerdict
		for range head.Verdicts {
			var v ipvs.ServiceVerdict
			if err := lines.next(&v); err != nil {
				return err
			}
			if err := v.Validate(); err != nil {
				return fmt.Errorf("line %d: %w", lines.number, err)
			}
			if n := len(verdicts); n > 0 && verdicts[n-1].Key.Compare(v.Key) >= 0 {
				return fmt.Errorf("line %d: the verdict for %s is not in the order of the services", lines.number, v.Key)
			}
			verdicts = append(verdicts, v)
		}
		s.effective = s.effective.WithVerdicts(verdicts...)
		return nil
	},
}
