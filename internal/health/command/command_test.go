package command

import (
	"bufio"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

var (
	errNoResult = errors.New("no result")
	server      = netip.MustParseAddrPort("10.9.0.21:80")
)

// newClient starts a checker with a command "sh", which runs a shell script, and returns its client.
// stop stops the checker and waits for it to exit.
func newClient(t *testing.T, options ...func(*Checker)) (c *Client, stop func()) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "dir", "checker.sock")
	ctx, cancel := context.WithCancel(t.Context())
	checker := NewChecker(map[string][]string{"sh": {"/bin/sh", "-c"}, "gone": {"/nowhere"}}, slog.New(slog.DiscardHandler))
	for _, option := range options {
		option(checker)
	}
	done := make(chan error, 1)
	go func() { done <- checker.Run(ctx, path) }()
	stop = sync.OnceFunc(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(stop)
	for deadline := time.Now().Add(10 * time.Second); ; time.Sleep(time.Millisecond) {
		if conn, err := net.Dial("unix", path); err == nil {
			conn.Close()
			return NewClient(path, errNoResult), stop
		} else if time.Now().After(deadline) {
			t.Fatal(err)
		}
	}
}

func TestOutcomes(t *testing.T) {
	c, _ := newClient(t)
	long := strings.Repeat("ä", 100)
	tests := []struct {
		name, script string
		share        uint8
		says         string
		noResult     bool
	}{
		{name: "success", script: "exit 0", share: 100},
		{name: "output", script: "echo all is well", share: 100},
		{name: "weight", script: "echo weight=30%; echo more", share: 30},
		{name: "weight on another line", script: "echo; echo weight=30%", share: 100},
		{name: "no weight", script: "echo weight=0%", says: "the command set weight=0%"},
		{name: "too much weight", script: "echo weight=101%", says: `the command wrote "weight=101%", want weight=0% to weight=100%`, noResult: true},
		{name: "weight without unit", script: "echo weight=10", says: `wrote "weight=10"`, noResult: true},
		{name: "weight of a failure", script: "echo weight=30%; exit 1", says: `exit status 1: "weight=30%"`},
		{name: "failure", script: "exit 2", says: "exit status 2"},
		{name: "reason", script: `printf 'disk\033[2J "full"\n'; exit 2`, says: `exit status 2: "disk\x1b[2J \"full\""`},
		{name: "reason on standard error", script: "echo full >&2; exit 255", says: `exit status 255: "full"`},
		{name: "long reason", script: "echo " + long + "; exit 1", says: `exit status 1: "` + long[:maxQuote] + `..."`},
		{name: "signal", script: "kill -SEGV $$", says: "the command was terminated by a signal: segmentation fault"},
		{name: "killed", script: "kill -KILL $$", says: "something on this host killed the command", noResult: true},
		{name: "flood", script: "yes | head -c 50000000; exit 3", says: `exit status 3: "y"`},
		{name: "closed output", script: "exec >&- 2>&-; exit 4", says: "exit status 4"},
		{name: "no input", script: "cat", share: 100},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			share, err := c.Run(t.Context(), "sh", []string{tt.script}, server)
			if share != tt.share || (err == nil) != (tt.says == "") || err != nil && !strings.Contains(err.Error(), tt.says) {
				t.Errorf("share %d, error %v; want %d, %q", share, err, tt.share, tt.says)
			}
			if errors.Is(err, errNoResult) != tt.noResult {
				t.Errorf("%v: matches the error for no result: %t", err, !tt.noResult)
			}
		})
	}
}

func TestCommandsThatCannotRun(t *testing.T) {
	c, _ := newClient(t)
	nobody := NewClient(filepath.Join(t.TempDir(), "none"), errNoResult)
	for _, tt := range []struct {
		client     *Client
		name, says string
	}{
		{c, "rm", `no command "rm": define it in the configuration, then run: ipvs-ha reload`},
		{c, "gone", "/nowhere: no such file or directory"},
		{nobody, "sh", "start it here: systemctl enable --now ipvs-ha-checker"},
	} {
		_, err := tt.client.Run(t.Context(), tt.name, nil, server)
		if !errors.Is(err, errNoResult) || !strings.Contains(err.Error(), tt.says) {
			t.Errorf("%s: %v, want no result and %q", tt.name, err, tt.says)
		}
	}
}

// fifo creates a named pipe. Reading it until EOF waits for the last process that has it open.
func fifo(t *testing.T) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "fifo")
	if err := syscall.Mkfifo(path, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// expiring is a context that times out when its parent is canceled.
type expiring struct{ context.Context }

func (c expiring) Err() error {
	if c.Context.Err() != nil {
		return context.DeadlineExceeded
	}
	return nil
}

// answered is a transport for one request. It closes done when the client knows that the command has started.
type answered struct {
	http.RoundTripper
	done chan struct{}
}

func (a answered) RoundTrip(r *http.Request) (*http.Response, error) {
	defer close(a.done)
	return a.RoundTripper.RoundTrip(r)
}

// TestWholeGroupIsKilled ends a command in each way while a child and a grandchild are running.
func TestWholeGroupIsKilled(t *testing.T) {
	const family = "(sleep 1000 & exec sleep 1000) & echo ready; "
	for _, tt := range []struct {
		name, script string
		end          func(cancel, stop func())
		check        func(error) bool
	}{
		{"timeout", family + "sleep 1000", func(cancel, _ func()) { cancel() }, func(err error) bool { return errors.Is(err, context.DeadlineExceeded) && !errors.Is(err, errNoResult) }},
		{"canceled", family + "sleep 1000", func(cancel, _ func()) { cancel() }, func(err error) bool { return errors.Is(err, context.Canceled) }},
		{"checker stopped", family + "sleep 1000", func(_, stop func()) { stop() }, func(err error) bool { return errors.Is(err, errNoResult) }},
		{"left behind", family, func(_, _ func()) {}, func(err error) bool { return err == nil }},
	} {
		t.Run(tt.name, func(t *testing.T) {
			c, stop := newClient(t)
			path := fifo(t)
			started := make(chan struct{})
			c.http.Transport = answered{c.http.Transport, started}
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			if tt.name == "timeout" {
				ctx = expiring{ctx}
			}
			done := make(chan error, 1)
			go func() {
				_, err := c.Run(ctx, "sh", []string{"exec 3>" + path + " >&3; " + tt.script}, server)
				done <- err
			}()
			f, err := os.Open(path)
			if err != nil {
				t.Fatal(err)
			}
			defer f.Close()
			family := bufio.NewReader(f)
			if line, err := family.ReadString('\n'); err != nil {
				t.Fatal(line, err)
			}
			<-started
			tt.end(cancel, stop)
			if err := <-done; !tt.check(err) {
				t.Errorf("Run returned %v", err)
			}
			if _, err := io.ReadAll(family); err != nil { // returns when no process is left
				t.Error(err)
			}
		})
	}
}

// TestRunningLimit starts one more command than a checker runs at once.
func TestRunningLimit(t *testing.T) {
	c, _ := newClient(t)
	started, gate := fifo(t), fifo(t)
	done := make(chan error)
	script := []string{"echo x >" + started + "; read line <" + gate}
	for range MaxRunning {
		go func() {
			_, err := c.Run(t.Context(), "sh", script, server)
			done <- err
		}()
	}
	f, err := os.OpenFile(started, os.O_RDWR, 0) // stays open between two writers
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := io.ReadFull(f, make([]byte, 2*MaxRunning)); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if _, err := c.Run(ctx, "sh", []string{"exit 0"}, server); !errors.Is(err, errNoResult) || !strings.Contains(err.Error(), "at most 64 at once") {
		t.Errorf("the 65th command: %v", err)
	}
	waiting := make(chan error)
	go func() {
		_, err := c.Run(t.Context(), "sh", []string{"exit 0"}, server)
		waiting <- err
	}()
	open, err := os.OpenFile(gate, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer open.Close()
	if _, err := open.WriteString(strings.Repeat("\n", MaxRunning)); err != nil {
		t.Fatal(err)
	}
	for range MaxRunning {
		if err := <-done; err != nil {
			t.Error(err)
		}
	}
	if err := <-waiting; err != nil {
		t.Errorf("the command that waited: %v", err)
	}
}

func TestEnvironment(t *testing.T) {
	t.Setenv("SECRET", "x")
	p, err := start([]string{"/usr/bin/env"}, request{Server: server, Env: []string{"IPVS_HA_STATE=active", "LD_PRELOAD=x"}}.environment())
	if err != nil {
		t.Fatal(err)
	}
	got := p.wait(t.Context(), 0)
	if want := "PATH=" + searchPath + "\nIPVS_HA_ADDRESS=10.9.0.21\nIPVS_HA_PORT=80\nIPVS_HA_STATE=active\n"; got != (outcome{Output: want}) {
		t.Errorf("got %+v, want %q", got, want)
	}
}

func TestTell(t *testing.T) {
	c, _ := newClient(t)
	env := []string{"IPVS_HA_STATE=active"}
	if err := c.Tell(t.Context(), "sh", []string{`[ "$IPVS_HA_STATE $IPVS_HA_PORT" = "active " ] && echo weight=x`}, env); err != nil {
		t.Error(err)
	}
	if err := c.Tell(t.Context(), "sh", []string{"echo no; exit 3"}, env); err == nil || errors.Is(err, errNoResult) || err.Error() != `exit status 3: "no"` {
		t.Errorf("a failure: %v", err)
	}
	const denied = "/etc/keepalived/notify.sh: 3: cannot create /var/run/keepalived.INSTANCE.VI_1.state: Permission denied"
	if err := c.Tell(t.Context(), "sh", []string{"echo " + denied + "; exit 2"}, env); err == nil || !strings.Contains(err.Error(), denied) {
		t.Errorf("the cause is cut off: %v", err)
	}
	if err := c.Tell(t.Context(), "gone", nil, env); !errors.Is(err, errNoResult) {
		t.Errorf("a missing program: %v", err)
	}
}

func TestOutputHasALimit(t *testing.T) {
	p, err := start([]string{"/bin/sh", "-c", "yes | head -c 10000000"}, nil)
	if err != nil {
		t.Fatal(err)
	}
	if got := p.wait(t.Context(), 0); got.Status != 0 || len(got.Output) != maxOutput {
		t.Errorf("status %d, %d bytes; want 0 and %d", got.Status, len(got.Output), maxOutput)
	}
}

func TestOnlyRootAndTheSameUserAreAllowed(t *testing.T) {
	for _, tt := range []struct {
		user, self uint32
		want       bool
	}{{0, 999, true}, {999, 999, true}, {1000, 999, false}, {1000, 0, false}} {
		if got := allowed(tt.user, tt.self); got != tt.want {
			t.Errorf("user %d at a checker of user %d: %t", tt.user, tt.self, got)
		}
	}
}

// TestOtherUserIsRefused connects from a thread that belongs to a different user.
func TestOtherUserIsRefused(t *testing.T) {
	testenv.Need(t, testenv.Root)
	dir, err := os.MkdirTemp("", "checker") // unlike t.TempDir, not under a directory that only root can enter
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	path := filepath.Join(dir, "s")
	if err := os.Chmod(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	l, err := listen(path, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	go func() {
		for {
			if conn, err := l.Accept(); err != nil {
				return
			} else if _, err := conn.Write([]byte("welcome")); err != nil {
				t.Error(err)
			} else {
				conn.Close()
			}
		}
	}()
	defer l.Close()
	read := func(user uintptr) string {
		answer := make(chan string)
		go func() {
			runtime.LockOSThread() // never unlocked, so that the thread ends with the goroutine
			if _, _, errno := syscall.RawSyscall(syscall.SYS_SETRESUID, user, user, user); errno != 0 {
				answer <- errno.Error()
				return
			}
			conn, err := net.Dial("unix", path)
			if err != nil {
				answer <- err.Error()
				return
			}
			defer conn.Close()
			text, _ := io.ReadAll(conn)
			answer <- string(text)
		}()
		return <-answer
	}
	for user, want := range map[uintptr]string{0: "welcome", 65534: ""} {
		if got := read(user); got != want {
			t.Errorf("user %d reads %q, want %q", user, got, want)
		}
	}
}

func TestSecondChecker(t *testing.T) {
	path := filepath.Join(t.TempDir(), "s")
	l, err := listen(path, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if err := NewChecker(nil, slog.New(slog.DiscardHandler)).Run(t.Context(), path); !errors.Is(err, syscall.EADDRINUSE) {
		t.Errorf("a second checker on the same socket: %v", err)
	}
}
