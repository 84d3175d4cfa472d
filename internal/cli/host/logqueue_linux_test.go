package host

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
)

// TestLogWaitsForNoReader would end in a deadlock if a line waited.
func TestLogWaitsForNoReader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		journal, w := io.Pipe()
		q := newLogQueue()
		stop := q.start(w, func(dropped int64) { fmt.Fprintf(q, "dropped %d\n", dropped) })
		fmt.Fprintln(q, "first")
		synctest.Wait()
		for range maxQueuedLines + 7 {
			fmt.Fprintln(q, "more")
		}
		go func() { stop(); w.Close() }()
		got, _ := io.ReadAll(journal)
		if want := "first\n" + strings.Repeat("more\n", maxQueuedLines) + "dropped 7\n"; string(got) != want {
			t.Errorf("the log has %d bytes and ends with %q, want %d", len(got), got[max(len(got)-20, 0):], len(want))
		}
	})
}

func TestAgentStopsWithoutItsLog(t *testing.T) {
	synctest.Test(t, func(*testing.T) {
		journal, w := io.Pipe()
		defer journal.Close()
		q := newLogQueue()
		stop := q.start(w, nil)
		fmt.Fprintln(q, "stopped")
		stop()
	})
}
