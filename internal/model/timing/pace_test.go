package timing

import (
	"strings"
	"testing"
)

func TestFits(t *testing.T) {
	good := Pace{Tick: 4 * ms, Timers: ms, Grants: ms, Write: ms}
	for _, tt := range []struct {
		profile string
		change  func(p *Pace)
		want    string // expected error text; "" = it fits
	}{
		{"rack", func(*Pace) {}, ""},
		{"rack", func(p *Pace) { *p = Pace{} }, ""},
		{"rack", func(p *Pace) { p.Tick = 10 * ms }, "a lease of 30ms is too short for the kernel: must be at least 60ms, which is 6 ticks"},
		{"rack", func(p *Pace) { p.Timers = 23*ms + 1 }, "timers were up to 23ms late; the limit is 23ms"},
		{"fast", func(p *Pace) { p.Timers = 24 * ms }, ""},
		{"rack", func(p *Pace) { p.Grants = 25 * ms }, "the nodes took up to 25ms to renew it; the limit is 23ms"},
		{"rack", func(p *Pace) { p.Write = 11 * ms }, "a write to the disk of the data directory takes 11ms; the limit is 10ms"},
		{"lan", func(p *Pace) { p.Timers, p.Grants, p.Write = 198*ms, 198*ms, 90*ms }, ""},
		{"lan", func(p *Pace) { p.Timers = 199 * ms }, "timers were up to 199ms late; the limit is 198ms"},
	} {
		pace := good
		tt.change(&pace)
		p, _ := ByName(tt.profile)
		if err := p.Fits(pace); (err == nil) != (tt.want == "") || err != nil && !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s with %+v: %v, want %q", tt.profile, pace, err, tt.want)
		}
	}
}
