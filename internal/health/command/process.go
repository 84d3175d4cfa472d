package command

import (
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"slices"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// maxOutput is the number of bytes of command output that the checker keeps.
	maxOutput = 4 << 10
	// searchPath is the PATH of commands.
	searchPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
	// pipeDelay is how long a process that the command leaves behind can delay its outcome.
	pipeDelay = 100 * time.Millisecond
)

// process is a running command.
type process struct {
	cmd    *exec.Cmd
	pipe   *os.File
	output output
}

// start starts a program, whose path is the first argument, in a process group of its own. The caller
// must call wait. Like a shell, it gives an executable text without a #! line to sh.
func start(args, env []string) (*process, error) {
	p, err := execute(args, env)
	if errors.Is(err, unix.ENOEXEC) && isText(args[0]) {
		return execute(append([]string{"/bin/sh"}, args...), env)
	}
	return p, err
}

// isText tells a script from a damaged program or one for another processor.
func isText(path string) bool {
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer f.Close()
	head, err := io.ReadAll(io.LimitReader(f, 128))
	return err == nil && !slices.Contains(head, 0)
}

func execute(args, env []string) (*process, error) {
	r, w, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer w.Close()
	p := &process{cmd: exec.Command(args[0], args[1:]...), pipe: r}
	p.cmd.Dir = "/"
	p.cmd.Env = env
	p.cmd.Stdout, p.cmd.Stderr = w, w
	// A script that outlived a killed checker could finish after the one that undoes it.
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	if err = p.cmd.Start(); err != nil {
		r.Close()
	}
	return p, err
}

// wait returns when the program has exited or ctx is done. In both cases, it kills the process group.
// detach is the time that a daemon has to leave that group after the program has exited.
func (p *process) wait(ctx context.Context, detach time.Duration) outcome {
	defer p.pipe.Close()
	ctx, ended := context.WithCancel(ctx)
	var reading, killing sync.WaitGroup
	reading.Go(func() { _, _ = io.Copy(&p.output, p.pipe) })
	killing.Go(func() { <-ctx.Done(); p.kill() })
	p.awaitEnd()
	if detach > 0 {
		_ = p.cmd.Wait() // any process that is left in the group now keeps its id from being reused
		for end := time.Now().Add(detach); time.Now().Before(end) && syscall.Kill(-p.cmd.Process.Pid, 0) == nil; {
			time.Sleep(time.Millisecond)
		}
	}
	ended()
	killing.Wait()
	_ = p.pipe.SetReadDeadline(time.Now().Add(pipeDelay))
	reading.Wait()
	_ = p.cmd.Wait()
	status := p.cmd.ProcessState.Sys().(syscall.WaitStatus)
	o := outcome{Status: status.ExitStatus(), Output: string(p.output.text)}
	if status.Signaled() {
		o.Status, o.Signal = 0, int(status.Signal())
	}
	return o
}

// awaitEnd returns when the program has exited. The kernel keeps its process id, so that kill cannot
// reach another group that got the same id.
func (p *process) awaitEnd() {
	for errors.Is(unix.Waitid(unix.P_PID, p.cmd.Process.Pid, nil, unix.WEXITED|unix.WNOWAIT, nil), unix.EINTR) {
	}
}

func (p *process) kill() { _ = syscall.Kill(-p.cmd.Process.Pid, syscall.SIGKILL) }

// output keeps the first maxOutput bytes that a command writes. It accepts and discards the rest, because a
// command that cannot write may fail.
type output struct {
	text []byte
	// grown is called while the part of text that an error can quote grows. It may be nil. Set it before wait.
	grown func(text string)
}

// Write implements io.Writer.
func (o *output) Write(b []byte) (int, error) {
	had := len(o.text)
	o.text = append(o.text, b[:min(len(b), maxOutput-had)]...)
	if o.grown != nil && had <= maxHookQuote {
		o.grown(string(o.text))
	}
	return len(b), nil
}
