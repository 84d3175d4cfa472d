package replica

import (
	"context"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

const bindRetry = time.Second

// passing are the failures of a binding that need no operator: the cluster has no leader yet, or another agent was faster.
var passing = []api.Kind{api.NoLeader, api.Timeout, api.Unknown, api.Exists, api.NotFound}

// Secrets are the cluster secrets that an agent has loaded. The zero value means none.
type Secrets struct {
	Authorities [][32]byte // of each secret, the one in use first; see access.Credential
	Written     time.Time  // when their file was last changed
}

func (s Secrets) ids() (ids []fsm.SecretID) {
	for _, authority := range s.Authorities {
		ids = append(ids, fsm.SecretOf(authority))
	}
	return ids
}

// inUse returns the binding of a new token.
func (s Secrets) inUse() []fsm.SecretID { return s.ids()[:min(1, len(s.Authorities))] }

// lack reports whether a secret of t is gone.
func (s Secrets) lack(t fsm.BoundToken) bool {
	loaded := s.ids()
	return slices.ContainsFunc(t.Secrets, func(id fsm.SecretID) bool { return !slices.Contains(loaded, id) })
}

// presumed returns the binding for a token that was created without one. If the token is older than a file with two
// secrets, they may have been swapped since. It then needs both, so that it ends with whichever is deleted.
func (s Secrets) presumed(t fsm.BoundToken) []fsm.SecretID {
	if t.Created.After(s.Written) {
		return s.inUse()
	}
	return s.ids()
}

// BindTokens binds the tokens that release 0.8.0 or older, or a cluster without a secret, has created. Every agent does
// that as soon as it sees one, because the leader may run such a release, and the secret may be replaced soon.
func (r *Replica) BindTokens(ctx context.Context, secrets Secrets) error {
	for warned := false; ctx.Err() == nil; {
		changed := r.changed.Next()
		var err error
		if _, due := nextBinding(r.State(), secrets); due {
			err = r.bindNext(ctx, secrets)
		}

		if err == nil {
			select {
			case <-ctx.Done():
			case <-changed:
			}
			continue
		}

		if !warned && !slices.Contains(passing, api.KindOf(err)) {
			r.log.Warn("some API tokens are not bound to the cluster's secret, and would outlast it; trying again", "error", err)
			warned = true
		}
		notify.Sleep(ctx, bindRetry)
	}
	return nil
}

// bindNext commits the next request about bindings. It reads the state from the leader, because this node's copy may
// lack the binding of a token whose secret is gone.
func (r *Replica) bindNext(ctx context.Context, secrets Secrets) error {
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()

	state, _, err := r.read(ctx)
	if err != nil {
		return err
	}
	if request, due := nextBinding(state, secrets); due {
		_, _, err = r.Propose(ctx, fsm.Command{ID: api.NewID(), Request: request})
	}
	return err
}

// nextBinding returns a request that tidies the bindings of state, or else binds further tokens.
func nextBinding(state fsm.State, secrets Secrets) (request fsm.ChangeTokens, due bool) {
	if request, due := state.Unbind(); due {
		return request, true
	}

	unbound := slices.DeleteFunc(state.Tokens(), func(t fsm.BoundToken) bool { return len(t.Secrets) > 0 })
	if len(unbound) == 0 || len(secrets.Authorities) == 0 {
		return request, false
	}

	binding := secrets.presumed(unbound[0])
	alike := slices.DeleteFunc(unbound, func(t fsm.BoundToken) bool { return !slices.Equal(secrets.presumed(t), binding) })
	return fsm.Bind(alike, binding, time.Now().UTC().Truncate(time.Second)), true
}
