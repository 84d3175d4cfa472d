package agent

import (
	"context"
	"encoding/hex"
	"time"

	"github.com/ipvs-ha/ipvs-ha/access"
	"github.com/ipvs-ha/ipvs-ha/api"
	"github.com/ipvs-ha/ipvs-ha/fsm"
)

// tokens answers API requests for its tokens.
type tokens struct {
	replica   *replica
	reporter  *reporter
	authority [32]byte // see access.Credential
}

// Tokens implements api.Agent.
func (ts tokens) Tokens(ctx context.Context) ([]access.Token, error) {
	if err := ts.replica.tryCatchUp(ctx); err != nil {
		return nil, problem(err)
	}
	var list []access.Token
	for _, t := range ts.replica.machine.State().Tokens() {
		list = append(list, t.Token)
	}
	return list, nil
}

// CreateToken implements api.Agent.
func (ts tokens) CreateToken(ctx context.Context, t api.NewToken) (access.Credential, error) {
	addresses := t.Addresses
	if len(addresses) == 0 {
		status, err := ts.reporter.Status(ctx)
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
	credential := access.Credential{Secret: access.NewSecret(), Authority: ts.authority, Addresses: addresses}
	sum := credential.Secret.Sum()
	created := fsm.Token{SHA256: hex.EncodeToString(sum[:]), Token: access.Token{
		Name: t.Name, Role: t.Role, Only: t.Only, Expires: t.Expires, By: t.By, Created: time.Now().UTC().Truncate(time.Second),
	}}
	return credential, ts.change(ctx, t.By, fsm.ChangeTokens{Create: &created})
}

// RevokeToken implements api.Agent.
func (ts tokens) RevokeToken(ctx context.Context, name string) error {
	return ts.change(ctx, "", fsm.ChangeTokens{Revoke: name})
}

func (ts tokens) change(ctx context.Context, by string, request fsm.ChangeTokens) error {
	_, _, err := ts.replica.propose(ctx, fsm.Command{ID: api.NewID(), By: by, Request: request})
	return err
}

// FindToken implements api.Node.
func (ts tokens) FindToken(secret access.Secret) (access.Token, bool) {
	sum := secret.Sum()
	text := hex.EncodeToString(sum[:])
	for _, t := range ts.replica.machine.State().Tokens() {
		if t.SHA256 == text {
			return t.Token, true
		}
	}
	return access.Token{}, false
}
