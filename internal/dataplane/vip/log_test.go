package vip

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// TestLogOfFaults checks that a fault that ends within a moment, such as that of each new VIP, is
// not logged.
func TestLogOfFaults(t *testing.T) {
	bubble(t, nil, func(h *fakeHost, k *Keeper) {
		var log bytes.Buffer
		logged := func(what string, d time.Duration, want ...string) {
			t.Helper()
			time.Sleep(d)
			synctest.Wait()
			lines := strings.Split(strings.TrimSuffix(log.String(), "\n"), "\n")
			for i, w := range want {
				if i >= len(lines) || !strings.Contains(lines[i], w) {
					t.Errorf("%s: log\n%s\nwant %q", what, log.String(), want)
				}
			}
			if len(want) == 0 && log.Len() > 0 {
				t.Errorf("%s: log\n%s", what, log.String())
			}
			log.Reset()
		}
		k.log = slog.New(slog.NewTextHandler(&log, nil))
		k.Set(addresses(vip4), 0)
		logged("a new VIP", 3*time.Second)
		h.byHand(vip4)
		h.changed()
		logged("a VIP that the host has already", 3*time.Second, "level=WARN")
		logged("and later", 3*time.Second)
		k.Set(addresses(vip6), 0)
		logged("another VIP instead", 3*time.Second, "level=INFO")
	})
}
