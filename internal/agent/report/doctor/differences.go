package doctor

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/portcheck"
	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/report/status"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/health/track"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
)

// maxSkew is the largest difference between two clocks that is not worth a word.
const maxSkew = 2 * time.Second

// settings are those of a node that the cluster does not know.
type settings struct {
	Director  bool          `json:"director"`
	Multicast bool          `json:"multicast"` // it has sync.interface
	VIPs      bool          `json:"vips"`      // it has vip.interface
	Networks  []string      `json:"networks"`
	Track     []api.Tracked `json:"track,omitzero"` // nil from an agent: a reload changes it, and status compares it
}

func settingsOf(cfg configs.Config) settings {
	return settings{
		Director: cfg.Role == configs.Director, Multicast: cfg.Sync.Interface != "", VIPs: cfg.VIP.Interface != "",
		Networks: slices.Sorted(maps.Keys(cfg.VIP.Networks)),
	}
}

// Settings returns what an agent tells doctor on other nodes.
func Settings(cfg configs.Config) []byte {
	data, _ := json.Marshal(settingsOf(cfg)) // it has a JSON form
	return data
}

func (e *exam) settings() settings {
	s := settingsOf(*e.cfg)
	if s.Director {
		s.Track = []api.Tracked{}
		for _, t := range e.cfg.Track {
			kind, name := track.Object(t).Summary(e.cfg.Cluster.Address)
			s.Track = append(s.Track, api.Tracked{Kind: kind, Name: name, Primary: t.Primary, Optional: t.Optional, OwnerOnly: t.OwnerOnly, Groups: t.Groups})
		}
	}
	return s
}

// about describes this node by its configuration file.
func (e *exam) about() portcheck.About {
	c := e.cfg.Cluster
	a := portcheck.About{Name: e.cfg.Node, Version: e.Version, GossipPort: c.GossipPort, Pair: c.Pair, Expect: c.Expect, Timing: c.Timings()}
	a.Settings, _ = json.Marshal(e.settings()) // it has a JSON form
	if own := e.own(); own != nil {
		a.Version = own.Version
	}
	return a
}

// compare returns how the other members differ from this node, unless status says it.
func (e *exam) compare(members []member) (l findings) {
	here, mine := e.about(), e.settings()
	versions := []api.Member{{Name: here.Name, Version: here.Version, Reachable: true}}
	directors := []api.NodeStatus{{Name: here.Name, Track: mine.Track}}
	for _, m := range members {
		who, there := m.String(), m.About
		if m.Mismatch != "" {
			l.add(fault.RejectedPeer, who, "%s", m.Mismatch).Severity = api.Attention
		}
		if there == nil {
			continue
		}
		differs := func(key string, there, here any) {
			if there != here {
				l.add(fault.Differs, who, "%s is %v there, and %v here", key, there, here)
			}
		}
		versions = append(versions, api.Member{Name: there.Name, Version: there.Version, Reachable: true})
		if there.Name == here.Name {
			l.add(fault.Differs, who, "it has the same name as this node").Remedy = "set node in the configuration of one, or change its host name"
		}
		differs("cluster.gossip_port", there.GossipPort, here.GossipPort)
		if there.StandIn && e.unstarted && there.Expect != 0 && here.Expect != 0 { // later it has no effect
			differs("cluster.expect", there.Expect, here.Expect)
		}
		if there.Pair != here.Pair && !e.says(fault.PairKey) {
			l.add(fault.PairKey, who, "cluster.pair is %v there, and %v here", there.Pair, here.Pair)
		}
		if how := here.Timing.Differs(there.Timing); how != "" && !e.says(fault.Timings) {
			l.add(fault.Timings, who, "its timing settings differ from this node's: %s", how)
		}
		if m.Ahead.Abs() > maxSkew {
			side := map[bool]string{true: "ahead of", false: "behind"}[m.Ahead > 0]
			l.add(fault.Clock, who, "its clock is %s %s this host's, which misorders events and shifts the expiry of tokens", m.Ahead.Abs().Round(time.Second), side)
		}
		var theirs settings
		if err := json.Unmarshal(there.Settings, &theirs); err != nil {
			l.unchecked(who, "its settings cannot be read", "run the same release on all nodes")
		}
		if !theirs.Director || !mine.Director {
			continue
		}
		set := map[bool]string{true: "set", false: "not set"}
		differs("sync.interface", set[theirs.Multicast], set[mine.Multicast])
		differs("vip.interface", set[theirs.VIPs], set[mine.VIPs])
		differs("vip.networks", "{"+strings.Join(theirs.Networks, ", ")+"}", "{"+strings.Join(mine.Networks, ", ")+"}")
		if theirs.Track != nil {
			directors = append(directors, api.NodeStatus{Name: there.Name, Track: theirs.Track})
		} else if e.status == nil {
			l.beyond(who, "its track, which the agents compare", "run doctor again when this host's agent runs")
		}
	}
	if !e.says(fault.Versions) {
		l = append(l, api.MixedVersions(versions)...)
	}
	return append(l, status.TrackDifferences(directors)...)
}
