package apiserver

import (
	"context"
	"math"
	"net/http"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// allVIPs combines the status with the node's own table, so that it answers without a leader too.
func allVIPs(ctx context.Context, agent api.Agent) ([]api.VIPState, error) {
	status, err := agent.Status(ctx)
	if err != nil {
		return nil, err
	}
	view, err := agent.Table(ctx, true)
	if err != nil {
		return nil, err
	}
	return api.VIPStates(view.Table, status, math.MaxInt), nil
}

func (rs *resources) getVIPs(w http.ResponseWriter, r *http.Request) error {
	vips, err := allVIPs(r.Context(), rs.agent)
	if err != nil {
		return err
	}
	return writeLarge(w, r, func() any { return vips })
}
