package fsm

import (
	"slices"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// hasPool reports whether the document form of s, which may be nil, needs levelPools.
func hasPool(s *ipvs.Service) bool { return s != nil && s.SNAT.IsPool() }

// hadPool reports whether a table of s or of its history needs levelPools.
func (s State) hadPool() bool {
	return slices.ContainsFunc(s.revisions(), func(r *Revision) bool { return r.Table.UsesSNATPool() })
}
