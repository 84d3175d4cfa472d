package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/api"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

var (
	// countInterval is the time between connection counts during destination drain --wait.
	countInterval = time.Second
	// countTimeout limits one count. An agent of 0.6.0 would wait for a lost director for as long as the request allows.
	countTimeout = 10 * time.Second
)

// awaitNoConnections prints the number of open connections of a drained server whenever it
// changes, and returns when there are none. A failed count is retried, because a failover may be
// the reason.
func (o *options) awaitNoConnections(cmd *cobra.Command, targets []ipvs.Target, drain api.DrainResult) error {
	client, ctx, cancel, err := o.client(cmd)
	if err != nil {
		return err
	}
	defer cancel()
	if !cmd.Flags().Changed("timeout") {
		ctx = cmd.Context()
	}
	out := cmd.OutOrStdout()
	// With another format, the standard output already has the result.
	if o.output != "text" {
		out = cmd.ErrOrStderr()
	}
	suggestDeadline := drain.Deadline.IsZero() && slices.ContainsFunc(drain.Services, mayCarryUDP)
	shown := ""
	for {
		line, done := countConnections(ctx, client, targets)
		if ctx.Err() == nil && line != shown {
			fmt.Fprintln(out, line)
			shown = line
		}
		if done {
			return nil
		}
		if suggestDeadline {
			fmt.Fprintln(cmd.ErrOrStderr(), "note: a UDP flow stays with the server for as long as its client sends; to move such flows, repeat the command with --deadline")
			suggestDeadline = false
		}
		if !notify.Sleep(ctx, countInterval) {
			return stillDraining(ctx.Err(), targets, drain)
		}
	}
}

func mayCarryUDP(k ipvs.ServiceKey) bool { return k.FWMark != 0 || k.Has(ipvs.UDP) }

// stillDraining returns the error of a wait that cause has ended early.
func stillDraining(cause error, targets []ipvs.Target, drain api.DrainResult) error {
	reason := "interrupted"
	if errors.Is(cause, context.DeadlineExceeded) {
		reason = "timed out"
	}
	server := joinFirst(targets, len(targets))
	if drain.Deleted {
		return &drainingError{fmt.Sprintf("%s; %s may keep connections until its delete_delay ends", reason, server)}
	}
	var undo []string
	for _, t := range targets {
		command := "ipvs-ha destination undrain " + serverOf(t)
		if t.Service != (ipvs.ServiceKey{}) {
			command += " --service " + t.Service.String()
		}
		undo = append(undo, command)
	}
	return &drainingError{fmt.Sprintf("%s; %s stays drained; to end the drain, run: %s", reason, server, strings.Join(undo, " && "))}
}

// countConnections returns a line about the open connections of the targets, and whether there are none and
// no new ones can arrive.
func countConnections(ctx context.Context, client *api.Client, targets []ipvs.Target) (line string, done bool) {
	ctx, cancel := context.WithTimeout(ctx, countTimeout)
	defer cancel()
	var open uint64
	receiving := ""
	for _, t := range targets {
		c, err := client.Connections(ctx, t)
		if err != nil {
			return "cannot count the connections: " + message(err), false
		}
		open += c.Open
		if c.Receiving > 0 {
			receiving = "; " + c.Node + " still sends new ones"
		}
	}
	return fmt.Sprintf("open connections: %d%s", open, receiving), open == 0 && receiving == ""
}
