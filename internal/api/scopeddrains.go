package api

import (
	"context"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// ScopeDrainer is an Agent that drains servers for a caller with limits.
type ScopeDrainer interface {
	// DrainServerWithin is DrainServer for the services in scope. Those that have the server now are in services.
	DrainServerWithin(ctx context.Context, d ipvs.Drain, scope ipvs.Scope, services []ipvs.ServiceKey) (DrainResult, error)
}

// BatchDrainer is an Agent that changes several drains of one server at once, all or none.
type BatchDrainer interface {
	// DrainServerIn is DrainServer for each of the services. d names none.
	DrainServerIn(ctx context.Context, d ipvs.Drain, services []ipvs.ServiceKey) (DrainResult, error)
	// UndrainServers is UndrainServer for each of the targets.
	UndrainServers(ctx context.Context, targets []ipvs.Target) (DrainResult, error)
}
