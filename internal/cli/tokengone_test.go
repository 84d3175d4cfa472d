package cli

import (
	"context"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// newSecret is an agent that lacks the secret of its token.
type newSecret struct{ api.Agent }

func (newSecret) Tokens(context.Context) ([]api.Token, error) {
	return []api.Token{{Name: "ci", Role: "admin", SecretGone: true}}, nil
}

func TestTokenListMarksASecretThatIsGone(t *testing.T) {
	c, agent := newCLI(t), "--api=unix://"+serveAgent(t, newSecret{})
	for format, want := range map[string]string{"table": "secret gone", "json": `"secret_gone": true`} {
		if out := c.must("", "token", "list", "-o", format, agent); !strings.Contains(out, want) {
			t.Errorf("no %s in:\n%s", want, out)
		}
	}
}

func TestRestoreRefusesBothFlagsAboutTokens(t *testing.T) {
	if _, errOut, code := newCLI(t).run("", "restore", "-", "--keep-tokens", "--restore-tokens"); code != exitUsage || !strings.Contains(errOut, "contradict") {
		t.Errorf("exit %d, %s", code, errOut)
	}
}
