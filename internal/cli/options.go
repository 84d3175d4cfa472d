package cli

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

const defaultAPI = "unix:///run/ipvs-ha/api.sock"

var thisHost = localagent.Host{Config: defaultConfig, Socket: strings.TrimPrefix(defaultAPI, "unix://")}

// moveTimeout is the default of --timeout for commands that move the VIPs. It is longer than a
// director that has just started needs to learn the connections.
const moveTimeout = 30 * time.Second

// options are the flags that client commands share.
type options struct {
	api     string
	cluster string // a name in the clusters file
	target  string // the cluster or address in use; empty: the agent of this host
	dev     string // the socket of the --dev agent that stands in for the agent of this host
	timeout time.Duration
	color   string
	wait    string
	output  string // this and the following fields are for commands that change the table
	message string
	force   bool
	confirm ipvs.Seconds // 0: no confirmation

	version  string           // of this program
	progress *screen.Progress // nil: none is shown
}

// client returns a client for the agent and a context that expires after --timeout.
func (o *options) client(cmd *cobra.Command) (*apiclient.Client, context.Context, context.CancelFunc, error) {
	known := o.dev
	client, err := o.connect()
	if err != nil {
		return nil, nil, nil, err
	}
	if o.dev != known {
		o.progress.Erase()
		fmt.Fprintf(cmd.ErrOrStderr(), "note: using the --dev agent at unix://%s\n", o.dev)
	}
	ctx, cancel := context.WithTimeout(api.WithReason(cmd.Context(), caller(), o.message), o.timeout)
	return client, ctx, func() { cancel(); client.Close() }, nil
}

// withClient calls do with a client for the agent.
func (o *options) withClient(cmd *cobra.Command, do func(context.Context, *apiclient.Client) error) error {
	client, ctx, cancel, err := o.client(cmd)
	if err != nil {
		return err
	}
	defer cancel()
	return do(ctx, client)
}

// table returns the table with every committed change.
func (o *options) table(cmd *cobra.Command) (view api.TableView, err error) {
	err = o.withClient(cmd, func(ctx context.Context, client *apiclient.Client) error {
		const fetching = "fetching the cluster's table"
		ctx, progress := o.trackRequests(ctx, fetching, fetching)
		defer progress.end()
		view, err = client.Table(ctx, false)
		return err
	})
	return view, err
}
