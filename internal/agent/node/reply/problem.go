package reply

import (
	"context"
	"errors"
	"os"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// kinds maps errors to kinds of API problems. The first match wins.
var kinds = []struct {
	is   error
	kind api.Kind
}{
	{cluster.ErrUnknown, api.Unknown},
	{cluster.ErrNoLeader, api.NoLeader},
	{cluster.ErrTooLarge, api.TooLarge},
	{fsm.ErrTooLarge, api.TooLarge},
	{cluster.ErrNotFound, api.NotFound},
	{cluster.ErrRefused, api.Refused},
	{fsm.ErrConflict, api.Conflict},
	{fsm.ErrIDReused, api.IDReused},
	{fsm.ErrNotStaged, api.Refused},
	{fsm.ErrLevel, api.Refused},
	{fsm.ErrUnconfirmed, api.Refused},
	{fsm.ErrTooManyLost, api.Refused},
	{fsm.ErrOutside, api.Forbidden},
	{ipvs.ErrInvalid, api.Invalid},
	{os.ErrExist, api.Exists},
	{os.ErrNotExist, api.NotFound},
	{context.DeadlineExceeded, api.Timeout},
	{context.Canceled, api.Timeout},
}

// Problem converts err to an *api.Problem. It returns nil for nil, and err itself if no kind
// matches.
func Problem(err error) error {
	if err == nil {
		return nil
	}
	for _, k := range kinds {
		if errors.Is(err, k.is) {
			detail := err.Error()
			if k.kind == api.Unknown { // the kind says so
				detail = strings.ReplaceAll(detail, cluster.ErrUnknown.Error()+": ", "")
			}
			p := api.NewProblem(k.kind, detail)
			p.Errors = fieldErrors(err)
			return p
		}
	}
	return err
}

// fieldErrors collects the field errors that err wraps.
func fieldErrors(err error) []api.FieldError {
	switch e := err.(type) {
	case *ipvs.FieldError:
		if e.Path == "" {
			return nil
		}
		return []api.FieldError{{Field: e.Path, Reason: e.Reason}}
	case interface{ Unwrap() []error }:
		var all []api.FieldError
		for _, one := range e.Unwrap() {
			all = append(all, fieldErrors(one)...)
		}
		return all
	case interface{ Unwrap() error }:
		return fieldErrors(e.Unwrap())
	}
	return nil
}
