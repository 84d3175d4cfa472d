package agent

import (
	"context"
	"errors"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/report/roleevents"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

// A witness is the cluster.Owner of a node that owns nothing. It may still lead, and records when it does.
type witness struct{ tenure *roleevents.Watcher }

func (w witness) Record(t cluster.Tenure) { w.tenure.Record(slot.Default, t) }

func (witness) Fitness() cluster.Fitness              { return cluster.Fitness{} }
func (witness) Prepare()                              {}
func (witness) AwaitReady(context.Context)            {}
func (witness) Hold(time.Duration)                    {}
func (witness) Leave(context.Context, string)         {}
func (witness) Release(context.Context, string) error { return nil }

// refuseAsWitness returns why a witness cannot answer a request for a director.
func refuseAsWitness(method string) error {
	switch method {
	case peers.Connections, peers.Why:
		return peers.ErrNotActive
	case peers.Services:
		return errors.New("a witness has no kernel that balances traffic")
	case peers.Health, peers.Reach:
		return errors.New("a witness does not check real servers")
	case peers.Reconcile:
		return errors.New("a witness has no kernel to reconcile")
	case peers.TakeOver:
		return errors.New("a witness has no connections")
	case peers.SyncAddresses:
		return errors.New("a witness has no sync interface")
	case peers.Receive, peers.Examine:
		return errors.New("a witness takes no VIPs")
	}
	return peers.Unknown(method)
}
