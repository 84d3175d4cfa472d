package apiserver

import (
	"net/http"
	"strconv"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/text/withheld"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// headerWithheld is "true" or "false": has the answer marks in place of values?
// Without it, a command of 0.8.0 adds marks itself.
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
