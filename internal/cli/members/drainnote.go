package members

import (
	"context"
	"fmt"
	"net/http/httptrace"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/internal/text/source"
)

// DrainNoteDelay is how long the drain of a director waits before it says why. A routine one takes less.
// Tests shorten it.
var DrainNoteDelay = 3 * time.Second

// tellWhyDrainWaits prints a note if the drain that is sent with the returned context waits for another director. The
// agent's answer only comes when it has given up. The caller must call stop before it prints anything.
func tellWhyDrainWaits(ctx context.Context, o *session.Options, cmd *cobra.Command, client *apiclient.Client, node string) (_ context.Context, stop func()) {
	var direct atomic.Bool
	var watcher sync.WaitGroup
	watching, cancel := context.WithCancel(ctx)
	watcher.Go(func() {
		for notify.Sleep(watching, DrainNoteDelay) {
			if !direct.Load() {
				continue
			}
			status, err := client.Status(watching)
			if reasons := whyKept(status, node); err == nil && len(reasons) > 0 {
				fmt.Fprintf(cmd.ErrOrStderr(), "note: %s is drained, but no other director can take over yet; waiting up to %s\n  %s\n",
					node, o.Timeout, strings.Join(reasons, "\n  "))
				return
			}
		}
	})

	trace := &httptrace.ClientTrace{GotConn: func(info httptrace.GotConnInfo) { direct.Store(session.IsDirect(info.Conn)) }}
	return httptrace.WithClientTrace(ctx, trace), func() { cancel(); watcher.Wait() }
}

// whyKept returns the obstacles of the other directors, for the groups of a drained one that none of them can take.
func whyKept(s api.Status, node string) (reasons []string) {
	i := slices.IndexFunc(s.Nodes, func(n api.NodeStatus) bool { return n.Name == node && n.Drained })
	if i < 0 {
		return nil
	}
	groups := s.Nodes[i].OwnedGroups()
	if s.Nodes[i].State == api.StateActive {
		groups = append(groups, api.DefaultGroup)
	}

	others := slices.DeleteFunc(slices.Clone(s.Nodes), func(n api.NodeStatus) bool { return n.Name == node || n.Role != api.RoleDirector })
	for _, group := range groups {
		if slices.ContainsFunc(others, func(n api.NodeStatus) bool { return n.For(group).Eligible }) {
			continue
		}
		for _, n := range others {
			reasons = append(reasons, source.Escape(n.Name+": "+strings.Join(n.For(group).Obstacles, "; ")))
		}
	}
	slices.Sort(reasons)
	return slices.Compact(reasons)
}
