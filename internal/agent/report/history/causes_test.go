package history

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/events"
	"github.com/ipvs-ha/ipvs-ha/internal/model/spans"
)

// TestOneLineForEachHost lets d1 serve until the first step of each script. A step is the node that looks, and what it
// finds or does, and takes 0.5 s.
func TestOneLineForEachHost(t *testing.T) {
	topics := map[string]spans.Topic{
		"killed": {Subject: "unit"}, "killed and restarted": {Subject: "unit"}, "stopped": {Subject: "unit"}, "no start": {Subject: "unit"},
		"starting": {Subject: "unit", Step: true}, "hook waits": {Step: true}, "port closed": {Step: true},
	}
	long := func(step string) string { return strings.Repeat(step+", ", 6) }
	for _, c := range []struct{ script, want string }{
		{"d1 killed, d1 killed and restarted, d1 port closed, d1 well", "on d1, killed and restarted"},
		{"d1 killed, d1 moves, d1 killed and restarted, d1 well, d1 stopped", "on d1, killed and restarted"},
		{"d1 port closed, d1 stopped, d1 starting, d1 well", "on d1, stopped"},
		{"d1 port closed, d1 well", "on d1, port closed"},
		{"d1 killed, d1 no disk, " + long("d1 starting") + "d1 well", "on d1, killed; no disk"},
		{"d1 killed, d1 moves, d2 hook waits, d2 starting, d2 well", "on d1, killed"},
		{"d1 moves, d2 hook waits, d2 starting, d2 well", "d1: moved | d2 took over, but starting"},
		{"d1 killed, d1 moves, " + long("d2 hook waits") + "d2 starting, d2 well", "on d1, killed | d2 took over, but hook waits"},
		{
			"d1 killed, d1 moves, " + long("d2 starting") + "d2 no start, d2 moves, d1 starting, d1 no start, d1 well",
			"on d1, no start | d2 took over, but no start",
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			began, other := time.Now(), map[string]string{"d1": "d2", "d2": "d1"}
			stores, writers, looks := map[string]*store{}, map[string]*writer{}, map[string]Look{}
			write := func(node string, list ...spans.Event) {
				for i := range list {
					list[i].Time, list[i].Node = time.Now(), node
				}
				stores[node].edit(func(b *book) { writers[node].write(b, observation{Look: looks[node], events: list}) })
			}
			find := func(node, cause string) {
				lack := spans.On(node, cause)
				looks[node] = Look{
					Proofs:    map[string]Proof{"default": {Lacks: []string{lack}, Until: time.Now().Add(-tick), Topics: map[string]spans.Topic{lack: topics[cause]}}},
					Obstacles: map[string][]string{"": {cause}}, Topics: topics,
				}
			}
			for node := range other {
				stores[node], writers[node] = newStore(node, Clock{Wall: time.Now, Uptime: func() time.Duration { return time.Since(began) }}), newWriter()
				write(node, spans.Event{Kind: events.Started})
			}
			write("d1", spans.Event{Kind: events.Active})
			steps := strings.Split(c.script+strings.Repeat(", d1 looks, d2 looks", 3), ", ")
			for i, step := range steps {
				time.Sleep(2 * tick)
				switch node, what, _ := strings.Cut(step, " "); what {
				case "moves":
					write(node, spans.Event{Kind: events.Standby, To: other[node], Cause: "moved"})
					if next, cause, _ := strings.Cut(steps[i+1], " "); next != node {
						find(next, cause)
					}
					write(other[node], spans.Event{Kind: events.Active, Former: node})
				case "well":
					looks[node] = Look{}
					write(node)
				case "looks":
					write(node)
				default:
					find(node, what)
					write(node)
				}
			}
			first, _ := stores["d1"].all()
			second, _ := stores["d2"].all()
			all := slices.Concat(first, second)
			list := spans.Outages(spans.Periods(spans.Record{Now: time.Now(), Spans: all, Members: []spans.Member{{Name: "d1"}, {Name: "d2"}}}))
			if len(list) != 1 || strings.Join(list[0].Causes, " | ") != c.want {
				t.Errorf("%s:\ngot  %+v\nwant %s", c.script, list, c.want)
			}
		})
	}
}
