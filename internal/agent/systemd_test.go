package agent

import (
	"context"
	"log/slog"
	"net"
	"path/filepath"
	"testing"
)

func TestNotifySystemd(t *testing.T) {
	path := filepath.Join(t.TempDir(), "notify")
	manager, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: path, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	defer manager.Close()
	t.Setenv("NOTIFY_SOCKET", path)
	t.Setenv("WATCHDOG_USEC", "3000")
	receive := func(want string) {
		t.Helper()
		message := make([]byte, 100)
		if n, err := manager.Read(message); err != nil || string(message[:n]) != want {
			t.Errorf("systemd gets %q, %v, want %q", message[:n], err, want)
		}
	}

	ctx, cancel := context.WithCancel(t.Context())
	listening, probed, done := make(chan struct{}), make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		notifySystemd(ctx, listening, func() {
			select {
			case probed <- struct{}{}:
			case <-ctx.Done():
			}
		}, slog.New(slog.DiscardHandler))
	}()
	close(listening)
	receive("READY=1")
	for range 2 {
		<-probed
		receive("WATCHDOG=1")
	}
	cancel()
	<-done
}
