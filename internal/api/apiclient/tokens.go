package apiclient

import (
	"context"
	"net/http"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/access"
)

// Tokens returns the API tokens sorted by name, including expired ones.
func (c *Client) Tokens(ctx context.Context) (tokens []api.Token, err error) {
	_, err = c.do(ctx, http.MethodGet, "/v1/tokens", nil, nil, &tokens)
	return tokens, err
}

// CreateToken creates a token. See api.Agent.
func (c *Client) CreateToken(ctx context.Context, t api.NewToken) (access.Credential, error) {
	var created api.CreatedToken
	if _, err := c.do(ctx, http.MethodPost, "/v1/tokens", nil, t, &created); err != nil {
		return access.Credential{}, err
	}
	return access.ParseCredential(created.Token)
}

// RevokeToken invalidates the named token.
func (c *Client) RevokeToken(ctx context.Context, name string) error {
	return c.actOn(ctx, http.MethodDelete, "token", name, "")
}
