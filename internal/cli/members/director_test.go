package members

import (
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
)

// After a login, any member may answer.
func TestDrainInAnotherClusterNeedsAName(t *testing.T) {
	remote := session.Options{Target: "production"}
	if node, err := namedOrOwnNode(t.Context(), &remote, nil, nil); err == nil || !strings.Contains(err.Error(), "not with the cluster production") {
		t.Errorf("got %q, %v", node, err)
	}
}
