package api

import (
	"context"
	"net/http"
	"strconv"

	"github.com/ipvs-ha/ipvs-ha/internal/model/access"
	"github.com/ipvs-ha/ipvs-ha/internal/text/withheld"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// headerWithheld is "true" or "false": has the answer marks in place of values? An older agent does not send it.
const headerWithheld = "Ipvs-Ha-Withheld"

// withhold makes lists of checks what the caller of r may see. They may contain passwords, for example in a header or
// in the arguments of a command, which users without any rights do not get.
func withhold(w http.ResponseWriter, r *http.Request, lists ...*ipvs.Checks) {
	marked := false
	if _, ok := callerOf(r).(reader); ok {
		for _, list := range lists {
			*list = withheld.Checks(*list)
			marked = marked || len(withheld.Names(*list)) > 0
		}
	}
	w.Header().Set(headerWithheld, strconv.FormatBool(marked))
}

// markOlder adds the marks to an answer of an older agent, which gives such users empty checks that look complete.
func (c *Client) markOlder(ctx context.Context, header http.Header, lists ...*ipvs.Checks) (marked bool, err error) {
	if c.token != "" || header.Get(headerWithheld) != "" {
		return false, nil
	}
	for _, list := range lists {
		if len(withheld.Names(withheld.Checks(*list))) > 0 { // it has sent values
			return false, nil
		}
		marked = marked || len(withheld.Names(withheld.Bare(*list))) > 0
	}
	if !marked {
		return false, nil
	}
	switch who, err := c.Whoami(ctx); {
	case err != nil && KindOf(err) != NotFound: // the first release withholds nothing
		return false, err
	case who.Role != access.Read:
		return false, nil
	}
	for _, list := range lists {
		*list = withheld.Bare(*list)
	}
	return true, nil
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
	p := NewProblem(Invalid, err.Error())
	for _, e := range withheld.Mistakes(checks) {
		p.Errors = append(p.Errors, FieldError{Field: e.Path, Reason: e.Reason})
	}
	return p
}
