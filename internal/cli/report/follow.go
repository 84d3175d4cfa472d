package report

import (
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/internal/text/source"
)

// ReconnectPause is the delay before events --follow reconnects to the agent. Tests shorten it.
var ReconnectPause = time.Second

// followEvents prints the events that query selects, and new ones until the command is interrupted or
// --timeout expires. The table has its times in zone.
func followEvents(o *session.Options, cmd *cobra.Command, query api.EventQuery, format string, zone *time.Location) error {
	client, ctx, cancel, err := o.Client(cmd)
	if err != nil {
		return err
	}
	defer cancel()
	if !cmd.Flags().Changed("timeout") {
		ctx = cmd.Context()
	}
	out := cmd.OutOrStdout()
	show := func(e api.Event) error {
		if format == "json" {
			line, err := json.Marshal(e)
			if err == nil {
				_, err = fmt.Fprintf(out, "%s\n", source.EscapeQuoted(line))
			}
			return err
		}
		_, err := fmt.Fprintf(out, "%s  %s  %s  %s\n", e.Time.In(zone).Format(eventTime), e.Node, e.Kind, source.EscapeLines(eventCause(e, format == "wide")))
		return err
	}
	for failed := false; ; {
		var shown error
		err := client.FollowEvents(ctx, &query, func(e api.Event) error {
			failed = false
			shown = show(e)
			return shown
		})
		var refused *api.Problem
		switch {
		case ctx.Err() != nil:
			return nil
		case shown != nil || errors.As(err, &refused):
			return err
		case !failed:
			fmt.Fprintf(cmd.ErrOrStderr(), "ipvs-ha: %v; trying again\n", err)
			failed = true
		}
		if !notify.Sleep(ctx, ReconnectPause) {
			return nil
		}
	}
}
