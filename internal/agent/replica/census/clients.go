package census

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// maxCutoffs is the number of services whose clients are looked for in one change.
const maxCutoffs = 8 * MaxBatch

// Clients is a director's answer to peers.Clients. Its lists have indexes into the cutoffs of the request.
type Clients struct {
	// Lost has those that would lose clients of which this director knows.
	Lost []int `json:"lost,omitempty"`
	// Carried has those whose clients come to this director.
	Carried []int `json:"carried,omitempty"`
}

// Recent returns an element for each cutoff of a service in table. It asks all directors, because the clients of the
// last minute may have gone to a former owner.
func Recent(ctx context.Context, node peers.Node, table ipvs.Table, cutoffs []impact.Cutoff) (found []impact.Seen) {
	directors := peers.Directors(node.State())
	for batch := range slices.Chunk(cutoffs[:min(len(cutoffs), maxCutoffs)], MaxBatch) {
		replies := peers.AskAll[Clients](ctx, node, directors, peers.Clients, batch)
		for i, r := range replies {
			if r.Err != nil && ctx.Err() != nil && directors[i].Reachable && !peers.IsUnknown(r.Err) {
				replies[i].Err = errLate
			}
		}

		for i, c := range batch {
			found = append(found, seenOf(table, c.Service, i, directors, replies))
		}
	}

	beyond := impact.Seen{Unknown: fmt.Sprintf("only %d services are examined at once", maxCutoffs)}
	return append(found, slices.Repeat([]impact.Seen{beyond}, len(cutoffs)-len(found))...)
}

// seenOf sums up the replies about the cutoff with that index.
func seenOf(table ipvs.Table, service ipvs.ServiceKey, index int, directors []cluster.Member, replies []peers.Reply[Clients]) (seen impact.Seen) {
	answered, carried := false, false
	for _, r := range replies {
		if r.Err != nil {
			continue
		}
		if slices.Contains(r.Result.Lost, index) {
			return impact.Seen{Clients: true}
		}
		answered = true
		carried = carried || slices.Contains(r.Result.Carried, index)
	}

	copiesTell := answered && leavesCopies(table, service)
	isShared := table.AnycastOf(service.Addr) != nil || service.FWMark != 0 && len(table.Groups()) > 0
	for i, r := range replies {
		wasAround := directors[i].Reachable || time.Since(directors[i].AbsentSince) < impact.ClientMemory
		switch {
		case r.Err == nil:
		case peers.IsUnknown(r.Err):
			// It runs and syncs its connections, even if it is the owner.
			if !copiesTell {
				seen.Unknown = cmp.Or(seen.Unknown, r.Node+" runs an older release")
			}
		case !carried, wasAround && (isShared || !copiesTell):
			seen.Unknown = cmp.Or(seen.Unknown, (&Silence{r.Node, r.Err}).String())
		}
	}
	return seen
}

// leavesCopies reports whether the other directors have a copy of a service's connections for impact.ClientMemory.
func leavesCopies(table ipvs.Table, service ipvs.ServiceKey) bool {
	isShort := func(timeout ipvs.Seconds) bool {
		return timeout != 0 && time.Duration(timeout)*time.Second < impact.ClientMemory
	}

	switch timeouts := table.Timeouts(); {
	case table.Sync().Disabled, table.Service(service).Flags&ipvs.OnePacket != 0:
		return false
	case service.Protocol != ipvs.UDP && isShort(timeouts.TCPFin), service.Protocol != ipvs.TCP && isShort(timeouts.UDP):
		return false
	}
	return true
}
