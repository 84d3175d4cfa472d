package replica

import (
	"context"

	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// initialAuthor is the author of the revision that Initialize makes.
const initialAuthor = "vip.initial"

// IsNew reports whether the cluster has never had a table. Only a leader can confirm that.
func (r *Replica) IsNew(ctx context.Context) (bool, error) {
	if r.State().Revision() > 0 {
		return false, nil
	}
	err := r.tryCatchUp(ctx)
	return err == nil && r.State().Revision() == 0, err
}

// Initialize gives its first VIPs to a cluster that has never had a table. The caller has asked the directors.
func (r *Replica) Initialize(ctx context.Context, vips ipvs.VIPs) error {
	c := fsm.Command{ID: api.NewID(), By: initialAuthor, IfRevision: new(uint64), Request: fsm.Edit{{Op: ipvs.SetVIPs, VIPs: &vips}}}
	_, _, err := r.Propose(ctx, r.withOrigin(c, ""))
	return err
}

// onlyInitialized reports whether nothing but Initialize has changed the table.
func onlyInitialized(s fsm.State) bool {
	h := s.History()
	return len(h) == 2 && h[0].Number == 0 && h[1].By == initialAuthor && s.Table().Len() == 0
}
