package replica_test

import (
	"context"
	"encoding/hex"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica/nodetest"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/access"
)

// A tokenCluster is a cluster whose agents get other secrets, and that remembers the credentials of its tokens.
type tokenCluster struct {
	t           *testing.T
	node        *nodetest.Node
	secrets     replica.Secrets
	credentials map[string]access.Credential
}

func newTokenCluster(t *testing.T, services int) *tokenCluster {
	return &tokenCluster{t: t, node: withServices(t, services, ""), credentials: map[string]access.Credential{}}
}

// load gives the agents the secrets that these letters stand for, as the previous release does: it binds nothing.
func (c *tokenCluster) load(letters string) {
	time.Sleep(time.Minute)
	c.secrets = replica.Secrets{Written: time.Now()}
	for _, letter := range []byte(letters) {
		c.secrets.Authorities = append(c.secrets.Authorities, [32]byte{letter})
	}
	time.Sleep(time.Minute)
}

// bind lets an agent of this release run until it has nothing to do.
func (c *tokenCluster) bind() {
	ctx, cancel := context.WithCancel(c.t.Context())
	go func() { _ = c.node.Replica.BindTokens(ctx, c.secrets) }()
	synctest.Wait()
	cancel()
	synctest.Wait()
}

// store has no authority for credentials, as with api.certificate, so that only the bindings decide.
func (c *tokenCluster) store() replica.TokenStore {
	return replica.NewTokenStore(c.node.Replica, nil, c.secrets, [32]byte{})
}

func (c *tokenCluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *tokenCluster) create(name string) {
	c.t.Helper()
	credential, err := c.store().CreateToken(c.t.Context(), api.NewToken{Name: name, Role: access.Admin, By: "anna", Addresses: []string{"d1:7402"}})
	c.must(err)
	c.credentials[name] = credential
}

// createUnbound creates a token as the previous release does.
func (c *tokenCluster) createUnbound(name string) {
	c.t.Helper()
	credential := access.NewCredential([32]byte{}, nil)
	sum := credential.Secret.Sum()
	token := fsm.Token{SHA256: hex.EncodeToString(sum[:]), Token: access.Token{Name: name, Role: access.Admin, By: "anna", Created: time.Now()}}
	_, _, err := c.node.Replica.Propose(c.t.Context(), fsm.Command{ID: api.NewID(), Request: fsm.ChangeTokens{Create: &token}})
	c.must(err)
	c.credentials[name] = credential
}

// play takes steps that are separated by commas.
func (c *tokenCluster) play(steps string) {
	c.t.Helper()
	for step := range strings.SplitSeq(steps, ", ") {
		switch verb, rest, _ := strings.Cut(step, " "); verb {
		case "load":
			c.load(rest)
		case "start":
			c.load(rest)
			c.bind()
		case "upgrade":
			c.bind()
		case "create":
			c.create(rest)
		case "unbound":
			c.createUnbound(rest)
		case "revoke":
			c.must(c.store().RevokeToken(c.t.Context(), rest))
		case "want":
			c.want(rest)
		default:
			c.t.Fatalf("no step %q", step)
		}
	}
}

// want compares the list of tokens, in which "-" precedes those whose secret is gone, and checks that the agent acts on it.
func (c *tokenCluster) want(want string) {
	c.t.Helper()
	tokens, err := c.store().Tokens(c.t.Context())
	c.must(err)

	var names []string
	for _, listed := range tokens {
		credential := c.credentials[listed.Name]
		if len(c.secrets.Authorities) > 0 {
			credential.Authority = c.secrets.Authorities[0] // what the caller claims revives nothing
		}
		if found, ok := c.store().FindToken(credential); !ok || found.SecretGone != listed.SecretGone || listed.By != "anna" {
			c.t.Errorf("listed as %+v, found as %+v", listed, found)
		}

		if listed.SecretGone {
			listed.Name = "-" + listed.Name
		}
		names = append(names, listed.Name)
	}
	if got := strings.Join(names, " "); got != want {
		c.t.Errorf("the tokens are %q, want %q", got, want)
	}
}

func TestTokensEndWithTheirSecret(t *testing.T) {
	for name, steps := range map[string]string{
		"the three steps":      "start A, create a, start AB, create b, want a b, start BA, create c, want a b c, start B, want -a -b c",
		"after an upgrade":     "load A, unbound a, upgrade, want a, start AB, want a, start BA, want a, start B, want -a",
		"an upgrade in step 1": "load A, unbound a, load AB, unbound b, upgrade, want a b, start BA, want a b, start B, want -a -b",
		"an upgrade in step 2": "load A, unbound a, load AB, load BA, unbound b, upgrade, want a b, start B, want -a b",
		"an older member":      "start A, unbound a, upgrade, start AB, start BA, unbound b, upgrade, start B, want -a b",
		"a downgrade":          "load A, unbound a, upgrade, create b, load AB, load BA, load B, unbound c, upgrade, want -a -b c",
		"a secret returns":     "start A, create a, start B, want -a, start BA, want a",
		"a first secret":       "start, create a, want a, start A, want a, start B, want -a",
		"no secret is left":    "start A, create a, start, want -a",
		"a name is reused":     "load A, unbound a, unbound b, upgrade, create c, start B, create a, create c, upgrade, want a -b c",
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newTokenCluster(t, 0)
				c.play(steps)

				const levelOfTokens = 3
				if level := c.node.Replica.State().Level(); level != levelOfTokens {
					t.Errorf("the cluster has level %d", level)
				}
			})
		})
	}
}

func TestCredentialOfAReplacedSecretIsRefusedWithoutABinding(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTokenCluster(t, 0)
		c.play("load A, unbound a, load B, upgrade")

		credential := c.credentials["a"]
		credential.Authority = [32]byte{'A'}
		if found, _ := c.store().FindToken(credential); !found.SecretGone {
			t.Errorf("%+v", found)
		}
	})
}

func TestBindingLastsAsLongAsItsTokens(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTokenCluster(t, 0)
		c.play("load A, unbound a, unbound b")
		record := fsm.Bind(c.node.Replica.State().Tokens(), nil, time.Time{}).Create.Name

		c.play("upgrade, revoke a, upgrade")
		if err := c.store().RevokeToken(t.Context(), record); api.KindOf(err) != api.NotFound || !c.node.Replica.State().IsBinding(record) {
			t.Errorf("revoke %s: %v", record, err)
		}
		if _, err := c.store().CreateToken(t.Context(), api.NewToken{Name: "b", Role: access.Read, Addresses: []string{"d1:7402"}}); api.KindOf(err) != api.Exists {
			t.Errorf("the name of a working token: %v", err)
		}

		c.play("revoke b, upgrade")
		if c.node.Replica.State().IsBinding(record) {
			t.Error("the binding outlasts its tokens")
		}
	})
}
