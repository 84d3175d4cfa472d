package reconcile

import (
	"math/big"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// akin has the schedulers that are nearer to one than those at the start of anyScheduler.
var akin = map[string][]string{
	"mh": {"sh"}, "sh": {"mh"},
	"dh": {"lblc", "lblcr"}, "lblc": {"lblcr"}, "lblcr": {"lblc"},
	"sed": {"nq"}, "nq": {"sed"},
	"rr": {"wrr"},
}

// anyScheduler begins with those that spread the clients by weight. The last two can refuse clients while a server works.
var anyScheduler = []string{"wlc", "sed", "nq", "wrr", "twos", "lc", "rr", "mh", "sh", "lblc", "lblcr", "fo", "dh", "ovf"}

// schedulersFor returns the schedulers that s may get, its own first and then the nearest in meaning.
func schedulersFor(s *ipvs.Service) []string {
	var inTurn []string
	if s.Flags&ipvs.OnePacket != 0 { // there are no connections to count
		inTurn = []string{"wrr", "rr"}
	}
	return slices.Concat([]string{s.Scheduler}, akin[s.Scheduler], inTurn, anyScheduler)
}

// withScheduler returns s with another scheduler, and with the flags and weights that come nearest to its own there.
func withScheduler(s ipvs.Service, scheduler string) ipvs.Service {
	own, flags := s.Scheduler, s.Flags
	s.Scheduler = scheduler
	s.Flags &= ipvs.OnePacket
	s.Destinations = slices.Clone(s.Destinations)

	// Normalize names these two bits after the scheduler.
	if hashesClients(scheduler) {
		if !hashesClients(own) || flags&(ipvs.SHFallback|ipvs.MHFallback) != 0 {
			s.Flags |= ipvs.Flag1
		}
		if flags&(ipvs.SHPort|ipvs.MHPort) != 0 {
			s.Flags |= ipvs.Flag2
		}
	}

	if own == "fo" {
		keepFirstChoice(s.Destinations)
	}
	if scheduler == "sh" {
		fitBuckets(s.Destinations)
	}
	return s.Normalize()
}

func hashesClients(scheduler string) bool { return scheduler == "sh" || scheduler == "mh" }

// keepFirstChoice gives weight 0 to the servers that fo would leave idle, which may be a database's replicas. It chooses
// the heaviest that is below its limit, and of equal ones the last.
func keepFirstChoice(servers []ipvs.Destination) {
	var chosen ipvs.Destination
	for _, d := range servers {
		if d.Upper == 0 && d.Weight >= chosen.Weight {
			chosen = d
		}
	}

	for i, d := range servers {
		if d.Addr != chosen.Addr && d.Weight <= chosen.Weight {
			servers[i].Weight = 0
		}
	}
}

// maxSHWeight is a sum of weights that sh follows well. It has 256 buckets, and gives each server in turn as many as its
// weight, so heavy servers would leave none for the others.
const maxSHWeight = 64

// fitBuckets scales the weights down to about maxSHWeight in all.
func fitBuckets(servers []ipvs.Destination) {
	var sum int64
	var common big.Int
	for _, d := range servers {
		sum += int64(d.Weight)
		common.GCD(nil, nil, &common, big.NewInt(int64(d.Weight)))
	}
	if sum <= maxSHWeight {
		return
	}

	unit := max(common.Int64(), sum/maxSHWeight)
	for i, d := range servers {
		if d.Weight > 0 {
			servers[i].Weight = int32(max(1, int64(d.Weight)/unit))
		}
	}
}
