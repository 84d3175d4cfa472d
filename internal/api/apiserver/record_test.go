package apiserver

import (
	"slices"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/spans"
)

func TestOnlyAnAgentWithALeaderKnowsThatAGroupIsDeleted(t *testing.T) {
	for leader, kept := range map[string]bool{"": true, "d1": false} {
		if got := withStatus(spans.Record{Groups: []string{"b"}}, api.Status{Leader: leader}).Groups; slices.Contains(got, "b") != kept {
			t.Errorf("with the leader %q, the groups are %v", leader, got)
		}
	}
}
