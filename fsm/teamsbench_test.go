package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// teamApply gives a team ten services of four servers, with the same 50 names as all other teams.
func teamApply(team byte) Command {
	var doc Replace
	for i := range byte(10) {
		at := netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 9, team, 1 + i}), 80)
		s := ipvs.Service{Key: ipvs.ServiceAt(ipvs.TCP, at), Scheduler: "rr", Name: fmt.Sprint("web", i)}
		for j := range byte(4) {
			at := netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 8, team, 1 + 4*i + j}), 80)
			s.Destinations = append(s.Destinations, ipvs.Destination{Addr: at, Forward: ipvs.DRoute, Name: fmt.Sprint("server", 4*i+j)})
		}
		doc.Services = append(doc.Services, s)
	}
	scope := ipvs.ScopeText(fmt.Sprintf("10.9.%d.0/24", team)).Scope()
	return Command{ID: fmt.Sprint("team-", team), Only: scope, Team: scope, Request: doc}
}

// BenchmarkSharedNames measures the last team's apply, and the writing and reading of a snapshot before it.
func BenchmarkSharedNames(b *testing.B) {
	for _, teams := range []byte{20, 200} {
		b.Run(fmt.Sprintf("teams=%d", teams), func(b *testing.B) {
			m := New(nil)
			m.Apply(&raft.Log{Index: 1, Data: encode(b, Command{ID: "level", Request: Raise(levelTeams)})})
			for team := range teams - 1 {
				m.Apply(&raft.Log{Index: 2 + uint64(team), Data: encode(b, teamApply(team))})
			}
			b.Run("apply", func(b *testing.B) {
				last := teamApply(teams)
				for b.Loop() {
					if next, err := m.State().Preview(last); err != nil || len(next.names) != 50*int(teams-1) {
						b.Fatalf("%d local names, %v", len(next.names), err)
					}
				}
			})
			b.Run("snapshot", func(b *testing.B) {
				for b.Loop() {
					var saved bytes.Buffer
					if err := errors.Join(writeSnapshot(&saved, m.State()), New(nil).Restore(io.NopCloser(&saved))); err != nil {
						b.Fatal(err)
					}
				}
			})
		})
	}
}
