package ipvs

import (
	"net/netip"
	"slices"
	"testing"
)

// releasedEffective is the rule of 0.6.0, for a service in which the destinations have these weights after drains. It
// leaves out those that are removed.
func releasedEffective(s Service, v Verdict, weights []int32, removed ...netip.AddrPort) Service {
	next := s
	next.Destinations = nil
	backups, _, open := s.serving(v, weights)
	for i, d := range s.Destinations {
		share := v.Share(d.Addr)
		if open {
			share = 100
		}
		if d.Backup != backups {
			share = 0
		}
		d.Weight = s.scaled(weights[i], share)
		if weights[i] > 0 && share == 0 && s.RemovesFailed() || slices.Contains(removed, d.Addr) {
			continue
		}
		if own, ok := schedulerBits[s.Scheduler]; ok && d.Weight == 0 {
			next.Flags |= own[0]
		}
		next.Destinations = append(next.Destinations, d)
	}
	return next
}

// choose takes the next digit off the number of a combination.
func choose[T any](combination *int, values ...T) T {
	v := values[*combination%len(values)]
	*combination /= len(values)
	return v
}

// TestEveryServerState compares all combinations with 0.6.0. They differ only in a server that has ended or is dead.
// The fallback flag is expected for every weight 0.
func TestEveryServerState(t *testing.T) {
	var keys []ServiceKey
	for _, text := range []string{"udp://10.9.0.1:53", "udp://10.9.0.1:53,55", "tcp://10.9.0.1:53", "sctp://10.9.0.1:53", "tcp+udp://10.9.0.1:53", "fwmark://1"} {
		key, err := ParseServiceKey(text)
		if err != nil {
			t.Fatal(err)
		}
		keys = append(keys, key)
	}
	own, other := netip.MustParseAddrPort("10.8.0.1:53"), netip.MustParseAddrPort("10.8.0.2:53")
	ways := map[string]Drains{}
	ways["drained"], _ = DrainsOf(Drain{Address: own.Addr()})
	ways["deadline"], _ = DrainsOf(Drain{Address: own.Addr(), Deadline: DeadlineAfter(5)})
	ways["ended"], _ = DrainsOf(Drain{Address: own.Addr()}, Drain{Address: own.Addr(), Port: 53, Deadline: DeadlineAfter(5), Ended: true})
	deleted := deletedServers{}
	for _, k := range keys {
		deleted[k] = []DeletedServer{{Destination: Destination{Addr: own}}}
	}
	ways["deleted"] = Drains{deleted: deleted}

	for combination := 0; ; combination++ {
		n := combination
		k, way := choose(&n, keys...), choose(&n, "", "drained", "deadline", "ended", "deleted")
		s := choose(&n, Service{Scheduler: "wlc"}, Service{Scheduler: "wlc", Health: Health{SlowStart: 30}}, Service{Scheduler: "sh"}, Service{Scheduler: "dh"})
		s.Key = k
		s.Health.WhenDown = choose(&n, WhenDownAuto, WhenDownDrain, WhenDownRemove)
		s.Health.FailOpen = choose(&n, 0, 100, FailOpenNever)
		s.Destinations = []Destination{
			{Addr: own, Weight: choose[int32](&n, 0, 4), Backup: choose(&n, false, true)},
			{Addr: other, Weight: 4, Backup: choose(&n, false, true)},
		}
		v := Verdict{Down: choose(&n, false, true), Shares: slices.Concat(
			choose(&n, nil, []Share{{Address: own, Percent: 50}}, []Share{{Address: own}}, []Share{{Address: own, Dead: true}}),
			choose(&n, nil, []Share{{Address: other}}),
		)}
		if n > 0 {
			t.Logf("%d combinations", combination)
			return
		}

		weights := []int32{s.Destinations[0].Weight, 4}
		if way != "" {
			weights[0] = 0
		}
		_, _, open := s.serving(v, weights)
		isRemoved := v.Dead(own) && !open && s.Health.WhenDown != WhenDownDrain
		want := releasedEffective(s, v, weights)
		if way == "ended" || isRemoved {
			want = releasedEffective(s, v, weights, own)
		}
		if got := s.effective(v, ways[way], ClientsMove); !got.Equal(&want) {
			t.Fatalf("%+v, %q, %+v:\n got %+v\nwant %+v", s, way, v, got, want)
		}
		for d, state := range s.ServerStates(v, ways[way], ClientsMove) {
			if wanted := stateIn(want, d, d.Addr == own && way != ""); state != wanted {
				t.Fatalf("%+v, %q, %+v: %s is %+v, want %+v", s, way, v, d.Addr, state, wanted)
			}
		}
	}
}

// stateIn reads the state of the written destination from the kernel's service.
func stateIn(kernel Service, written Destination, drained bool) ServerState {
	switch d, present := kernel.Destination(written.Addr); {
	case !present:
		return ServerState{PhaseOut, 0, drained}
	case d.Weight == 0:
		return ServerState{PhaseLeaving, 0, drained}
	case d.Weight < kernel.scaled(written.Weight, 100):
		return ServerState{PhaseReduced, d.Weight, drained}
	default:
		return ServerState{PhaseServing, d.Weight, drained}
	}
}
