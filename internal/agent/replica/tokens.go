package replica

import (
	"context"
	"encoding/hex"
	"time"

	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/access"
)

// TokenStore answers API requests for its tokens.
type TokenStore struct {
	replica   *Replica
	status    func(context.Context) (api.Status, error)
	authority [32]byte // see access.Credential
}

// NewTokenStore returns the tokens in r. status tells at which addresses the members serve the API.
func NewTokenStore(r *Replica, status func(context.Context) (api.Status, error), authority [32]byte) TokenStore {
	return TokenStore{replica: r, status: status, authority: authority}
}

// Tokens implements api.Agent.
func (ts TokenStore) Tokens(ctx context.Context) ([]access.Token, error) {
	state, err := ts.replica.readBriefly(ctx)
	if err != nil {
		return nil, err
	}
	var list []access.Token
	for _, t := range state.Tokens() {
		list = append(list, t.Token)
	}
	return list, nil
}

// CreateToken implements api.Agent.
func (ts TokenStore) CreateToken(ctx context.Context, t api.NewToken) (access.Credential, error) {
	if err := ts.replica.refuseAlone(); err != nil { // status would wait for the peer
		return access.Credential{}, err
	}
	addresses := t.Addresses
	if len(addresses) == 0 {
		status, err := ts.status(ctx)
		if err != nil {
			return access.Credential{}, err
		}
		for _, n := range status.Nodes {
			if n.API != "" {
				addresses = append(addresses, n.API)
			}
		}
	}
	if len(addresses) == 0 {
		return access.Credential{}, api.NewProblem(api.Refused, "no node serves the API to other machines: set api.listen in the configuration of the nodes, or name the addresses")
	}
	credential := access.NewCredential(ts.authority, addresses)
	sum := credential.Secret.Sum()
	created := fsm.Token{SHA256: hex.EncodeToString(sum[:]), Token: access.Token{
		Name: t.Name, Role: t.Role, Only: t.Only, Expires: t.Expires, By: t.By, Created: time.Now().UTC().Truncate(time.Second),
	}}
	return credential, ts.change(ctx, t.By, fsm.ChangeTokens{Create: &created})
}

// RevokeToken implements api.Agent.
func (ts TokenStore) RevokeToken(ctx context.Context, name string) error {
	return ts.change(ctx, "", fsm.ChangeTokens{Revoke: name})
}

func (ts TokenStore) change(ctx context.Context, by string, request fsm.ChangeTokens) error {
	_, _, err := ts.replica.Propose(ctx, fsm.Command{ID: api.NewID(), By: by, Request: request})
	return err
}

// KnowsTokens reports whether FindToken finds all tokens that existed when the agent started. Until then, a caller
// may get the status 503.
func (ts TokenStore) KnowsTokens() bool {
	_, outdated := ts.replica.node.Outdated()
	return ts.replica.caughtUp.Load() && !outdated
}

// FindToken implements api.Agent.
func (ts TokenStore) FindToken(secret access.Secret) (access.Token, bool) {
	sum := secret.Sum()
	text := hex.EncodeToString(sum[:])
	for _, t := range ts.replica.State().Tokens() {
		if t.SHA256 == text {
			return t.Token, true
		}
	}
	return access.Token{}, false
}
