package session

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

// ProgressDelay is how long a command works before it shows its progress. Tests shorten it.
var ProgressDelay = time.Second

// kernelsInterval is the time between two looks at the directors' kernels.
const kernelsInterval = 500 * time.Millisecond

// A narrow terminal shows only the first words of a stage.
const (
	Comparing  = "comparing the tables"
	Previewing = "previewing the change in the cluster"
)

// ShowProgress makes the slow steps of cmd appear on its standard error, if that is a terminal.
// JSON and YAML are for programs, which get both streams in one with ssh -t.
func (o *Options) ShowProgress(cmd *cobra.Command, format string) {
	if format != "text" {
		return
	}
	if out, ok := cmd.ErrOrStderr().(*os.File); ok && IsTerminal(out) && os.Getenv("TERM") != "dumb" {
		o.Progress = screen.NewProgress(out, ProgressDelay)
	}
}

// A RequestProgress shows the stage of the requests that one call makes. The HTTP client reports from its own
// goroutines, even after the call has returned.
type RequestProgress struct {
	line *screen.Progress

	mu     sync.Mutex
	ended  bool
	sent   bool
	direct bool // see IsDirect
}

// TrackRequests shows the stage sending until a request with the returned context is sent, and then the stage waiting.
// The caller must call end.
func (o *Options) TrackRequests(ctx context.Context, sending, waiting string) (context.Context, *RequestProgress) {
	r := &RequestProgress{line: o.Progress}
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
			r.direct = IsDirect(info.Conn)
		},
		WroteRequest: func(info httptrace.WroteRequestInfo) {
			if info.Err == nil {
				enter(waiting, true)
			}
		},
	}), r
}

// IsDirect reports whether another connection like conn can be opened without asking for a password, as ssh may.
func IsDirect(conn net.Conn) bool {
	switch conn.(type) {
	case *net.UnixConn, *tls.Conn:
		return true
	}
	return false
}

// End erases the line.
func (r *RequestProgress) End() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.ended = true
	r.line.Erase()
}

// TrackWrite shows the progress of a call that replaces the table with what, until the caller calls end.
func (o *Options) TrackWrite(ctx context.Context, client *apiclient.Client, what string) (_ context.Context, end func()) {
	waiting := "committing " + what
	if api.Wait(o.Wait) != api.WaitNone {
		waiting = "committing and loading " + what
	}
	ctx, r := o.TrackRequests(ctx, "sending "+what, waiting)
	if r.line == nil || api.Wait(o.Wait) != api.WaitAll {
		return ctx, r.End
	}
	// With the values of ctx, these requests would count as the command's own.
	watching, cancel := context.WithCancel(context.Background())
	go r.watchKernels(watching, client, waiting)
	return ctx, func() { r.End(); cancel() }
}

// watchKernels names the directors that lag, until ctx ends. The answer to a write only comes when none does.
func (r *RequestProgress) watchKernels(ctx context.Context, client *apiclient.Client, otherwise string) {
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
