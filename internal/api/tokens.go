package api

import (
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/access"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Token is a token, as one agent judges it.
type Token struct {
	access.Token
	SecretGone bool `json:"secret_gone,omitempty"` // the agent lacks the token's cluster secret, and so refuses the token
}

// NewToken asks for a token.
type NewToken struct {
	Name      string      `json:"name"`
	Role      access.Role `json:"role"`
	Only      ipvs.Scope  `json:"only,omitempty"`      // see access.Grant
	Expires   time.Time   `json:"expires,omitzero"`    // zero: never
	By        string      `json:"by,omitempty"`        // the author's name, for display
	Addresses []string    `json:"addresses,omitempty"` // HOST:PORT of the API, for the clients; none: those that the nodes report
}

// CreatedToken is a new token, which cannot be retrieved again.
type CreatedToken struct {
	Token string `json:"token"` // see access.Credential
}
