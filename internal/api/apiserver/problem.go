package apiserver

import (
	"context"
	"errors"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// problemOf returns the Problem that clients get for err.
func problemOf(err error) *api.Problem {
	var p *api.Problem
	switch {
	case errors.As(err, &p):
		return p
	case errors.Is(err, context.DeadlineExceeded):
		return api.NewProblem(api.Timeout, err.Error())
	}
	return api.NewProblem(api.Internal, err.Error())
}
