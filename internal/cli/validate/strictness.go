package validate

import (
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
)

// The codes of the warnings that fail --strict and --pedantic. Pipelines rely on both flags, so a new
// warning about a table that has passed needs a code outside them.
var (
	Strict   = []string{impact.NoVIP, impact.OddCheck, impact.OddSync, impact.OddAnycast, impact.OddGroup, impact.TooLarge}
	Pedantic = slices.Concat(Strict, []string{impact.OddKeys, impact.FTP})
)

// Warns reports whether a file has a warning with one of the codes.
func (r Report) Warns(codes []string) bool {
	return slices.ContainsFunc(r.Results, func(one Result) bool {
		return slices.ContainsFunc(one.Warnings, func(w api.Warning) bool { return slices.Contains(codes, w.Code) })
	})
}
