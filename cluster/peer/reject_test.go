package peer

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/model/secret"
)

const one, two = "MDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTIzNDU2Nzg5MDE=", "QUJDREVGR0hJSktMTU5PUFFSU1RVVldYWVphYmNkZWY="

func secretOf(t *testing.T, lines ...string) *secret.Secret {
	s, err := secret.Parse([]byte(strings.Join(lines, "\n")))
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// TestDifferentSecrets checks that both operators learn what is wrong.
func TestDifferentSecrets(t *testing.T) {
	t.Parallel()
	share := func(lines ...string) *secret.Secret { return secretOf(t, lines...) }
	for _, tt := range []struct {
		name           string
		called, caller *secret.Secret
		wantCalled     string // its reason; "" if the nodes accept each other
		wantCaller     string
	}{
		{"no secret", nil, nil, "", ""},
		{"same secret", share(one), share(one), "", ""},
		{"secret being replaced", share(one, two), share(two, one), "", ""},
		{"different secret", share(one), share(two), differentSecret, differentSecret},
		{"new secret not accepted yet", share(one), share(two, one), differentSecret, differentSecret},
		{"secret only at the called node", share(one), nil, secretOnlyHere, secretOnlyThere},
		{"secret only at the caller", nil, share(one), secretOnlyThere, secretOnlyHere},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			called, caller := run(t, "127.0.0.1", tt.called), run(t, "127.0.0.2", tt.caller)
			err := caller.ask(t, called)
			if tt.wantCalled == "" {
				if err != nil || len(called.Rejected())+len(caller.Rejected()) > 0 {
					t.Errorf("%v; rejected %q and %q", err, called.Rejected(), caller.Rejected())
				}
				return
			}
			if err == nil || !strings.Contains(err.Error(), tt.wantCaller) {
				t.Errorf("error %v, want %q", err, tt.wantCaller)
			}
			for _, side := range []struct {
				*node
				want string
			}{{called, "127.0.0.2: " + tt.wantCalled}, {caller, "127.0.0.1: " + tt.wantCaller}} {
				eventually(t, "Rejected has "+side.want, func() bool { return slices.Equal(side.Rejected(), []string{side.want}) })
				_, reason, _ := strings.Cut(side.want, ": ")
				if !strings.Contains(side.log.String(), reason) {
					t.Errorf("no %q in the log:\n%s", reason, side.log)
				}
			}
		})
	}
}

// TestRepairEndsARejection checks that the report ends with the first connection, whichever side opens it, and for that
// peer alone.
func TestRepairEndsARejection(t *testing.T) {
	t.Parallel()
	for _, peerCalls := range []bool{true, false} {
		member := run(t, "127.0.0.1", secretOf(t, one))
		for _, ip := range []string{"127.0.0.2", "127.0.0.3"} {
			if member.ask(t, run(t, ip, secretOf(t, two))) == nil || member.Rejection(netip.MustParseAddr(ip)) != differentSecret {
				t.Fatalf("%s is not rejected: %q", ip, member.Rejected())
			}
		}

		caller, called := member, run(t, "127.0.0.2", secretOf(t, one))
		if peerCalls {
			caller, called = called, caller
		}
		if err := caller.ask(t, called); err != nil {
			t.Fatal(err)
		}
		if got := member.Rejected(); !slices.Equal(got, []string{"127.0.0.3: " + differentSecret}) {
			t.Errorf("the peer calls: %t; rejected after the repair: %q", peerCalls, got)
		}
	}
}
