package table

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/nodefiles"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

var (
	// CountInterval is the time between connection counts during destination drain --wait. Tests shorten it.
	CountInterval = time.Second
	// countTimeout limits one count. The wait as a whole may have no limit.
	countTimeout = 10 * time.Second
)

// awaitNoConnections prints the number of open connections of a drained server whenever it
// changes, and returns when there are none and no client can return. A failed count is retried, because
// a failover may be the reason.
func awaitNoConnections(o *session.Options, cmd *cobra.Command, name string, targets []ipvs.Target, drain api.DrainResult) error {
	client, ctx, cancel, err := o.Client(cmd)
	if err != nil {
		return err
	}
	defer cancel()
	if !cmd.Flags().Changed("timeout") {
		ctx = cmd.Context()
	}
	out := cmd.OutOrStdout()
	// With another format, the standard output already has the result.
	if o.Output != "text" {
		out = cmd.ErrOrStderr()
	}
	suggestDeadline := drain.Deadline.IsZero()
	shown := ""
	for {
		left, err := countConnections(ctx, client, targets)
		line := countLine(left, err)
		if ctx.Err() == nil && line != shown {
			fmt.Fprintln(out, line)
			shown = line
		}
		if err == nil && left == (api.Connections{}) {
			return nil
		}
		if note := deadlineNote(left, drain.Services); suggestDeadline && note != "" {
			fmt.Fprintln(cmd.ErrOrStderr(), "note: "+note)
			suggestDeadline = false
		}
		if !notify.Sleep(ctx, CountInterval) {
			return stillDraining(cmd, ctx.Err(), name, targets, drain)
		}
	}
}

// deadlineNote says why the wait may never end without a deadline. It is empty if there is no such reason.
func deadlineNote(left api.Connections, services []ipvs.ServiceKey) string {
	switch {
	case left.PersistentClients > 0:
		return "a persistent client stays with the server for as long as it keeps returning; to move such clients, repeat the command with --deadline"
	case slices.ContainsFunc(services, mayCarryUDP):
		return "a UDP flow stays with the server for as long as its client sends; to move such flows, repeat the command with --deadline"
	}
	return ""
}

func mayCarryUDP(k ipvs.ServiceKey) bool { return k.FWMark != 0 || k.Has(ipvs.UDP) }

// stillDraining returns the error of a wait that cause has ended early.
func stillDraining(cmd *cobra.Command, cause error, name string, targets []ipvs.Target, drain api.DrainResult) error {
	reason := "interrupted"
	if errors.Is(cause, context.DeadlineExceeded) {
		reason = "timed out"
	}
	server := session.JoinFirst(targets, len(targets))
	if drain.Deleted {
		return &DrainingError{fmt.Sprintf("%s; %s may keep connections until its delete_delay ends", reason, server)}
	}
	undo := ServerOf(targets[0])
	if name != "" {
		undo = nodefiles.Quote(name)
	}
	if service := targets[0].Service; service != (ipvs.ServiceKey{}) {
		undo += " --service " + service.String()
	}
	return &DrainingError{fmt.Sprintf("%s; %s stays drained; to end the drain, run: ipvs-ha destination undrain %s%s", reason, server, undo, session.ClusterFlags(cmd))}
}

// countConnections adds up the counts of the targets. Node is one that still sends new connections, if any does.
func countConnections(ctx context.Context, client *apiclient.Client, targets []ipvs.Target) (sum api.Connections, err error) {
	ctx, cancel := context.WithTimeout(ctx, countTimeout)
	defer cancel()
	for _, t := range targets {
		c, err := client.Connections(ctx, t)
		if err != nil {
			return api.Connections{}, err
		}
		sum.Open += c.Open
		sum.PersistentClients += c.PersistentClients
		sum.Receiving += c.Receiving
		if c.Receiving > 0 {
			sum.Node = c.Node
		}
	}
	return sum, nil
}

// countLine describes the result of countConnections.
func countLine(c api.Connections, err error) string {
	if err != nil {
		return "cannot count the connections: " + session.ErrorText(err)
	}
	line := fmt.Sprintf("open connections: %d", c.Open)
	if c.PersistentClients > 0 {
		line += fmt.Sprintf("; persistent clients: %d", c.PersistentClients)
	}
	if c.Receiving > 0 {
		line += "; " + c.Node + " still sends new ones"
	}
	return line
}
