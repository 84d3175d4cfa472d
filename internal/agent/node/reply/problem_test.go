package reply

import (
	"errors"
	"fmt"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

func TestProblem(t *testing.T) {
	for _, tt := range []struct {
		err  error
		kind api.Kind
		says string
	}{
		{fmt.Errorf("%w: the leader was lost", cluster.ErrUnknown), api.Unknown, "the leader was lost"},
		{fmt.Errorf("commit the new table: %w: %w: the leader was lost", cluster.ErrUnknown, cluster.ErrUnknown), api.Unknown, "commit the new table: the leader was lost"},
		{cluster.NotFound("d9"), api.NotFound, `no member has the name or id "d9"; list the members with: ipvs-ha members`},
		{errors.New("other"), api.Internal, "other"},
	} {
		if err := Problem(tt.err); api.KindOf(err) != tt.kind || err.Error() != tt.says {
			t.Errorf("%s: %s: %s, want %s: %s", tt.err, api.KindOf(err), err, tt.kind, tt.says)
		}
	}
}
