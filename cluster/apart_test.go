package cluster

import (
	"fmt"
	"testing"
	"time"
)

func TestApartWatch(t *testing.T) {
	// One letter for each second: d1 and d2 answer each other (a), neither does (b), only one does (o), or d2 is down (d).
	for _, tt := range []struct {
		story   string
		drained bool
		want    string
	}{
		{story: "abbbbb", want: "[[d1 d2]]"},
		{story: "aoobboo", want: "[[d1 d2]]"},
		{story: "abbbbbb", drained: true, want: "[]"},
		{story: "bbbbbbba", want: "[]"},
		{story: "ddddddd", want: "[]"},
		{story: "dddddddoooo", want: "[]"}, // d1 has not yet noticed that d2 is back
		{story: "bbbbdbbbb", want: "[]"},
	} {
		var w apartWatch
		now := time.Now()
		for _, step := range tt.story {
			d1, d2 := hello{entry: entry{ID: "9", Address: "10.9.0.11:7400"}}, hello{entry: entry{ID: "3", Address: "10.9.0.12:7400"}}
			if step != 'a' {
				d1.Silent = []string{d2.Address}
			}
			if step == 'b' {
				d2.Silent = []string{d1.Address}
			}

			answers := map[string]hello{d1.ID: d1, d2.ID: d2}
			if step == 'd' {
				delete(answers, d2.ID)
			}
			now = now.Add(time.Second)
			w.note(now, 2*time.Second, answers)
		}

		members := []Member{{ID: "9", Name: "d1"}, {ID: "3", Name: "d2", Drained: tt.drained}, {ID: "5", Name: "d3", Local: true}}
		if got := fmt.Sprint(w.among(members)); got != tt.want {
			t.Errorf("%+v: %s", tt, got)
		}
	}
}
