package fsm

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/model/feature"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Replace is a Request that replaces the operator's table, all services and settings.
// Command.Only keeps a part of them.
type Replace ipvs.Document

// MarshalJSON leaves an empty list of groups out, because entries below level 4 have no such key.
func (r Replace) MarshalJSON() ([]byte, error) {
	if len(r.Groups) == 0 {
		r.Groups = nil
	}
	return json.Marshal(ipvs.Document(r))
}

func (r Replace) check(Command) error { return nil }

func (r Replace) level() int {
	if level := feature.OfDocument(ipvs.Document(r)); level > 0 {
		return level
	}
	if slices.ContainsFunc(r.Services, func(s ipvs.Service) bool { return translates(&s) }) {
		return levelNAT
	}
	if hasOwners(r.Groups) {
		return levelOwners
	}
	if extendsSync(r.Sync) || extendsVIPs(r.VIPs) || len(r.Groups) > 0 || extendsChecks(r.Checks) {
		return levelExtended
	}
	if len(r.Checks) > 0 || anyUsesChecks(r.Services) {
		return levelChecks
	}
	return 0
}

func (r Replace) apply(s State, c Command, _ *Result) (State, error) {
	table, err := c.Only.Replace(s.table, ipvs.Document(r))
	if err != nil {
		return s, err
	}
	if rejection := c.Limit.refuse(s.table, table, c.Only); rejection != nil {
		return s, rejection
	}
	return s.withTable(table, c), nil
}

// LossLimit is the number of services that a new table may take away from clients (see
// ipvs.Losses): the higher of Services and Percent. The limit is part of the command, so
// that every replica applies the same limit to the table that is actually replaced.
type LossLimit struct {
	Services int `json:"services"`          // 0 or more
	Percent  int `json:"percent,omitempty"` // of the services that the command may change, 0 to 100
}

// DefaultLossLimit returns the limit for a new table whose author has set none: 3 services or
// 20 %. A table without a single destination may take nothing away: it probably comes from a
// template that rendered nothing.
func DefaultLossLimit(next ipvs.Document) LossLimit {
	if !slices.ContainsFunc(next.Services, func(s ipvs.Service) bool { return len(s.Destinations) > 0 }) {
		return LossLimit{}
	}
	return UsualLossLimit()
}

// UsualLossLimit returns the default limit for a new table that is not empty.
func UsualLossLimit() LossLimit { return LossLimit{Services: 3, Percent: 20} }

// Allows reports whether next may replace have in a command with that Only.
func (l LossLimit) Allows(have, next ipvs.Table, only ipvs.Scope) bool {
	return l.refuse(have, next, only) == nil
}

// Refusal returns why Allows is false, or nil.
func (l LossLimit) Refusal(have, next ipvs.Table, only ipvs.Scope) error {
	if rejection := l.refuse(have, next, only); rejection != nil {
		return rejection
	}
	return nil
}

func (l *LossLimit) check() error {
	if l.Services < 0 || l.Percent < 0 || l.Percent > 100 {
		return fmt.Errorf("the limit of lost services is %d or %d %%: want 0 or more, and 0 to 100 %%", l.Services, l.Percent)
	}
	return nil
}

// refuse returns why next must not replace have, or nil if it may. A nil limit allows
// everything.
func (l *LossLimit) refuse(have, next ipvs.Table, only ipvs.Scope) *Rejection {
	if l == nil {
		return nil
	}
	lost := have.Losses(next)
	total, all := lost.Total(), only.Count(have)
	if total <= l.Services || total*100 <= l.Percent*all {
		return nil
	}
	loss := fmt.Sprintf("delete %d of %d services", lost.Deleted, all)
	switch {
	case lost.Deleted == 0:
		loss = fmt.Sprintf("leave %d of %d services without a destination or without their virtual address", lost.Cut, all)
	case lost.Cut > 0:
		loss += fmt.Sprintf(", and leave %d without a destination or without their virtual address", lost.Cut)
	}
	return reject(TooManyLost, fmt.Errorf("the new table would %s, so nothing was changed; if that is intended, add --allow-deletes %d (API: allow_deletes=%d)", loss, total, total))
}
