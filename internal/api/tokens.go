package api

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/access"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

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

func (rs *resources) getTokens(w http.ResponseWriter, r *http.Request) error {
	tokens, err := rs.agent.Tokens(r.Context())
	if err != nil {
		return err
	}
	return writeJSON(w, orEmpty(tokens))
}

// Tokens returns the API tokens sorted by name, including expired ones.
func (c *Client) Tokens(ctx context.Context) (tokens []access.Token, err error) {
	_, err = c.do(ctx, http.MethodGet, "/v1/tokens", nil, nil, &tokens)
	return tokens, err
}

func (rs *resources) postToken(w http.ResponseWriter, r *http.Request) error {
	var t NewToken
	if err := readJSON(r, &t); err != nil {
		return err
	}
	for _, address := range t.Addresses {
		if err := access.CheckAddress(address); err != nil {
			return NewProblem(Malformed, "addresses: "+err.Error())
		}
	}
	op := operation{kind: EventTokenCreated, did: fmt.Sprintf("created the token %s (%s)", t.Name, access.Grant{Role: t.Role, Only: t.Only}), by: t.By}
	t.By = author(r, t.By)
	var credential access.Credential
	err := perform(rs.agent, r, op, func(ctx context.Context) (_ bool, err error) {
		credential, err = rs.agent.CreateToken(ctx, t)
		return true, err
	})
	if err != nil {
		return err
	}
	return writeJSON(w, CreatedToken{credential.String()})
}

// CreateToken creates a token. See Agent.
func (c *Client) CreateToken(ctx context.Context, t NewToken) (access.Credential, error) {
	var created CreatedToken
	if _, err := c.do(ctx, http.MethodPost, "/v1/tokens", nil, t, &created); err != nil {
		return access.Credential{}, err
	}
	return access.ParseCredential(created.Token)
}

func (rs *resources) deleteToken(w http.ResponseWriter, r *http.Request) error {
	name := r.PathValue("name")
	return act(rs.agent, w, r, EventTokenRevoked, "revoked the token "+name, func(ctx context.Context) error { return rs.agent.RevokeToken(ctx, name) })
}

// RevokeToken invalidates the named token.
func (c *Client) RevokeToken(ctx context.Context, name string) error {
	return c.actOn(ctx, http.MethodDelete, "token", name, "")
}
