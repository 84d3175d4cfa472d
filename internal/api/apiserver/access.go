package apiserver

import (
	"fmt"
	"net/http"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/access"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A right is what the caller of a route needs.
type right struct {
	role access.Role
	part bool // an operator who may change only some services also has the right; the route checks which
}

// The rights. Without one, nobody may use a route.
var (
	read       = right{role: access.Read, part: true}
	change     = right{role: access.Operator, part: true} // services
	operate    = right{role: access.Operator}             // the whole cluster
	administer = right{role: access.Admin}
)

// in reports whether a caller with that grant has the right.
func (n right) in(g access.Grant) bool {
	return g.Role.Covers(n.role) && (n.part || len(g.Only) == 0)
}

// check returns a Problem of kind Forbidden if the caller of r does not have the right.
func (n right) check(r *http.Request) error {
	if n.in(callerOf(r).Grant()) {
		return nil
	}
	needed := "the role " + string(n.role)
	if !n.part {
		needed += " for the whole cluster"
	}
	if _, ok := callerOf(r).(reader); ok {
		needed += ": run as root or as a member of group " + api.Group
	}
	return forbidden(r, "may not do that: it needs "+needed)
}

// forbidden returns a Problem that begins with the name and the rights of the caller of r.
func forbidden(r *http.Request, detail string) error {
	caller := callerOf(r)
	return api.NewProblem(api.Forbidden, fmt.Sprintf("%s (%s) %s", caller.Author(""), caller.Grant(), detail))
}

// readScope returns the part of the table that r may change: the scope in the query, or else everything its caller
// may change.
func readScope(r *http.Request) (ipvs.Scope, error) {
	granted := callerOf(r).Grant().Only
	text := r.URL.Query().Get(api.QueryOnly)
	if text == "" {
		return granted, nil
	}
	scope, err := ipvs.ParseScope(text)
	if err != nil {
		return nil, api.NewProblem(api.Malformed, api.QueryOnly+": "+err.Error())
	}
	if !granted.Covers(scope) {
		return nil, forbidden(r, "may not change "+scope.String())
	}
	return scope, nil
}

// refusal returns the Problem for a write that is limited to scope but would change something else. err says what.
func refusal(r *http.Request, scope ipvs.Scope, err error) error {
	if scope.String() == callerOf(r).Grant().Only.String() {
		return forbidden(r, err.Error())
	}
	return api.NewProblem(api.Refused, fmt.Sprintf("a change of only %s %s", scope, err))
}

// checkRevision returns an error unless the caller of r may change everything that the revision changed.
func (rs *resources) checkRevision(r *http.Request, revision uint64) error {
	scope := callerOf(r).Grant().Only
	if len(scope) == 0 {
		return nil
	}
	changed, err := rs.agent.RevisionChange(r.Context(), revision)
	if err != nil {
		return err
	}
	before, err := changed.Before.Table()
	if err != nil {
		return err
	}
	after, err := changed.After.Table()
	if err != nil {
		return err
	}
	if err := scope.Check(before, after); err != nil {
		return forbidden(r, err.Error())
	}
	return nil
}

// actions are the names in Whoami.May, with the route of each.
var actions = []struct{ name, route string }{
	{"drain-server", "POST /v1/drains"},
	{"drain-director", "PATCH /v1/members/{node}"},
	{"transfer", "POST /v1/transfer"},
	{"confirm", "POST /v1/history/{revision}/confirm"},
	{"rollback", "POST /v1/history/{revision}/rollback"},
}

func (rs *resources) getWhoami(w http.ResponseWriter, r *http.Request) error {
	caller, routes := callerOf(r), rs.routes()
	grant := caller.Grant()
	answer := api.Whoami{Caller: caller.Author(""), Role: grant.Role, Only: orEmpty(grant.Only), May: []string{}, LocalNames: rs.agent.LocalNames()}
	for _, a := range actions {
		if routes[a.route].needs.in(grant) {
			answer.May = append(answer.May, a.name)
		}
	}
	return writeJSON(w, answer)
}
