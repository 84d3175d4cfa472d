package command

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/net/netutil"

	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/internal/text/withheld"
)

// Limits of a Checker.
const (
	MaxRunning = 64               // commands at once; the rest wait
	maxTime    = 15 * time.Minute // per command; clients give up sooner

	// MaxAttaching is the number of commands of vip.attach that run at once, besides MaxRunning.
	MaxAttaching = 8

	maxReading     = 8 // readers of FIFOs
	maxConnections = 4 * MaxRunning
	maxRequest     = 64 << 10 // bytes
	maxResponse    = 1 << 20  // bytes
	headerTimeout  = 5 * time.Second
	stopTimeout    = 3 * time.Second
)

// Checker runs commands for the agent. Each command runs in a process group of its own and without
// the environment of the Checker.
type Checker struct {
	// Linger is how long Run goes on after its context has ended, so that an agent which stops at the same time can
	// call Client.Hold and run its last hooks. Set it before Run.
	Linger time.Duration

	// Load reads the administrator's configuration again, when a Client asks for that. Its result replaces the commands
	// and Linger. Nil: the Checker never reloads. Set it before Run.
	Load func() (Definition, error)

	// Memory makes the commands in effect outlast a restart. It needs Load. Zero: they do not. Set it before Run.
	Memory Memory

	reloading  sync.Mutex
	remembered []byte                     // the content of Memory.Path; nil: unknown. Guarded by reloading, like Memory
	reloaded   atomic.Pointer[Definition] // nil: commands and Linger hold

	commands  map[string][]string
	limited   bool
	detach    time.Duration // see process.wait
	log       *slog.Logger
	running   chan struct{} // one element for each command
	reporting chan struct{} // one element while a command for a server or a service runs
	reading   chan struct{} // one element for each reader of a FIFO
	attaching chan struct{} // one element for each command of vip.attach
	telling   queues        // of the hooks for roles
	holds     atomic.Int32
	released  notify.Change // holds has decreased
}

// NewChecker returns a Checker for commands by name. Each command consists of an absolute path and
// arguments.
func NewChecker(commands map[string][]string, log *slog.Logger) *Checker {
	detach := pipeDelay
	if limited() {
		detach = 0
	}
	return &Checker{
		commands: commands, log: log, limited: limited(), detach: detach,
		running: make(chan struct{}, MaxRunning), attaching: make(chan struct{}, MaxAttaching),
		reporting: make(chan struct{}, 1), reading: make(chan struct{}, maxReading),
	}
}

// Run serves requests on a unix socket at path until ctx ends, then kills the commands that are still running
// and returns nil. Only root, the agent's user and the user of this process may use the socket. Run
// fails when another process is listening at path.
func (c *Checker) Run(ctx context.Context, path string) error {
	l, err := listen(path, c.log)
	if err != nil {
		return fmt.Errorf("checker socket %s: %w", path, err)
	}
	mux := http.NewServeMux()
	mux.HandleFunc("POST /run", c.serve)
	mux.HandleFunc("POST /hold", c.hold)
	mux.HandleFunc("POST /unrunnable", c.unrunnable)
	if c.Load != nil {
		mux.HandleFunc("POST /reload", c.reload)
		mux.HandleFunc("POST /confirm", c.confirm)
		c.recall()
	}
	commands, kill := context.WithCancel(context.WithoutCancel(ctx))
	defer kill()
	mux.HandleFunc("POST /will", func(w http.ResponseWriter, r *http.Request) { c.keepWill(commands, w, r) })
	server := &http.Server{
		Handler: mux, ReadHeaderTimeout: headerTimeout,
		BaseContext: func(net.Listener) context.Context { return commands },
		ErrorLog:    slog.NewLogLogger(c.log.Handler(), slog.LevelWarn),
	}
	stopped := make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		defer close(stopped)
		c.linger()
		kill()
		drain, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopTimeout)
		defer cancel()
		if server.Shutdown(drain) != nil {
			server.Close()
		}
	})
	err = server.Serve(netutil.LimitListener(l, maxConnections))
	if stop() {
		server.Close()
		return fmt.Errorf("checker socket %s: %w", path, err)
	}
	<-stopped
	return nil
}

// serve runs one command. The context of r ends when the client closes the connection.
func (c *Checker) serve(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxRequest))
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	var q request
	if err := json.Unmarshal(body, &q); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	command, found := c.definition().Commands[q.Run]
	if !found {
		http.Error(w, noCommand(q.Run), http.StatusNotFound)
		return
	}
	ctx, cancel := WithTimeout(r.Context(), maxTime)
	defer cancel()
	slots := c.running
	switch {
	case q.sets("IPVS_HA_FIFO"): // it runs as long as the agent
		ctx, slots = r.Context(), c.reading
	case q.sets("IPVS_HA_SERVICE"): // there may be thousands, which must not delay a role's hook
		slots = c.reporting
	case q.isHook(): // it waits until the previous one of its group is dead, but not for health checks
		var leave func()
		slots, leave = c.telling.enter(q.group())
		defer leave()
	case q.sets("IPVS_HA_VIP"): // a failover waits for it
		slots = c.attaching
	}
	select {
	case slots <- struct{}{}:
		defer func() { <-slots }()
	case <-ctx.Done():
		return
	}
	runtime.LockOSThread() // the kernel kills the command when the thread that started it ends
	defer runtime.UnlockOSThread()
	if c.limited {
		w.Header().Set(limitedHeader, "true")
	}
	p, err := start(append(slices.Clone(command), q.Args...), q.environment())
	if err != nil {
		http.Error(w, strings.ReplaceAll(err.Error(), command[0], withheld.Program(command[0])), http.StatusInternalServerError)
		return
	}
	if q.Progress {
		p.output.grown = func(text string) {
			_ = json.NewEncoder(w).Encode(outcome{Running: true, Output: text}.without(q.secrets(command)))
			_ = http.NewResponseController(w).Flush()
		}
	}
	_ = http.NewResponseController(w).Flush()                // the command has started
	end := p.wait(ctx, c.detach).without(q.secrets(command)) // the client does not know those of checks.commands
	if ctx.Err() == nil {
		end.Hindered = c.limited && end.Status != 0 && hindered(slices.Concat(command, q.Args), end.Output)
		_ = json.NewEncoder(w).Encode(end) // fails when the client has gone
	}
}
