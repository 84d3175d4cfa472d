package track

import (
	"context"
	"fmt"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestTryAndSet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		old, slow := Object{Process: "old"}, Object{Process: "slow", Primary: true, Check: ipvs.Check{Timeout: ipvs.Duration(time.Minute)}}
		hosts := map[string]*fakeHost{"old": {problem: "old fails"}, "bad": {problem: "bad fails"}}
		tracker := New(Config{Objects: []Object{old}})
		tracker.look = func(o Object, _ notify.Ping) looker {
			if o.Process == "slow" {
				return polled(func() (string, error) { time.Sleep(5 * time.Second); return "", nil })
			}
			return hosts[o.Process]
		}
		expect := run(t, tracker)
		expect("at first", "old fails")
		since := tracker.Faults()[0].Since

		brief, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if got := tracker.Try(brief, []Object{old, slow, {Process: "bad"}}); len(got) != 2 || got[0].Message != "bad fails" || got[1].Code != fault.PrimaryUnknown {
			t.Errorf("before all results: %+v", got)
		}
		expect("a trial has no effect", "old fails")
		if got := tracker.Try(t.Context(), []Object{old, slow}); len(got) != 0 {
			t.Errorf("with all results: %+v", got)
		}
		tracker.Set([]Object{slow, old})
		if got := tracker.Faults(); len(got) != 1 || got[0].Since != since {
			t.Errorf("at once after Set: %+v", got)
		}

		tracker.Set(nil)
		expect("removed", "")
		looks := hosts["old"].looks + hosts["bad"].looks
		time.Sleep(time.Minute)
		if hosts["old"].looks+hosts["bad"].looks != looks {
			t.Error("removed objects are still watched")
		}
	})
}

// Otherwise the reload would end an outage whose clients are still refused.
func TestChangedObjectKeepsItsClosedPort(t *testing.T) {
	address, input := serve(t)
	o := Object{Process: serverName, Check: ipvs.Check{Interval: ipvs.Duration(minPause)}}
	tracker := New(Config{Objects: []Object{o}})
	run(t, tracker)
	proof := func() Proof { return tracker.Proofs(clientsOf(address))[0] }
	eventually(t, "it listens", func() bool { return proof().Listens })
	fmt.Fprintln(input)
	eventually(t, "it closes its port", func() bool { return proof().PortClosed })
	before := proof()

	o.Check.Interval *= 2
	tracker.Try(t.Context(), []Object{o})
	tracker.Set([]Object{o})
	if after := proof(); after.Failure != before.Failure || !after.Until.Equal(before.Until) {
		t.Errorf("the reload has changed the proof from %+v to %+v", before, after)
	}
}

func TestChangedObjectRemembersThatItHasPassed(t *testing.T) {
	o := Object{Process: "haproxy"}
	tracker := New(Config{Objects: []Object{o}})
	tracker.set(tracker.entries[0], "")
	o.AtOnce = true
	tracker.entries[0] = successorOf(o, tracker.entries)
	tracker.set(tracker.entries[0], "gone")
	if s := tracker.States(netip.Addr{})[0]; s.Failing == "" || s.NeverPassed {
		t.Errorf("after the reload: %+v", s)
	}
}

// Otherwise the port of a program that has been retired would stay an outage.
func TestObjectThatNeedNotRunForgetsItsPorts(t *testing.T) {
	at := netip.MustParseAddrPort("192.0.2.100:80")
	tracker := New(Config{Objects: []Object{{Process: "retired"}}})
	tracker.entries[0].ports = []port{{address: at.Addr(), all: []host.Socket{{Protocol: unix.IPPROTO_TCP, Local: at}}, until: time.Now()}}
	tracker.Set([]Object{{Process: "retired", Counted: true}})
	if p := tracker.Proofs(clientsOf(at))[0]; p.Failure != "" {
		t.Errorf("%+v", p)
	}
}
