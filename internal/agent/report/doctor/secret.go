package doctor

import (
	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/doubts"
)

// Secret returns a finding if cfg lacks cluster.secret_file.
func Secret(cfg configs.Config) []api.Fault {
	var l findings
	for _, d := range doubts.Secret(cfg.Cluster) {
		l.add(fault.NoSecret, d.Key, "%s", d.Message).Remedy = d.Remedy
	}
	return l
}
