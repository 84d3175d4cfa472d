package turn

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// twoVoters is a Cluster that needs both of its directors.
type twoVoters struct{ *directors }

func (d twoVoters) Configure(ctx context.Context, node string, s api.MemberSettings) (api.MemberConfigured, error) {
	_, err := d.directors.Configure(ctx, node, s)
	return api.MemberConfigured{Warning: "the majority would be lost"}, err
}

func TestTheWarningOfTheDrainIsShown(t *testing.T) {
	turn := Turn{Client: twoVoters{newDirectors("d1", "d2")}, Node: "d1", Timeout: time.Minute, Hold: noHold}
	var said strings.Builder
	if err := turn.Await(t.Context(), time.Minute, &said); err != nil || said.String() != "warning: the majority would be lost\n" {
		t.Errorf("error %v, output %q", err, said.String())
	}
	if err := turn.End(t.Context()); err != nil {
		t.Error(err)
	}
}
