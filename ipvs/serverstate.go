package ipvs

import (
	"cmp"
	"iter"
)

// Phase says what the kernels do with a destination.
type Phase string

// The phases of a destination.
const (
	PhaseServing Phase = "serving" // it has its weight
	PhaseReduced Phase = "reduced" // it has a part of its weight, in a slow start or because a check says so
	PhaseLeaving Phase = "leaving" // it has weight 0: open connections continue, and it gets no new ones
	PhaseOut     Phase = "out"     // the kernels lack it, so its connections have ended
)

// ServerState is what the table, the health checks and the drains together make of a destination.
type ServerState struct {
	Phase Phase
	// Weight is the weight in the kernels.
	Weight int32
	// Drained includes a deleted destination whose delay has not ended.
	Drained bool
}

// ServerStates yields the destinations of s with their states.
//
//   - A destination with weight 0 in the table, or drained, gets no new connections and is never counted.
//   - Backups serve when the service is below its quorum, or no other destination is healthy.
//   - When almost nothing is healthy (Health.FailOpen), the checks are ignored.
//   - A share above 0 never becomes weight 0.
//   - Where clients stay at weight 0, a destination that fails, or a backup that is not needed, is out.
func (s *Service) ServerStates(v Verdict, drains Drains, clients PersistentClients) iter.Seq2[Destination, ServerState] {
	return func(yield func(Destination, ServerState) bool) {
		weights := s.weights(drains)
		backups, needed, open := s.serving(v, weights)
		stay := clients.StayIn(s)
		for i, d := range s.Destinations {
			judged := v.of(d.Addr)
			share, weight := judged.Percent, cmp.Or(judged.Weight, weights[i])
			if open {
				share = 100
			}

			resting := weights[i] == 0
			unused := share == 0 || d.Backup != backups
			unwanted := share == 0 || d.Backup && !needed
			dead := share == 0 && judged.Dead
			state := ServerState{Drained: resting && drains.Cover(s.Key, d.Addr)}
			switch {
			case state.Drained && drains.ended(s.Key, d.Addr):
				state.Phase = PhaseOut
			case dead && (s.Health.RemoveAfter != 0 || s.Health.WhenDown != WhenDownDrain):
				state.Phase = PhaseOut
			case unwanted && stay:
				state.Phase = PhaseOut
			case resting:
				state.Phase = PhaseLeaving
			case unused && (s.RemovesFailed() || stay && d.Backup):
				state.Phase = PhaseOut
			case unused:
				state.Phase = PhaseLeaving
			case share < 100:
				state.Phase, state.Weight = PhaseReduced, s.scaled(weight, share)
			default:
				state.Phase, state.Weight = PhaseServing, s.scaled(weight, share)
			}
			if !yield(d, state) {
				return
			}
		}
	}
}

// weights returns the operator's weights of the destinations, with 0 for drained ones.
func (s *Service) weights(drains Drains) []int32 {
	weights := make([]int32, len(s.Destinations))
	for i, d := range s.Destinations {
		if !drains.Cover(s.Key, d.Addr) {
			weights[i] = d.Weight
		}
	}
	return weights
}

// serving reports whether the backups serve in place of the other destinations, and whether they are needed,
// even if none can serve. open means that the verdict is ignored; see Health.FailOpen.
func (s *Service) serving(v Verdict, weights []int32) (backups, needed, open bool) {
	var all, healthy, healthyBackups int64
	for i, d := range s.Destinations {
		fit := v.Share(d.Addr) > 0
		switch w := int64(weights[i]); {
		case d.Backup && fit:
			healthyBackups += w
		case !d.Backup:
			all += w
			if fit {
				healthy += w
			}
		}
	}

	needed = v.Down || healthy == 0
	backups = healthyBackups > 0 && needed
	open = !backups && s.Health.FailOpen != FailOpenNever && healthy*100 <= int64(s.Health.FailOpen)*all
	return backups, needed, open
}

// scaled returns the weight that a destination gets with a share of its weight, rounded up.
func (s *Service) scaled(weight int32, share uint8) int32 {
	w := int64(weight)
	if s.Health.SlowStart != 0 {
		w *= slowStartScale
	}
	return int32((w*int64(share) + 99) / 100)
}

// RemovesFailed reports whether a destination without a share leaves the kernel at once, unless it is drained or weightless.
func (s *Service) RemovesFailed() bool {
	switch s.Health.WhenDown {
	case WhenDownRemove:
		return true
	case WhenDownDrain:
		return false
	}
	return s.Key.FWMark != 0 || s.Key.Has(UDP) || s.Scheduler == "dh"
}

// RemovesDead reports whether a drained or weightless destination is dead once it has failed its checks for DeadAfter.
// Services that may carry TCP keep it unless they are strict, because a program that shuts down gracefully fails its
// checks while it finishes its requests.
func (s *Service) RemovesDead() bool {
	onlyUDP := s.Key.FWMark == 0 && s.Key.Has(UDP) && !s.Key.Has(TCP)
	return s.RemovesFailed() && (onlyUDP || s.Health.Strict())
}
