package cluster

import (
	"net"
	"os"
	"testing"
	"time"
)

func TestBlockWatch(t *testing.T) {
	const address = "10.9.0.12:7400"
	// One letter for each second: a round that is answered (a) or not (s), or not although it connects (m), or a request of the node (c).
	for story, want := range map[string]bool{
		"ascs":      true,
		"scscscs":   true,
		"mcmcmcm":   false,
		"mcmcs":     true,
		"acss":      false, // it has stopped
		"assc":      false, // it has just started
		"scsa":      false,
		"scsssssss": false, // blocked, and then dead
	} {
		var w blockWatch
		now := time.Now()
		for _, step := range story {
			switch now = now.Add(time.Second); step {
			case 'a':
				w.begin(now)(nil)
			case 's':
				w.begin(now)(map[string]error{address: &net.OpError{Op: "dial", Err: os.ErrDeadlineExceeded}})
			case 'm':
				w.begin(now)(map[string]error{address: &net.OpError{Op: "read", Err: os.ErrDeadlineExceeded}})
			case 'c':
				w.called(address, now)
			}
		}
		if _, blocked := w.list(); len(blocked) == 1 != want {
			t.Errorf("%s: blocked: %v, want %t", story, blocked, want)
		}
	}
}
