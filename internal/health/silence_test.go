package health

import (
	"context"
	"errors"
	"fmt"
	"os"
	"syscall"
	"testing"
	"time"
)

func TestSilentSince(t *testing.T) {
	type probe struct {
		err       error
		connected bool
		took      time.Duration
	}
	timeout := probe{err: context.DeadlineExceeded, took: time.Second}
	rejected := probe{err: syscall.EHOSTUNREACH, took: time.Millisecond}

	// first is the index of the probe with which the silence has begun, or -1.
	for name, tc := range map[string]struct {
		probes []probe
		first  int
	}{
		"timeouts":                {[]probe{{}, timeout, timeout}, 1},
		"a datagram's timeout":    {[]probe{{err: fmt.Errorf("read: %w", os.ErrDeadlineExceeded)}}, 0},
		"no neighbour":            {[]probe{{err: syscall.EHOSTUNREACH, took: 3 * time.Second}, rejected}, 0},
		"no pings either":         {[]probe{{err: errHostLost}}, 0},
		"a refusal":               {[]probe{timeout, {err: syscall.ECONNREFUSED}}, -1},
		"an error status":         {[]probe{timeout, {err: errors.New("status 503"), connected: true}}, -1},
		"a program that hangs":    {[]probe{{err: context.DeadlineExceeded, connected: true}}, -1},
		"a firewall that rejects": {[]probe{{}, rejected, rejected}, -1},
		"silence after an answer": {[]probe{timeout, {err: syscall.ECONNREFUSED}, timeout}, 2},
	} {
		var e Evidence
		var want time.Time
		for i, p := range tc.probes {
			began := time.Unix(1e9+10*int64(i), 0)
			e = e.after(Outcome{Passed: p.err == nil, Ended: began.Add(p.took), Took: p.took, heard: hearingOf(p.err, p.connected, p.took)}, false)
			if i == tc.first {
				want = began
			}
		}
		if !e.SilentSince.Equal(want) {
			t.Errorf("%s: silent since %v, want %v", name, e.SilentSince, want)
		}
	}
}
