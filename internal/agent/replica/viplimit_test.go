package replica_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica/nodetest"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

func TestLimitOfATableWithOnlyVIPs(t *testing.T) {
	addresses := func(format string, from, to int) string {
		var list []string
		for i := from; i <= to; i++ {
			list = append(list, fmt.Sprintf(format, i))
		}
		return strings.Join(list, ", ")
	}
	vips := func(from, to int) string { return "vips: [" + addresses("{address: 10.9.0.%d}", from, to) + "]\n" }
	group := func(from, to int) string {
		return "groups: {edge: {everywhere: true, vips: [" + addresses("192.0.2.%d", from, to) + "]}}\n"
	}
	services := func(n int) string {
		return "services: [" + addresses(`{service: "tcp://10.9.0.1:%d", destinations: [{address: "10.8.0.1:80", forward: masq}]}`, 1, n) + "]\n"
	}
	none := services(0)
	for name, tt := range map[string]struct {
		before, after string
		refused       int // the allowance that the refusal asks for
	}{
		"one is renumbered":          {none + vips(1, 10), none + vips(2, 11), 0},
		"the only one is renumbered": {none + vips(1, 1), none + vips(2, 2), 0},
		"three go":                   {none + vips(1, 4), none + vips(1, 1), 0},
		"four go":                    {none + vips(1, 10), none + vips(1, 6), 4},
		"a fifth goes":               {none + vips(1, 50), none + vips(1, 40), 0},
		"more than a fifth goes":     {none + vips(1, 50), none + vips(1, 39), 11},
		"all go":                     {none + vips(1, 2), none + vips(1, 0), 2},
		"the key is missing":         {none + vips(1, 2), none, 2},
		"one of a group goes":        {none + group(1, 2), none + group(1, 1), 0},
		"the group goes":             {none + group(1, 2), none, 2},
		"the services go too":        {services(1) + vips(1, 5), none + vips(1, 4), 2},
		"VIPs allow no services":     {services(5) + vips(1, 50), services(1) + vips(1, 49), 5},
	} {
		t.Run(name, func(t *testing.T) {
			node := nodetest.New(func(_, _ string, _ []byte) ([]byte, error) { return []byte("{}"), nil })
			node.Elect("d1", "d1")
			write := func(id, text string) error {
				doc, err := configs.ParseTable([]byte(text), "table")
				if err == nil {
					_, err = node.Replica.Write(t.Context(), api.Write{ID: id, Replace: &doc, Wait: api.WaitNone, Force: true})
				}
				return err
			}
			if err := write("a", tt.before); err != nil {
				t.Fatal(err)
			}
			err := write("b", tt.after)
			if tt.refused == 0 && err != nil || tt.refused > 0 && !strings.Contains(fmt.Sprint(err), fmt.Sprintf("--allow-deletes %d ", tt.refused)) {
				t.Errorf("%v, want a refusal of %d deletions", err, tt.refused)
			}
		})
	}
}
