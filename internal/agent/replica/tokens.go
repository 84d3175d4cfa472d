package replica

import (
	"context"
	"encoding/hex"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/access"
)

// TokenStore answers API requests for its tokens.
type TokenStore struct {
	replica   *Replica
	status    func(context.Context) (api.Status, error)
	secrets   Secrets
	authority [32]byte // for new credentials; zero with api.certificate
}

// NewTokenStore returns the tokens in r. status tells at which addresses the members serve the API.
func NewTokenStore(r *Replica, status func(context.Context) (api.Status, error), secrets Secrets, authority [32]byte) TokenStore {
	return TokenStore{replica: r, status: status, secrets: secrets, authority: authority}
}

// Tokens implements api.Agent.
func (ts TokenStore) Tokens(ctx context.Context) ([]api.Token, error) {
	state, err := ts.replica.readBriefly(ctx)
	if err != nil {
		return nil, err
	}
	var list []api.Token
	for _, t := range state.Tokens() {
		list = append(list, api.Token{Token: t.Token.Token, SecretGone: ts.secrets.lack(t)})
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
	if err := ts.freeName(ctx, created); err != nil {
		return access.Credential{}, err
	}

	bound := fsm.BoundToken{Token: created, Secrets: ts.secrets.inUse()}
	return credential, ts.change(ctx, t.By, fsm.ChangeTokens{Create: bound.Stored()})
}

// freeName revokes the token that has the name of created, if its secret is gone.
func (ts TokenStore) freeName(ctx context.Context, created fsm.Token) error {
	if created.Validate() != nil { // a refused request must change nothing
		return nil
	}

	state, _, err := ts.replica.read(ctx)
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(state.Tokens(), func(t fsm.BoundToken) bool { return t.Name == created.Name && ts.secrets.lack(t) }) {
		return nil
	}
	return ts.change(ctx, created.By, fsm.ChangeTokens{Revoke: created.Name})
}

// RevokeToken implements api.Agent.
func (ts TokenStore) RevokeToken(ctx context.Context, name string) error {
	if ts.replica.State().IsBinding(name) { // revoking that would bind its tokens to the present secret
		return api.NewProblem(api.NotFound, "no token "+name)
	}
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

// FindToken implements api.Agent. The binding decides whether the token's secret is gone. The authority in c can only
// add a refusal, for a token whose secret was replaced before any agent bound it.
func (ts TokenStore) FindToken(c access.Credential) (api.Token, bool) {
	sum := c.Secret.Sum()
	text := hex.EncodeToString(sum[:])
	admitsLoss := c.Authority != [32]byte{} && !slices.Contains(ts.secrets.Authorities, c.Authority)

	for _, t := range ts.replica.State().Tokens() {
		if t.SHA256 == text {
			return api.Token{Token: t.Token.Token, SecretGone: ts.secrets.lack(t) || admitsLoss}, true
		}
	}
	return api.Token{}, false
}
