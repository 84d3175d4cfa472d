package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/api"
	"github.com/ipvs-ha/ipvs-ha/configs"
)

const (
	turnPause  = time.Second     // between two attempts to take a turn; a random time of the same length is added
	returnTime = 2 * time.Minute // how long a restarted agent may take before it can be undrained
)

// turn is the right to interrupt one node while no other node is interrupted. A director has its turn
// while it is the only one that is drained. Each director drains itself before it looks at the others,
// so if two directors try at the same time, at least one sees the other and gives up.
type turn struct {
	client *api.Client
	node   string // this node
	drains bool   // this process has drained the node
}

func turnCommand() *cobra.Command {
	var file string
	wait := 5 * time.Minute
	cmd := &cobra.Command{
		Use:   "turn [--wait TIME] -- COMMAND [ARGUMENT...]",
		Short: "Run a command that interrupts this node while all other nodes are healthy",
		Long: `Run a command that interrupts this node, such as a restart, while all other nodes are healthy.
If several nodes run this command at the same time, they take turns. The packages restart
the agent in this way after an upgrade.

A director is drained first, so that another one has the VIPs, and undrained afterwards.
The exit status is 1 if the node gets no turn in time, and then COMMAND does not run.`,
		Example: `  ipvs-ha turn -- systemctl restart ipvs-ha
  ipvs-ha turn --wait 1h -- sh -c "apt upgrade -y && systemctl restart ipvs-ha"`,
		Args:              cobra.MinimumNArgs(1),
		ValidArgsFunction: cobra.FixedCompletions(nil, cobra.ShellCompDirectiveDefault),
		RunE: func(cmd *cobra.Command, args []string) error {
			cfg, err := configs.Load(file)
			if err != nil {
				return err
			}
			t := &turn{client: api.NewClient("unix://" + cfg.API.Socket), node: cfg.Node}
			if err := t.await(cmd, wait); err != nil {
				return fmt.Errorf("%w\nthe command did not run: %s", err, strings.Join(args, " "))
			}
			command := exec.CommandContext(cmd.Context(), args[0], args[1:]...)
			command.Stdin, command.Stdout, command.Stderr = cmd.InOrStdin(), cmd.OutOrStdout(), cmd.ErrOrStderr()
			err = command.Run()
			if err != nil {
				err = fmt.Errorf("%s: %w", args[0], err)
			}
			return errors.Join(err, t.end(cmd.Context()))
		},
	}
	cmd.Flags().StringVar(&file, "config", "/etc/ipvs-ha/config.yaml", "configuration `file` of the agent")
	cmd.Flags().DurationVar(&wait, "wait", wait, "how long to wait for the turn")
	return cmd
}

// await takes the turn, or returns an error with the obstacle if that takes longer than wait.
func (t *turn) await(cmd *cobra.Command, wait time.Duration) error {
	ctx, cancel := context.WithTimeout(cmd.Context(), wait)
	defer cancel()
	said := ""
	for {
		obstacle := t.take(ctx)
		if obstacle == nil {
			return nil
		}
		if err := t.end(cmd.Context()); err != nil {
			return err
		}
		if ctx.Err() == nil && obstacle.Error() != said {
			said = obstacle.Error()
			fmt.Fprintf(cmd.ErrOrStderr(), "waiting for the turn of %s: %s\n", t.node, said)
		}
		select {
		case <-time.After(turnPause + rand.N(turnPause)):
		case <-ctx.Done():
			return fmt.Errorf("%s got no turn in %v: %w", t.node, wait, obstacle)
		}
	}
}

// take tries to take the turn. The error says why this node does not have it; it may be drained then.
func (t *turn) take(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, moveTimeout)
	defer cancel()
	status, err := t.client.Status(ctx)
	if err != nil {
		return err
	}
	if err := t.othersAreHealthy(status); err != nil {
		return err
	}
	// A witness cannot be drained. A single director has nobody to take turns with.
	own := slices.IndexFunc(status.Nodes, func(n api.NodeStatus) bool { return n.Name == t.node })
	switch {
	case own < 0:
		return fmt.Errorf("the cluster does not know %s", t.node)
	case status.Nodes[own].Role != api.RoleDirector, status.Nodes[own].Drained,
		!slices.ContainsFunc(status.Nodes, func(n api.NodeStatus) bool { return n.Name != t.node && n.Role == api.RoleDirector }):
		return nil
	}
	t.drains = true // even if the answer is lost
	drained := true
	configured, err := t.client.Configure(ctx, t.node, api.MemberSettings{Drained: &drained, By: caller()})
	if err != nil {
		return err
	}
	if configured.StillActive != "" {
		return errors.New("no other director can take over: " + configured.StillActive)
	}
	if status, err = t.client.Status(ctx); err != nil {
		return err
	}
	return t.othersAreHealthy(status)
}

// othersAreHealthy returns an error that names a node that cannot be reached or is not eligible.
func (t *turn) othersAreHealthy(status api.Status) error {
	if status.Leader == "" {
		return errors.New("the cluster has no leader")
	}
	for _, n := range status.Nodes {
		switch {
		case n.Name == t.node:
		case n.State == api.StateUnreachable:
			return fmt.Errorf("%s cannot be reached", n.Name)
		case n.Drained:
			return fmt.Errorf("%s is drained", n.Name)
		case n.Role == api.RoleDirector && !n.Eligible:
			return fmt.Errorf("%s is not eligible: %s", n.Name, strings.Join(n.Obstacles, "; "))
		}
	}
	return nil
}

// end undrains this node, if this process has drained it. It waits for an agent that has just started,
// and also works after an interrupt.
func (t *turn) end(ctx context.Context) error {
	if !t.drains {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), returnTime)
	defer cancel()
	for {
		drained := false
		_, err := t.client.Configure(ctx, t.node, api.MemberSettings{Drained: &drained, By: caller()})
		if err == nil {
			t.drains = false
			return nil
		}
		select {
		case <-time.After(turnPause):
		case <-ctx.Done():
			return fmt.Errorf("%s is still drained; run: ipvs-ha undrain %s: %w", t.node, t.node, err)
		}
	}
}
