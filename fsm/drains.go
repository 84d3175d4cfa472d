package fsm

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/model/feature"
	"github.com/ipvs-ha/ipvs-ha/internal/model/machine"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// DrainServers is a Request that drains and undrains real servers. It keeps the table. A drain
// of the same target replaces the previous one, but never postpones its deadline. A new drain that covers only deleted
// servers is not stored, because it would keep them out when they return: it can only shorten their delays.
type DrainServers struct {
	Add    []ipvs.Drain  `json:"add,omitempty"`    // each must cover a destination of the table, or be a part of a scope in Remove
	Remove []ipvs.Target `json:"remove,omitempty"` // each must be drained
	// Limit is the number of drains up to which the request may add, at most ipvs.MaxStoredDrains. 0 means
	// ipvs.MaxDrains; any other value needs levelTeams.
	Limit int `json:"limit,omitempty"`
}

func (r DrainServers) check(Command) error {
	switch n := len(r.Add) + len(r.Remove); {
	case n == 0:
		return errNotOne
	case n > ipvs.MaxDrains && r.Limit == 0:
		return fmt.Errorf("%d drained servers, the limit is %d", n, ipvs.MaxDrains)
	case r.Limit < 0 || r.Limit > ipvs.MaxStoredDrains:
		return fmt.Errorf("the limit of drains is %d: want 0 to %d", r.Limit, ipvs.MaxStoredDrains)
	}
	var errs []error
	for _, d := range r.Add {
		if err := d.Validate(); err != nil {
			errs = append(errs, fmt.Errorf("drain %s: %w", d.Target(), err))
		}
	}
	return errors.Join(errs...)
}

func (r DrainServers) level() int {
	if slices.ContainsFunc(r.Add, func(d ipvs.Drain) bool { return d.Name != "" }) {
		return feature.Servers
	}
	if slices.ContainsFunc(r.Add, func(d ipvs.Drain) bool { return d.Deadline.Set }) {
		return feature.Deadlines
	}
	if r.Limit != 0 || slices.ContainsFunc(r.Add, drainsScope) || slices.ContainsFunc(r.Remove, func(t ipvs.Target) bool { return t.Only != "" }) {
		return levelTeams
	}
	if slices.ContainsFunc(r.Add, drainsList) || slices.ContainsFunc(r.Remove, func(t ipvs.Target) bool { return t.Service.IsList() }) {
		return levelNAT
	}
	return levelChecks
}

func (r DrainServers) apply(s State, _ Command, _ *Result) (State, error) {
	have := s.effective.Drains()
	removed := map[ipvs.Target]bool{}
	for _, t := range r.Remove {
		if _, drained := have.Find(t); !drained {
			return s, reject(NotFound, notDrained(t, have))
		}
		removed[t] = true
	}
	list := slices.DeleteFunc(slices.Clone(have.List()), func(d ipvs.Drain) bool { return removed[d.Target()] })
	effective := s.effective
	for _, d := range r.Add {
		includes := func(t ipvs.Target) bool {
			return t.Only != "" && t.Covers(d.Service, netip.AddrPortFrom(d.Address, d.Port))
		}
		inTable := slices.ContainsFunc(r.Remove, includes) || len(s.table.Covered(d.Target())) > 0
		if !inTable && !have.HasDeleted(d.Target()) {
			return s, reject(NotFound, fmt.Errorf("drain %s: the table has no such destination", d.Target()))
		}
		if former, drained := have.Find(d.Target()); inTable || drained {
			list = append(list, d.Replacing(former))
		}
		effective = effective.WithShorterDelays(d)
	}
	drains, err := ipvs.DrainsUpTo(max(cmp.Or(r.Limit, ipvs.MaxDrains), len(have.List())), list...)
	if err != nil {
		return s, err
	}
	s.effective = effective.WithDrains(drains)
	return s, nil
}

// withNamesDrained extends the drains of names to the destinations that c has added to the table before.
func (s State) withNamesDrained(before ipvs.Table, c Command) (State, error) {
	have := s.effective.Drains()
	added := machine.View{Table: s.table, Names: s.names, Caller: c.Team}.Following(before, have)
	if len(added) == 0 {
		return s, nil
	}

	limit := ipvs.MaxStoredDrains
	if len(c.Team) > 0 { // limited callers leave room for the others
		limit -= ipvs.MaxDrains
	}
	drains, err := ipvs.DrainsUpTo(limit, slices.Concat(have.List(), added)...)
	if err != nil {
		return s, fmt.Errorf("extend the drain of %s to %s: %w", added[0].Name, added[0].Target(), err)
	}
	s.effective = s.effective.WithDrains(drains)
	return s, nil
}

// notDrained names the drains of the same server, which t may have been meant for.
func notDrained(t ipvs.Target, have ipvs.Drains) error {
	for _, d := range have.List() {
		if d.Address == t.Address {
			return fmt.Errorf("%s is not drained as such, but %s is: undrain that", t, d.Target())
		}
	}
	if have.HasDeleted(t) {
		return fmt.Errorf("%s is not drained, but deleted: to use it again, add it to the table", t)
	}
	return fmt.Errorf("%s is not drained", t)
}

// drainsSection writes a line for each drained server.
var drainsSection = section{
	head: func(s State, head *snapshotHead) { head.Drains = len(s.effective.Drains().List()) },
	write: func(s State, enc *json.Encoder) error {
		return writeLines(enc, slices.Values(s.effective.Drains().List()))
	},
	read: func(s *State, head snapshotHead, lines *lineReader) error {
		if head.Drains < 0 || head.Drains > ipvs.MaxStoredDrains {
			return fmt.Errorf("line 1: %d drained servers, the limit is %d", head.Drains, ipvs.MaxStoredDrains)
		}
		var list []ipvs.Drain
		for range head.Drains {
			var d ipvs.Drain
			if err := lines.next(&d); err != nil {
				return err
			}
			list = append(list, d)
		}
		drains, err := ipvs.DrainsUpTo(len(list), list...)
		if err != nil {
			return err
		}
		if len(drains.List()) > 0 {
			s.effective = s.effective.WithDrains(drains)
		}
		return nil
	},
}
