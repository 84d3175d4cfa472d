package cli

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http/httptrace"
	"os"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/screen"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
	"github.com/ipvs-ha/ipvs-ha/internal/text/source"
)

// progressDelay is how long a command works before it shows its progress.
var progressDelay = time.Second

// kernelsInterval is the time between two looks at the directors' kernels.
const kernelsInterval = 500 * time.Millisecond

// A narrow terminal shows only the first words of a stage.
const (
	comparing  = "comparing the tables"
	previewing = "previewing the change in the cluster"
)

// showProgress makes the slow steps of cmd appear on its standard error, if that is a terminal.
// JSON and YAML are for programs, which get both streams in one with ssh -t.
func (o *options) showProgress(cmd *cobra.Command, format string) {
	if format != "text" {
		return
	}
	if out, ok := cmd.ErrOrStderr().(*os.File); ok && isTerminal(out) && os.Getenv("TERM") != "dumb" {
		o.progress = screen.NewProgress(out, progressDelay)
	}
}

// A requestProgress shows the stage of the requests that one call makes. The HTTP client reports from its own
// goroutines, even after the call has returned.
type requestProgress struct {
	line *screen.Progress

	mu     sync.Mutex
	ended  bool
	sent   bool
	direct bool // see isDirect
}

// trackRequests shows the stage sending until a request with the returned context is sent, and then the stage waiting.
// The caller must call end.
func (o *options) trackRequests(ctx context.Context, sending, waiting string) (context.Context, *requestProgress) {
	r := &requestProgress{line: o.progress}
	if r.line == nil {
		return ctx, r
	}
	r.line.Show(sending)
	enter := func(stage string, sent bool) {
		r.mu.Lock()
		defer r.mu.Unlock()
		if !r.ended {
			r.sent = sent
			r.line.Show(stage)
		}
	}
	return httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GetConn: func(string) { enter("", false) }, // ssh may need the terminal
		GotConn: func(info httptrace.GotConnInfo) {
			enter(sending, false)
			r.mu.Lock()
			defer r.mu.Unlock()
			r.direct = isDirect(info.Conn)
		},
		WroteRequest: func(info httptrace.WroteRequestInfo) {
			if info.Err == nil {
				enter(waiting, true)
			}
		},
	}), r
}

// isDirect reports whether another connection like conn can be opened without asking for a password, as ssh may.
func isDirect(conn net.Conn) bool {
	switch conn.(type) {
	case *net.UnixConn, *tls.Conn:
		return true
	}
	return false
}

// end erases the line.
func (r *requestProgress) end() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.ended = true
	r.line.Erase()
}

// trackWrite shows the progress of a call that replaces the table with what, until the caller calls end.
func (o *options) trackWrite(ctx context.Context, client *apiclient.Client, what string) (_ context.Context, end func()) {
	waiting := "committing " + what
	if api.Wait(o.wait) != api.WaitNone {
		waiting = "committing and loading " + what
	}
	ctx, r := o.trackRequests(ctx, "sending "+what, waiting)
	if r.line == nil || api.Wait(o.wait) != api.WaitAll {
		return ctx, r.end
	}
	// With the values of ctx, these requests would count as the command's own.
	watching, cancel := context.WithCancel(context.Background())
	go r.watchKernels(watching, client, waiting)
	return ctx, func() { r.end(); cancel() }
}

// watchKernels names the directors that lag, until ctx ends. The answer to a write only comes when none does.
func (r *requestProgress) watchKernels(ctx context.Context, client *apiclient.Client, otherwise string) {
	for notify.Sleep(ctx, kernelsInterval) {
		r.mu.Lock()
		mayAsk := r.sent && r.direct
		r.mu.Unlock()
		if !mayAsk {
			continue
		}
		status, err := client.Status(ctx)
		stage := cmp.Or(kernelsStage(status), otherwise)
		r.mu.Lock()
		if err == nil && r.sent && !r.ended {
			r.line.Show(stage)
		}
		r.mu.Unlock()
	}
}

// kernelsStage is empty while all reachable directors have the committed table.
func kernelsStage(s api.Status) string {
	var lagging []string
	directors := 0
	for _, n := range s.Nodes {
		if n.Role != api.RoleDirector || n.State == api.StateUnreachable {
			continue
		}
		directors++
		if n.AppliedRevision < s.Revision {
			lagging = append(lagging, source.Escape(n.Name))
		}
	}
	if len(lagging) == 0 {
		return ""
	}
	return fmt.Sprintf("waiting for %s; revision %d is in %d of %d kernels", shorten.SomeOf(lagging), s.Revision, directors-len(lagging), directors)
}

func servicesText(count int) string {
	if count == 1 {
		return "1 service"
	}
	return fmt.Sprintf("%d services", count)
}
