package agent

import (
	"context"
	"maps"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/nextstart"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/model/secret"
)

// CheckRestart returns an error if the member on this host, which has sent status, would not return after a restart with
// cfg, which is from the file at path.
func CheckRestart(ctx context.Context, path string, cfg configs.Config, status api.Status) error {
	return nextstart.Check(ctx, path, cfg, prepare, status)
}

// watchStart returns the part that repeats the checks of a start. The agent has loaded shared.
func (a *Agent) watchStart(shared *secret.Secret) *nextstart.Watcher {
	return nextstart.New(nextstart.Config{
		Started: *a.settings.Get(), Loaded: shared, Next: func() configs.Config { return a.reloader.Next() },
		Prepare: prepare, Optional: checkOptionalFiles,
		Membership: func() (member, accepted bool) {
			state := a.node.State()
			return state.Joined, slices.ContainsFunc(state.Members, func(m cluster.Member) bool { return m.Reachable && !m.Local })
		},
	})
}

// startFaults returns what this agent has lacked since its start, or would at the next. It does not block.
func (a *Agent) startFaults() []fault.Fault {
	list := slices.Concat(a.reloader.Faults(), a.nextStart.Faults())
	if a.node.DiskTrouble() != nil { // that has a fault of its own
		list = slices.DeleteFunc(list, func(f fault.Fault) bool { return f.Code == fault.Disk })
	}

	failures := a.server.ListenErrors()
	failures["cluster.gossip_port"], failures["cluster.port"] = a.node.ListenErrors()
	for _, key := range slices.Sorted(maps.Keys(failures)) {
		if err := failures[key]; err != nil {
			list = append(list, fault.Fault{Code: fault.CannotListen, Object: key, Message: err.Error()})
		}
	}
	return list
}
