package carrier

import (
	"reflect"
	"testing"
	"time"
)

func TestLast(t *testing.T) {
	const s = time.Second
	for name, tt := range map[string]struct {
		changes []time.Duration // the first is a loss
		now     time.Duration
		want    *Loss
	}{
		"no loss":                  {nil, 3 * s, nil},
		"still lost":               {[]time.Duration{10 * s}, 11 * s, nil},
		"just back":                {[]time.Duration{10 * s, 17 * s}, 18 * s, &Loss{8 * s, s}},
		"long ago":                 {[]time.Duration{10 * s, 17 * s}, 23 * s, nil},
		"lost again":               {[]time.Duration{10 * s, 11 * s, 12 * s}, 13 * s, nil},
		"the second loss":          {[]time.Duration{10 * s, 11 * s, 20 * s, 22 * s}, 22 * s, &Loss{2 * s, 0}},
		"the third in a minute":    {[]time.Duration{10 * s, 11 * s, 20 * s, 22 * s, 69 * s, 75 * s}, 75 * s, nil},
		"the third after a minute": {[]time.Duration{10 * s, 11 * s, 20 * s, 22 * s, 70 * s, 75 * s}, 75 * s, &Loss{5 * s, 0}},
	} {
		var l Log
		for now, next := s, 0; now <= tt.now; now += s / 2 {
			if next < len(tt.changes) && tt.changes[next] == now {
				next++
			}
			l.Set(now, next%2 == 0)
		}
		if got := l.Last(tt.now); !reflect.DeepEqual(got, tt.want) {
			t.Errorf("%s: got %+v, want %+v", name, got, tt.want)
		}
	}
}

func TestAStallIsNoPulledCable(t *testing.T) {
	const s = time.Second
	for name, scans := range map[string][]time.Duration{
		"without a carrier": {11 * s, 14 * s}, "after the loss": {11 * s, 12 * s, 14 * s}, "until now": {11 * s, 12 * s},
	} {
		var l Log
		l.Set(10*s, false)
		for i, at := range scans {
			l.Set(at, i > 0)
		}
		if got := l.Last(14 * s); got != nil {
			t.Errorf("a stall %s: %+v", name, got)
		}
	}
}
