package api

import (
	"github.com/ipvs-ha/ipvs-ha/internal/model/access"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Whoami is what the API knows about a caller.
type Whoami struct {
	Caller string      `json:"caller"`
	Role   access.Role `json:"role"`
	Only   ipvs.Scope  `json:"only"` // the services that the caller may change; empty: no limit
	May    []string    `json:"may"`  // names of actions
	// LocalNames and Only decide what a name with several bearers means to the caller; see ipvs.LocalNames.Meant.
	LocalNames ipvs.LocalNames `json:"local_names,omitempty"`
}
