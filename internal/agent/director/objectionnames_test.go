package director

import (
	"net/netip"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

func TestAReloadMustNotBarANamesake(t *testing.T) {
	tracks := func(file string) configs.Config {
		return configs.Config{Node: "d1", Track: []configs.Tracked{{File: file}}}
	}
	next := configs.Config{Node: "d1", Track: []configs.Tracked{{File: "/p", Primary: true}}}
	next.Cluster.Address, next.Cluster.Port = netip.MustParseAddr("10.9.0.1"), 7000
	for name, tt := range map[string]struct {
		address, file string // of the owner
		others        []configs.Config
		want          bool
	}{
		"this node":               {"10.9.0.1:7000", "", nil, false},
		"it has the check":        {"10.9.0.2:7000", "/p", []configs.Config{tracks("/p")}, false},
		"it has another":          {"10.9.0.2:7000", "/q", []configs.Config{tracks("/q")}, true},
		"none, unlike a third":    {"10.9.0.2:7000", "", []configs.Config{tracks("/p")}, true},
		"another, unlike a third": {"10.9.0.2:7000", "/q", []configs.Config{tracks("/p"), tracks("/q")}, true},
	} {
		owner := api.NodeStatus{Name: "d1", Address: tt.address, Serving: &api.Serving{}, Track: []api.Tracked{}}
		if tt.file != "" {
			owner.Track = []api.Tracked{{Kind: "file", Name: tt.file}}
		}
		if got := WouldBar(allTracks(new(tracks("/p")), tt.others...), next, owner); got != tt.want {
			t.Errorf("%s: barred: %t", name, got)
		}
	}
}
