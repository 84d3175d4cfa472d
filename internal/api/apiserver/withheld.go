package apiserver

import (
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/text/typed"
	"github.com/ipvs-ha/ipvs-ha/internal/text/withheld"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// headerWithheld is "true" or "false": has the answer marks in place of values?
// Without it, a command of 0.8.0 adds marks itself.
const headerWithheld = "Ipvs-Ha-Withheld"

// withhold makes lists of checks what the caller of r may see. They may contain passwords, for example in a header or
// in the arguments of a command. Those who may change the checks get all values, and readers none. A limited token gets
// the checks that belong to no other team in present, the current table.
func withhold(w http.ResponseWriter, r *http.Request, present ipvs.Table, lists ...*ipvs.Checks) {
	marked := false
	if grant := callerOf(r).Grant(); !operate.in(grant) {
		shown := func(ipvs.Check) bool { return false }
		if change.in(grant) {
			own := ownChecks(present, grant.Only)
			shown = func(c ipvs.Check) bool { return own[c.Name] || isPlainPath(c) }
		}
		for _, list := range lists {
			*list = withheld.Checks(*list, shown)
			marked = marked || len(withheld.Names(*list)) > 0
		}
	}
	w.Header().Set(headerWithheld, strconv.FormatBool(marked))
}

// ownChecks returns the names of the checks that only services in scope use. A team can name any check in its services,
// so that alone must not reveal one.
func ownChecks(t ipvs.Table, scope ipvs.Scope) map[string]bool {
	own := map[string]bool{}
	for s := range t.Services() {
		inside := scope.Has(s.Key)
		note := func(names ipvs.CheckNames) {
			for _, name := range names.List() {
				soFar, seen := own[name]
				own[name] = inside && (soFar || !seen)
			}
		}

		note(s.Checks)
		for _, d := range s.Destinations {
			note(d.Checks)
		}
	}
	return own
}

// isPlainPath reports whether --check-http defines c, from a path without a query. All teams share such a check, and the
// command must compare it.
func isPlainPath(c ipvs.Check) bool {
	if c.HTTP == nil || strings.Contains(c.HTTP.Path, "?") {
		return false
	}
	made := typed.Check(c.HTTP.Path, c.Port)
	return made.Name == c.Name && made.Equal(c)
}

// admitMarks deals with the marks in a write or a plan. A limited token may repeat the checks as it has read them, and
// replace then loses them, which keeps those of the table. Its scope refuses any other marks, as a change of the settings.
func (rs *resources) admitMarks(r *http.Request, replace *ipvs.Document, changes []ipvs.Change) error {
	if len(callerOf(r).Grant().Only) == 0 {
		return refuseWithheld(replace, changes)
	}
	if replace == nil || len(withheld.Names(replace.Checks)) == 0 {
		return nil
	}

	view, err := rs.agent.Table(r.Context(), false)
	if err != nil {
		return err
	}
	read := slices.SortedFunc(slices.Values(replace.Checks), func(a, b ipvs.Check) int { return strings.Compare(a.Name, b.Name) })
	if withheld.AsSeen(view.Table.Checks(), read).Equal(read) {
		replace.Checks = nil
	}
	return nil
}

// refuseWithheld returns a Problem of kind Invalid if a change would put marks into the table.
func refuseWithheld(replace *ipvs.Document, changes []ipvs.Change) error {
	var checks ipvs.Checks
	if replace != nil {
		checks = append(checks, replace.Checks...)
	}
	for _, c := range changes {
		if c.Checks != nil {
			checks = append(checks, *c.Checks...)
		}
	}
	err := withheld.Refuse(checks)
	if err == nil {
		return nil
	}
	p := api.NewProblem(api.Invalid, err.Error())
	for _, e := range withheld.Mistakes(checks) {
		p.Errors = append(p.Errors, api.FieldError{Field: e.Path, Reason: e.Reason})
	}
	return p
}
