package report

import (
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

func TestRemedyForACheckThatPassesNowhere(t *testing.T) {
	failing := func(remedy string) api.NodeStatus {
		return api.NodeStatus{Track: []api.Tracked{
			{Kind: "exec", Name: "is-primary", Primary: true, State: api.TrackedFailing, Remedy: remedy},
			{Kind: "exec", Name: "is-replica", Optional: true, State: api.TrackedFailing, Remedy: remedy},
		}}
	}
	for name, c := range map[string]struct {
		other api.NodeStatus
		want  bool
	}{
		"never passed":  {failing("give it rights"), true},
		"passed before": {failing(""), false},
		"unreachable":   {api.NodeStatus{Role: api.RoleDirector, State: api.StateUnreachable}, false},
	} {
		for i, check := range []string{"is-primary", "is-replica"} {
			own, out := failing("give it rights"), new(strings.Builder)
			own.Track = own.Track[i:]
			other := c.other
			other.Track = other.Track[min(i, len(other.Track)):]
			err := printTracked(out, []api.NodeStatus{own, other}, false)
			if err != nil || strings.Contains(out.String(), check+" passes nowhere; give it rights") != c.want {
				t.Errorf("%s: %s%v", name, out, err)
			}
		}
	}
}
