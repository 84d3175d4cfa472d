package apiserver

import (
	"context"
	"fmt"
	"net/http"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/access"
)

func (rs *resources) getTokens(w http.ResponseWriter, r *http.Request) error {
	tokens, err := rs.agent.Tokens(r.Context())
	if err != nil {
		return err
	}
	return writeJSON(w, orEmpty(tokens))
}

func (rs *resources) postToken(w http.ResponseWriter, r *http.Request) error {
	var t api.NewToken
	if err := readJSON(r, &t); err != nil {
		return err
	}
	for _, address := range t.Addresses {
		if err := access.CheckAddress(address); err != nil {
			return api.NewProblem(api.Malformed, "addresses: "+err.Error())
		}
	}
	op := operation{kind: api.EventTokenCreated, did: fmt.Sprintf("created the token %s (%s)", t.Name, access.Grant{Role: t.Role, Only: t.Only}), by: t.By}
	t.By = author(r, t.By)
	var credential access.Credential
	err := perform(rs.agent, r, op, func(ctx context.Context) (_ bool, err error) {
		credential, err = rs.agent.CreateToken(ctx, t)
		return true, err
	})
	if err != nil {
		return err
	}
	return writeJSON(w, api.CreatedToken{Token: credential.String()})
}

func (rs *resources) deleteToken(w http.ResponseWriter, r *http.Request) error {
	name := r.PathValue("name")
	return act(rs.agent, w, r, api.EventTokenRevoked, "revoked the token "+name, func(ctx context.Context) error { return rs.agent.RevokeToken(ctx, name) })
}
