package cli

import (
	"context"
	"regexp"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// Like go install, go test passes no version to the linker.
func TestVersionWithoutLinker(t *testing.T) {
	if text := newCLI(t).must("", "version"); !regexp.MustCompile(`^ipvs-ha \d+\.\d+\.\d+\S* go`).MatchString(text) {
		t.Errorf("no version number in %q", text)
	}
}

func TestLinkedVersionIsPrinted(t *testing.T) {
	for _, line := range []string{"version", "--version", "ipvsadm --version"} {
		var out strings.Builder
		code := run(t.Context(), "1.2.3-own", strings.Fields(line), nil, &out, &out)
		if code != exitOK || !strings.Contains(out.String(), "ipvs-ha 1.2.3-own go") {
			t.Errorf("%s: exit %d: %s", line, code, &out)
		}
	}
}

// listing is a fake with other members.
type listing struct {
	*fake
	members []api.Member
}

func (l *listing) Members(context.Context) ([]api.Member, error) { return l.members, nil }

func TestVersionsAreShown(t *testing.T) {
	c := newCLI(t)
	for other, shown := range map[string]string{"v1": "v1", "v2": "v2", "": "unknown"} {
		agent := &listing{fake: &fake{}, members: []api.Member{{Name: "d1", Version: "v1"}, {Name: "d2", Version: other, Reachable: true}}}
		agent.status = api.Status{Nodes: []api.NodeStatus{{Name: "d1", Version: "v1"}, {Name: "d2", Version: other}}}
		address := "--api=unix://" + serveAgent(t, agent)
		narrow := c.must("", "status", address)
		wide := c.must("", "status", "-o", "wide", address)
		members := c.must("", "members", address)

		for _, text := range []string{narrow, wide, members} {
			if !strings.Contains(text, "VERSION") || !strings.Contains(text, "  "+shown) {
				t.Errorf("no version %s in\n%s", shown, text)
			}
		}
		if strings.Contains(members, "the versions differ") != (other == "v2") {
			t.Errorf("the note about version %q:\n%s", other, members)
		}
	}
}
