package history

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/spans"
)

func TestASilenceOutlastsRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 0, time.Hour, -time.Hour, 0, 0)
		judge, absent := w.hosts[1], w.hosts[2]
		expect := func(when string, want time.Duration) {
			t.Helper()
			if got := judge.keeper.Silence(absent.name); got > want+tick || got < want-spans.CopyInterval-tick {
				t.Errorf("%s: %v, want %v", when, got, want)
			}
		}

		absent.shutDown()
		for i, stop := range []func(){judge.shutDown, judge.kill, judge.powerOff} {
			w.run(50 * time.Second)
			stop()
			w.run(10 * time.Second)
			judge.start()
			expect("after a restart", time.Duration(i+1)*time.Minute)
		}

		w.run(20 * time.Second)
		judge.shutDown()
		absent.start()
		w.run(30 * time.Second)
		absent.shutDown()
		judge.start()
		w.run(30 * time.Second)
		expect("after a return that only the others have seen", 30*time.Second)

		absent.start()
		w.run(10 * time.Second)
		expect("after its return", 0)
	})
}
