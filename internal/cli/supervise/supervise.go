//go:build linux

// Package supervise does for the agent in a container what its systemd unit does on a host: it ends an agent that
// hangs, and learns how the agent has ended, so that the caller can clean up.
package supervise

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"runtime"
	"syscall"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

// Outcome is how an agent has ended.
type Outcome struct {
	Status int  // as in a shell: the exit status, or 128 plus the number of the signal
	Ran    bool // false if it refused to start, for example because another agent has the data directory
}

// Run starts the agent, and returns when it has ended. The agent gets SIGHUP for each reload, and SIGTERM when ctx ends
// or this process dies. From its first notification until ctx ends, it must send one in each watchdog interval.
// Otherwise it gets SIGABRT, which logs its stacks, and soon SIGKILL.
func Run(ctx context.Context, agent *exec.Cmd, watchdog time.Duration, reload notify.Ping, log *slog.Logger) (Outcome, error) {
	socket, err := listen()
	if err != nil {
		return Outcome{}, fmt.Errorf("open a socket for the agent's notifications: %w", err)
	}
	defer socket.Close()
	agent.Env = append(agent.Environ(), "NOTIFY_SOCKET="+socket.LocalAddr().String(), "WATCHDOG_PID=", fmt.Sprint("WATCHDOG_USEC=", watchdog.Microseconds()))
	agent.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGTERM}
	runtime.LockOSThread() // the end of the parent thread sends that signal too
	defer runtime.UnlockOSThread()
	if err := agent.Start(); err != nil {
		return Outcome{}, fmt.Errorf("start the agent: %w", err)
	}
	alive, heard, ended := notify.NewPing(), make(chan bool, 1), make(chan error, 1)
	go func(notified func()) { heard <- receive(socket, agent.Process.Pid, notified) }(alive.Send)
	go func() { ended <- agent.Wait() }()

	send := func(s os.Signal) { _ = agent.Process.Signal(s) } // fails only if the agent has ended
	stop := ctx.Done()
	var hung, stuck <-chan time.Time
	for {
		select {
		case <-alive:
			hung = time.After(watchdog)
		case <-reload:
			send(syscall.SIGHUP)
		case <-stop:
			stop, alive, hung = nil, nil, nil // the runtime limits the time for a stop
			send(syscall.SIGTERM)
		case <-hung:
			send(syscall.SIGABRT)
			stuck = time.After(watchdog / 10)
			go log.Error("the agent hangs, and is aborted", "silent_for", watchdog) // a full log must not delay SIGKILL
		case <-stuck:
			send(syscall.SIGKILL)
		case err := <-ended:
			if agent.ProcessState == nil {
				return Outcome{}, fmt.Errorf("wait for the agent: %w", err)
			}
			status := agent.ProcessState.Sys().(syscall.WaitStatus)
			if status.Signaled() {
				return Outcome{Status: 128 + int(status.Signal()), Ran: true}, nil
			}
			finish(socket)
			return Outcome{Status: status.ExitStatus(), Ran: <-heard}, nil
		}
	}
}
