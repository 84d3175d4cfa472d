// Package access defines what a caller of the API may do.
//
// It is enforced in internal/api/apiserver/access.go, internal/api/apiserver/scopeddrains.go and
// internal/agent/replica/confine.go.
package access

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Role is a set of rights. Each role has all rights of the roles before it.
type Role string

// The roles.
const (
	Read     Role = "read"     // sees everything but the values of health checks
	Operator Role = "operator" // also makes changes that can be undone: the table, drains, the active director
	Admin    Role = "admin"    // also makes changes that cannot be undone, and grants rights to others: members, tokens
)

var ranks = map[Role]int{Read: 1, Operator: 2, Admin: 3}

// Covers reports whether r has all rights of o. Nothing covers an unknown role.
func (r Role) Covers(o Role) bool { return ranks[o] > 0 && ranks[r] >= ranks[o] }

// Grant is what a caller may do.
type Grant struct {
	Role Role       `json:"role"`
	Only ipvs.Scope `json:"only,omitempty"` // the services that an operator may change; empty: the whole cluster
}

// String describes g: "operator, only 10.9.0.64/26".
func (g Grant) String() string {
	if len(g.Only) == 0 {
		return string(g.Role)
	}
	return fmt.Sprintf("%s, only %s", g.Role, g.Only)
}

// Validate returns an error if the role is unknown, or has a scope without being Operator.
func (g Grant) Validate() error {
	switch {
	case ranks[g.Role] == 0:
		return fmt.Errorf("role %q: must be read, operator or admin", g.Role)
	case g.Role != Operator && len(g.Only) > 0:
		return fmt.Errorf("only: the role %s cannot be limited; use operator", g.Role)
	}
	return g.Only.Validate()
}

// Token authorizes a program or person to use the API. The cluster identifies the token by the SHA-256 of its
// secret.
type Token struct {
	Name    string     `json:"name"` // 1 to 63 characters from a-z, 0-9, '.' and '-'
	Role    Role       `json:"role"`
	Only    ipvs.Scope `json:"only,omitempty"`   // see Grant
	Expires time.Time  `json:"expires,omitzero"` // zero: never
	Created time.Time  `json:"created,omitzero"` // by the clock of the node that created the token
	By      string     `json:"by,omitempty"`     // who created it
}

const maxName = 63 // bytes

// Grant returns what the holder of t may do.
func (t Token) Grant() Grant { return Grant{Role: t.Role, Only: t.Only} }

// Expired reports whether t has expired as of now.
func (t Token) Expired(now time.Time) bool { return !t.Expires.IsZero() && !now.Before(t.Expires) }

// Validate returns an error if the name or the rights are invalid.
func (t Token) Validate() error {
	var err error
	if t.Name == "" || len(t.Name) > maxName || strings.Trim(t.Name, "abcdefghijklmnopqrstuvwxyz0123456789.-") != "" {
		err = fmt.Errorf("name %q: must have 1 to %d of a-z, 0-9, '.' and '-'", t.Name, maxName)
	}
	return errors.Join(err, t.Grant().Validate())
}
