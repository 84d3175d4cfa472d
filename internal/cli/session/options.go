// Package session has what the families of commands share: the common flags, the connection to an agent, output,
// confirmation and exit statuses. It has no command, and imports no family.
package session

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/localagent"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/screen"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// DefaultAPI is the socket of the agent on this host.
const DefaultAPI = "unix:///run/ipvs-ha/api.sock"

// ThisHost explains why no agent answers at DefaultAPI.
var ThisHost = localagent.Host{Config: DefaultConfig, Socket: strings.TrimPrefix(DefaultAPI, "unix://")}

// MoveTimeout is the default of --timeout for commands that move the VIPs. It is longer than a
// director that has just started needs to learn the connections.
const MoveTimeout = 30 * time.Second

// Options are the flags that client commands share.
type Options struct {
	API     string
	Cluster string // a name in the clusters file
	Target  string // the cluster or address in use; empty: the agent of this host
	dev     string // the socket of the --dev agent that stands in for the agent of this host
	Timeout time.Duration
	Color   string
	Wait    string
	Output  string // this and the following fields are for commands that change the table
	Message string
	Force   bool
	now     bool
	confirm ipvs.Seconds // 0: no confirmation

	Version  string           // of this program
	Progress *screen.Progress // nil: none is shown
}

// Client returns a client for the agent and a context that expires after --timeout.
func (o *Options) Client(cmd *cobra.Command) (*apiclient.Client, context.Context, context.CancelFunc, error) {
	known := o.dev
	client, err := o.Connect()
	if err != nil {
		return nil, nil, nil, err
	}
	if o.dev != known {
		o.Progress.Erase()
		fmt.Fprintf(cmd.ErrOrStderr(), "note: using the --dev agent at unix://%s\n", o.dev)
	}
	ctx, cancel := context.WithTimeout(api.WithReason(cmd.Context(), Caller(), o.Message), o.Timeout)
	return client, ctx, func() { cancel(); client.Close() }, nil
}

// WithClient calls do with a client for the agent.
func (o *Options) WithClient(cmd *cobra.Command, do func(context.Context, *apiclient.Client) error) error {
	client, ctx, cancel, err := o.Client(cmd)
	if err != nil {
		return err
	}
	defer cancel()
	return do(ctx, client)
}

// FetchTable returns the table with every committed change.
func (o *Options) FetchTable(cmd *cobra.Command) (view api.TableView, err error) {
	err = o.WithClient(cmd, func(ctx context.Context, client *apiclient.Client) error {
		const fetching = "fetching the cluster's table"
		ctx, progress := o.TrackRequests(ctx, fetching, fetching)
		defer progress.End()
		view, err = client.Table(ctx, false)
		return err
	})
	return view, err
}
