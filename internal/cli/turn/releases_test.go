package turn

import (
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/release"
)

func TestNoTurnBesideAReleaseThatIsTooOld(t *testing.T) {
	for name, c := range map[string]struct {
		own, other string
		down       bool
		refused    bool
	}{
		"both are too old":      {own: "0.7.0", other: "0.7.0", refused: true},
		"the other is too old":  {own: release.Previous, other: "0.7.0", refused: true},
		"a commit":              {own: "be7b6915", other: "be7b6915", refused: true},
		"no version":            {refused: true},
		"the last one":          {own: "0.7.0", other: release.Previous},
		"a two-digit release":   {own: release.Previous, other: "0.10.0"},
		"an old member is down": {own: release.Previous, other: "0.7.0", down: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := newDirectors("d1", "d2")
				d.nodes[0].Version = c.own
				d.nodes[1].Version = c.other
				if c.down {
					d.nodes[1].State = api.StateUnreachable
				}

				began := time.Now()
				turn := Turn{Client: d, Node: "d1", Timeout: time.Second, Hold: noHold}
				err := turn.Await(t.Context(), time.Minute, io.Discard)

				namesStep := err != nil && strings.Contains(err.Error(), "to "+release.Previous+" first, or stop all agents")
				if namesStep != c.refused || (err == nil) == (c.refused || c.down) {
					t.Errorf("got %v, want a refusal: %t", err, c.refused)
				}
				if c.refused && (d.nodes[0].Drained || time.Since(began) > 0) {
					t.Errorf("the refusal came after %v, and drained the node: %t", time.Since(began), d.nodes[0].Drained)
				}
				if err := turn.End(t.Context()); err != nil {
					t.Error(err)
				}
			})
		})
	}
}
