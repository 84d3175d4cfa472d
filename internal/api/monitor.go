package api

import (
	"net/netip"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A Scope is a part of the metrics.
type Scope string

// The scopes.
const (
	ScopeNode        Scope = "node"        // the node, its kernel and its view of the cluster
	ScopeService     Scope = "service"     // each virtual service
	ScopeDestination Scope = "destination" // each destination
)

// MetricsQuery selects metrics.
type MetricsQuery struct {
	// Scopes are the parts to write. If empty, all are written, except for those of services or destinations if
	// there are too many.
	Scopes []Scope
	// Status is the source of the series that judge the whole cluster; nil: they are left out. The Server sets it.
	Status *Status
	// Services limits the series of services and destinations to those of some services.
	Services ServiceFilter
}

// ServiceFilter selects virtual services. The zero value selects all.
type ServiceFilter struct {
	Key    ipvs.ServiceKey // only this one
	Prefix netip.Prefix    // or all whose address is in this network
}

// Selects reports whether f selects a service.
func (f ServiceFilter) Selects(key ipvs.ServiceKey) bool {
	if f.Prefix.IsValid() {
		return f.Prefix.Contains(key.Addr)
	}
	return f.Key == ipvs.ServiceKey{} || f.Key == key
}

// A Condition is something that a node needs to be ready.
type Condition struct {
	Name   string
	Met    bool
	Reason string // why it is not met
}
