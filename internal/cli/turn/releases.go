package turn

import (
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/release"
)

// checkReleases returns an absentError if another member runs a release beside which this one would not start. A
// package has replaced the program by then, so the running agent is the only one that this host can offer.
func (t *Turn) checkReleases(status api.Status) error {
	// An agent that does not say who has answered is from the time when releases called themselves by their commit.
	mayBeUnnumbered := status.AnsweredBy == ""

	for _, n := range status.Nodes {
		if n.Name == t.Node || n.State == api.StateUnreachable {
			continue
		}
		if tooOld, known := release.Precedes(n.Version); tooOld || !known && mayBeUnnumbered {
			return absentError{release.Refusal(n.Name, n.Version)}
		}
	}
	return nil
}
