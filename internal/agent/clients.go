package agent

import (
	"hash/fnv"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/health/track"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/model/secret"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/clients"
)

// clientSeed returns handshakes.Config.Seed. A cluster without a secret has only its name in common.
func clientSeed(cfg configs.Config, shared *secret.Secret) (uint64, error) {
	if shared != nil {
		return shared.ClientSeed()
	}

	hash := fnv.New64a()
	hash.Write([]byte(cfg.Cluster.Name))
	return hash.Sum64(), nil
}

// unservedClients implements director.Config.Unserved.
func (b *balancer) unservedClients() ([]fault.Fault, []api.Unserved) {
	faults, services := b.unserved.Report()
	return append(faults, b.clients.Faults()...), services
}

// hasOtherClients implements director.Config.OtherClients.
func (b *balancer) hasOtherClients(state fsm.State, group string) bool {
	runs := func(s track.State) bool {
		return s.Program != "" && !s.Optional && s.Failing == "" && api.Tracked{Groups: s.Groups}.Concerns(group)
	}
	if b.clients.Of(group).HasProgram || slices.ContainsFunc(b.tracker.States(b.settings.Get().Cluster.Address), runs) {
		return true
	}

	services := clients.Survey(state.Table(), b.checker.Effective(state))[group]
	return len(services.Bare) > len(services.Gateways)
}
