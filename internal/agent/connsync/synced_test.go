package connsync

import (
	"testing"
	"time"
)

func TestConnectionSync(t *testing.T) {
	type update struct {
		at       time.Duration
		receives bool
		active   bool
		want     bool
		proven   time.Duration
	}
	const s = time.Second
	receiving := func(from, to time.Duration, syncedAt time.Duration) (updates []update) {
		for at := from; at <= to; at += PollInterval {
			updates = append(updates, update{at: at, receives: true, want: at >= syncedAt})
		}
		return updates
	}
	for name, updates := range map[string][]update{
		"reception starts later":   append([]update{{at: 10 * s}}, receiving(11*s, 30*s, 11*s+warmUp)...),
		"reception from the start": receiving(10*s, 30*s, 10*s+warmUp),
		"a short gap": append(append(receiving(10*s, 30*s, 10*s+warmUp),
			update{at: 31 * s, want: true}, update{at: 33 * s, want: true}), receiving(33*s, 40*s, 0)...),
		"a short gap before it is synced": append(append(receiving(10*s, 12*s, 10*s+warmUp),
			update{at: 14 * s}), receiving(15*s, 30*s, 10*s+warmUp)...),
		"a long gap": append(append(receiving(10*s, 30*s, 10*s+warmUp),
			update{at: 33 * s, want: true}, update{at: 33*s + 1}, update{at: 60 * s}), receiving(70*s, 90*s, 70*s+warmUp)...),
		"the process was suspended":        append(receiving(10*s, 30*s, 10*s+warmUp), receiving(40*s, 60*s, 40*s+warmUp)...),
		"proven":                           {{at: 10 * s, receives: true}, {at: 11 * s, receives: true, proven: 10*s + 1, want: true}, {at: 12 * s, receives: true, want: true}},
		"proven before a long gap":         {{at: 10 * s, receives: true, proven: 7 * s}},
		"active director":                  {{at: 10 * s, active: true, want: true}, {at: 10*s + 1, want: true}, {at: 12 * s, receives: true, want: true}},
		"active director, then a long gap": {{at: 10 * s, active: true, want: true}, {at: 14 * s}, {at: 15 * s, receives: true}},
	} {
		t.Run(name, func(t *testing.T) {
			s := progress{record: record{failing: true}}
			for _, u := range updates {
				if got := s.update(u.at, u.receives, u.active, u.proven, false); got != u.want {
					t.Errorf("at %v, receives %t, active %t: synced %t, want %t", u.at, u.receives, u.active, got, u.want)
				}
			}
		})
	}
}
