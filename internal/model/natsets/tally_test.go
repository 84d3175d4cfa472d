package natsets

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func tableOf(t testing.TB, services ...string) ipvs.Table {
	t.Helper()
	doc, err := configs.ParseTable([]byte("services: ["+strings.Join(services, ", ")+"]"), "table")
	if err != nil {
		t.Fatal(err)
	}
	table, err := doc.Table()
	if err != nil {
		t.Fatal(err)
	}
	return table
}

// Whatever tables a director has seen, it keeps the smallest services, as many as fit.
func TestTallyForgetsHistory(t *testing.T) {
	random, y, told := rand.New(rand.NewPCG(1, 2)), Tally{Limit: 90}, map[Element]bool{}
	var table ipvs.Table
	services, overflows := make([]string, 6), 0
	for step := range 400 {
		for range 1 + random.IntN(3) {
			i := random.IntN(len(services))
			snat := []string{"", "", "snat: auto,", "snat: [10.9.1.1, 10.9.1.2],"}[random.IntN(4)]
			services[i] = fmt.Sprintf(`{service: "tcp://10.9.0.%d:80-%d", %s destinations: [{address: 10.9.2.%d}]}`, 1+i, 80+random.IntN(14), snat, 1+random.IntN(2))
			if random.IntN(3) == 0 {
				services[i] = ""
			}
		}
		table = table.Replace(tableOf(t, slices.DeleteFunc(slices.Clone(services), func(s string) bool { return s == "" })...))
		y.Follow(table, func(e Element, needed bool) {
			if told[e] = true; !needed {
				delete(told, e)
			}
		})
		var needs []need
		for s := range table.Services() {
			needs = append(needs, needOf(table, s.Key))
		}
		slices.SortStableFunc(needs, func(a, b need) int { return a.size - b.size })
		all, want := map[Element]bool{}, map[Element]bool{}
		var out []ipvs.ServiceKey
		for _, n := range needs {
			if n.each(func(e Element) { all[e] = true }); len(all) <= y.Limit {
				want = maps.Clone(all)
			} else {
				out = append(out, n.key)
			}
		}
		if !maps.Equal(told, want) || !slices.Equal(y.LeftOut(), out) {
			t.Fatalf("step %d: %d elements without %v, want %d without %v", step, len(told), y.LeftOut(), len(want), out)
		}
		overflows += min(len(out), 1)
	}
	if overflows < 50 || overflows > 350 {
		t.Errorf("%d tables were too large", overflows)
	}
}

func mediaLists(n, weight int) (services []string) {
	for i := range n {
		services = append(services, fmt.Sprintf(`{service: "udp://10.9.%d.%d:10000-20000", snat: auto, destinations: [{address: 10.8.0.1, weight: %d}]}`, i/200, 1+i%200, weight))
	}
	return services
}

// The manual has these numbers. Higher ones would take services from tables that fit in release 0.4.0.
func TestElementsOfServices(t *testing.T) {
	for service, want := range map[string]int{
		`{service: "udp://10.9.0.1:10000-20000"}`:                                                              311,
		`{service: "udp://10.9.0.1:10240-20479"}`:                                                              40,
		`{service: "tcp://10.9.0.1:80", snat: auto, destinations: [{address: 10.8.0.1}, {address: 10.8.0.2}]}`: 8,
		mediaLists(1, 1)[0]: 5*311 + 2,
	} {
		var y Tally
		if y.Follow(tableOf(t, service), nil); len(y.uses) != want || y.Demand() != int64(want) {
			t.Errorf("%s: %d elements, a demand of %d, want %d", service, len(y.uses), y.Demand(), want)
		}
	}
}

func BenchmarkFollow(b *testing.B) {
	full := tableOf(b, mediaLists(256, 1)...)
	b.Run("first", func(b *testing.B) {
		for b.Loop() {
			new(Tally).Follow(full, nil)
		}
	})
	for name, services := range map[string][]string{"weight": append(mediaLists(1, 2), mediaLists(256, 1)[1:]...), "overflow": mediaLists(257, 1)} {
		b.Run(name, func(b *testing.B) {
			var y Tally
			y.Follow(full, nil)
			next, other := full.Replace(tableOf(b, services...)), full
			for b.Loop() {
				y.Follow(next, nil)
				next, other = other, next
			}
		})
	}
}
