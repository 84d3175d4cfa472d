//go:build linux

package supervise

import (
	"context"
	"log/slog"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
	"testing"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"

	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

const roleVariable = "SUPERVISE_TEST_ROLE"

func fakeAgent(role string) *exec.Cmd {
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), roleVariable+"="+role)
	return cmd
}

func TestMain(m *testing.M) {
	switch os.Getenv(roleVariable) {
	case "":
		os.Exit(m.Run())
	case "fails":
		_, _ = daemon.SdNotify(false, daemon.SdNotifyReady)
		os.Exit(6)
	case "refuses while another notifies":
		_ = fakeAgent("fails").Run()
	case "hangs":
		signal.Ignore(syscall.SIGABRT)
		_, _ = daemon.SdNotify(false, daemon.SdNotifyReady)
		time.Sleep(time.Minute)
	}
	os.Exit(1)
}

func TestOutcomes(t *testing.T) {
	stopped, stop := context.WithCancel(t.Context())
	stop()
	reload := notify.NewPing()
	reload.Send()
	signal.Notify(make(chan os.Signal, 1), syscall.SIGHUP) // under nohup, children would ignore it
	for name, c := range map[string]struct {
		ctx      context.Context
		agent    *exec.Cmd
		watchdog time.Duration
		reload   notify.Ping
		want     Outcome
	}{
		"failure": {t.Context(), fakeAgent("fails"), time.Hour, nil, Outcome{6, true}},
		"refusal": {t.Context(), fakeAgent("refuses while another notifies"), time.Hour, nil, Outcome{1, false}},
		"hang":    {t.Context(), fakeAgent("hangs"), 20 * time.Millisecond, nil, Outcome{137, true}},
		"stop":    {stopped, exec.Command("sleep", "60"), time.Hour, nil, Outcome{143, true}},
		"reload":  {t.Context(), exec.Command("sleep", "60"), time.Hour, reload, Outcome{129, true}},
	} {
		if got, err := Run(c.ctx, c.agent, c.watchdog, c.reload, slog.New(slog.DiscardHandler)); err != nil || got != c.want {
			t.Errorf("%s: got %+v, %v; want %+v", name, got, err, c.want)
		}
	}
}
