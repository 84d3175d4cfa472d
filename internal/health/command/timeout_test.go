package command

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

func TestTimeoutEndsLikeThatOfAContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		ctx, cancel := WithTimeout(t.Context(), 30*time.Second)
		<-ctx.Done()
		cancel()
		if took := time.Since(began); took != 30*time.Second || !errors.Is(ctx.Err(), context.DeadlineExceeded) {
			t.Errorf("after %s: %v", took, ctx.Err())
		}

		parent, fail := context.WithCancelCause(t.Context())
		ctx, cancel = WithTimeout(parent, time.Second)
		defer cancel()
		fail(errors.New("another part has failed"))
		if !errors.Is(ctx.Err(), context.Canceled) {
			t.Errorf("after the parent's end: %v", ctx.Err())
		}
	})
}

func TestTimeoutLeavesOutAPause(t *testing.T) {
	const timeout = time.Second
	if os.Getenv("IPVS_HA_PAUSES") != "" {
		began := time.Now()
		ctx, cancel := WithTimeout(t.Context(), timeout)
		defer cancel()
		time.Sleep(timeout / 20)
		_ = unix.Kill(os.Getpid(), unix.SIGSTOP)
		<-ctx.Done()
		if took := time.Since(began); took < timeout*3/2 {
			t.Errorf("with a pause of %s, the time was up after %s", timeout, took)
		}
		return
	}
	testenv.Need(t, testenv.Slow)

	var output strings.Builder
	child := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
	child.Env = append(os.Environ(), "IPVS_HA_PAUSES=yes")
	child.Stdout = &output
	if err := child.Start(); err != nil {
		t.Fatal(err)
	}
	for errors.Is(unix.Waitid(unix.P_PID, child.Process.Pid, nil, unix.WSTOPPED|unix.WEXITED|unix.WNOWAIT, nil), unix.EINTR) {
	}

	time.Sleep(timeout)
	if err := errors.Join(child.Process.Signal(unix.SIGCONT), child.Wait()); err != nil {
		t.Errorf("%v: %s", err, &output)
	}
}
