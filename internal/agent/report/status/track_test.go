package status

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/health/track"
)

func TestTrackDiffers(t *testing.T) {
	for _, c := range []struct{ d1, d2, want string }{
		{"{process: haproxy}", "", "attention: d2: does not track process haproxy, as another"},
		{"{process: a}", "{process: a}, {process: b}", "attention: d1: does not track process b,"},
		{"{file: /run/p, primary: true}", "{file: /run/p}", "attention: d2: does not track file /run/p with primary: true,"},
		{"{process: a, owner_only: true}", "{process: a}", "attention: d2: does not track process a with owner_only: true,"},
		{"{process: a, owner_only: true}", "{process: b}", "note: d1: tracks something else where another director tracks process b"},
		{"{exec: [/bin/check, secret]}, {http: 'http://127.0.0.1/h?secret'}", "", "d2: does not track exec /bin/check, http 127.0.0.1:80/h, as"},
		{"{process: haproxy}", "{process: nginx}", "note: d2: tracks something else where another director tracks process haproxy"},
		{"{file: /run/p, absent: true}", "{file: /run/p}", "note: d2: tracks something else where another director tracks file /run/p (absent)"},
		{"{process: a}, {process: b}", "{process: b, fall: 3}, {process: a}", ""},
		{"{tcp: '10.9.0.1:80'}, {interface: eth1}, {gateway: 'fe80::1%eth1'}", "{tcp: '10.9.0.2:80'}, {interface: ens3}, {gateway: 'fe80::1%ens3'}", ""},
	} {
		v := cast("d1", "d2", "w")
		for i, text := range []string{c.d1, c.d2} {
			cfg, err := configs.Parse(fmt.Appendf(nil, "node: d\ncluster: {name: lb, address: 10.9.0.%d, expect: 1}\ntrack: [%s]", i+1, text), "c.yaml")
			if err != nil {
				t.Fatal(err)
			}
			var received api.NodeStatus
			tracked := []api.Tracked{}
			for _, entry := range cfg.Track {
				kind, name := track.Object(entry).Summary(cfg.Cluster.Address)
				// The states differ, which is no difference of the configurations.
				tracked = append(tracked, api.Tracked{Kind: kind, Name: name, Primary: entry.Primary, OwnerOnly: entry.OwnerOnly, State: []string{api.TrackedPassing, api.TrackedFailing}[i]})
			}
			sent, _ := json.Marshal(api.NodeStatus{Track: tracked})
			if err := json.Unmarshal(sent, &received); err != nil {
				t.Fatal(err)
			}
			v.nodes[i].Track, v.nodes[i].WaitForStandbyMS = received.Track, new(int64(0))
		}
		compareTracks(v.nodes)
		if strings.Contains(c.want, " with ") && len(v.nodes[0].Faults) > 0 {
			t.Errorf("the director with the key is blamed: %v", v.nodes[0].Faults)
		}
		if _, got, _ := strings.Cut(told(v, 0), "\n"); !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("[%s] and [%s]: %q, want %q", c.d1, c.d2, got, c.want)
		}
	}
}
