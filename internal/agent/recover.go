package agent

import (
	"log/slog"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/fsm"
)

// OpenRecovery opens the data directory of the stopped node that cfg describes, to recover a
// cluster that has lost its majority. dead lists the lost members by name or id. It returns
// the errors of cluster.OpenRecovery.
func OpenRecovery(cfg configs.Config, dead []string, log *slog.Logger) (*cluster.Recovery, error) {
	return cluster.OpenRecovery(clusterConfig(cfg, log, fsm.New(nil)), dead)
}
