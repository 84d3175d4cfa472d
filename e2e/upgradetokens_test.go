package e2e_test

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/model/access"
	"github.com/ipvs-ha/ipvs-ha/internal/model/secret"
	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// TestUpgradeBindsTokens replaces the secret as the manual says, with tokens of both releases and no other change. The
// old tokens must end on every node, also for a client that trusts the new certificate and names it in its credential.
func TestUpgradeBindsTokens(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	old := released(t, newest)
	alongside(t)
	l := newLab(t, threeNodes, withVIPs, withSecret, slowly, withProgram(old))
	l.set("api.listen", `"0.0.0.0:7402"`)
	d1, d2, d3 := l.nodes[0], l.nodes[1], l.nodes[2]

	tokens := map[string]access.Credential{}
	create := func(n *node, name string) {
		t.Helper()
		credential, err := access.ParseCredential(n.mustHA("token", "create", name, "--role", "admin", "--address", n.address+":7402"))
		must(t, err)
		tokens[name] = credential
	}
	restart := func(program string, nodes ...*node) {
		for _, n := range nodes {
			n.kill(syscall.SIGTERM)
			n.program = program
			n.start()
			n.awaitAnswer(0, "TOKEN", "token", "list")
		}
	}
	want := func(status int, names ...string) {
		t.Helper()
		for _, n := range l.nodes {
			n.awaitAnswer(0, "TOKEN", "token", "list") // it has the newest tokens
			for _, name := range names {
				if got := n.statusFor(tokens[name]); got != status {
					l.fail("%s answers the token %s with %d, want %d", n.name, name, got, status)
				}
			}
		}
	}

	before, after := strings.Repeat("a", secret.MinLength), strings.Repeat("b", secret.MinLength)
	l.shareSecret("secret", before)
	l.startAll()
	l.awaitVoters(l.awaitLeader(), "d1", "d2", "d3")
	create(d1, "early")
	backup := filepath.Join(t.TempDir(), "backup")
	d1.mustHA("backup", backup)

	// Both releases accept each other's tokens, and the way back stays open.
	restart("", d1)
	create(d1, "newer")
	create(d2, "beside")
	want(http.StatusOK, "early", "newer", "beside")
	restart(old, d1)
	create(d1, "later")
	want(http.StatusOK, "early", "newer", "beside", "later")
	restart("", l.nodes...)

	ending := []string{"early", "newer", "beside", "later"}
	for _, lines := range []string{before + "\n" + after, after + "\n" + before} {
		l.shareSecret("secret", lines)
		restart("", l.nodes...)
		want(http.StatusOK, ending...)
	}
	create(d2, "next")
	l.shareSecret("secret", after)
	restart("", l.nodes...)

	// A wiped node knows only what the others tell it.
	d3.kill(syscall.SIGTERM)
	d1.awaitAnswer(0, "", "members", "remove", "d3")
	d3.wipe()
	d3.start()
	l.awaitVoters(d1, "d1", "d2", "d3")

	want(http.StatusUnauthorized, ending...)
	for _, name := range ending {
		edited := tokens[name]
		edited.Authority = tokens["next"].Authority
		tokens[name] = edited
	}
	want(http.StatusUnauthorized, ending...)
	want(http.StatusOK, "next")

	if out := d3.mustHA("token", "list"); len(regexp.MustCompile(`(?m)secret gone$`).FindAllString(out, -1)) != len(ending) {
		t.Errorf("token list:\n%s", out)
	}
	if out, err := exec.Command(old, "token", "list", "--api", "unix://"+d3.socket).CombinedOutput(); err != nil {
		t.Errorf("token list of the previous release: %v, %s", err, out)
	}

	d1.mustHA("token", "revoke", "early")
	d1.mustHA("restore", backup)
	want(http.StatusOK, "next")
	d1.mustHA("restore", backup, "--restore-tokens")
	want(http.StatusUnauthorized, "early", "next")
	create(d1, "early")
	want(http.StatusOK, "early")
}

// statusFor returns the HTTP status with which n answers a token, whatever certificate it shows.
func (n *node) statusFor(c access.Credential) int {
	t := n.lab.t
	t.Helper()
	transport := &http.Transport{
		DisableKeepAlives: true,
		TLSClientConfig:   &tls.Config{InsecureSkipVerify: true},
		DialContext: func(_ context.Context, _, address string) (net.Conn, error) {
			return netlab.Dial(n.ns, net.Dialer{}, address)
		},
	}

	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "https://"+n.address+":7402/v1/whoami", nil)
	must(t, err)
	request.Header.Set("Authorization", "Bearer "+c.String())
	response, err := transport.RoundTrip(request)
	must(t, err)
	defer response.Body.Close()
	return response.StatusCode
}
