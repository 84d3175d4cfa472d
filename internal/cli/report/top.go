package report

import (
	"context"
	"io"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/screen"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
)

// topInterval is the time between two updates of top. The kernel updates its rates at the same interval.
const topInterval = 2 * time.Second

// TopCommand returns the command ipvs-ha top.
func TopCommand(o *session.Options) *cobra.Command {
	return &cobra.Command{
		Use:   "top",
		Short: "Watch the active director, faults and the traffic of services and servers",
		Long: `Watch the active director, faults and the traffic of services and servers, updated every
2 s. Without a terminal, top prints them once. Without services, it shows the nodes, the
VIPs and the tracked checks.

Keys:
  up, down, k, j   select a service; top shows its servers
  s                change the order: most connections, most bytes, faults first
  q                quit`,
		Example: "  ipvs-ha top",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			client, ctx, cancel, err := o.Client(cmd)
			if err != nil {
				return err
			}
			defer cancel()
			t := &topView{focus: focus{order: api.OrderConnections}}
			if t.sight = look(ctx, client, t.focus); t.err != nil && t.status.Cluster == "" {
				return t.err
			}
			if !session.CanAsk(cmd) {
				head, table, _ := t.lines(time.Now(), 0)
				_, err := io.WriteString(cmd.OutOrStdout(), strings.Join(append(head, table...), "\n")+"\n")
				return err
			}
			s, err := screen.Open(cmd.InOrStdin().(*os.File), cmd.OutOrStdout().(*os.File))
			if err != nil {
				return err
			}
			defer s.Close()
			return t.run(cmd.Context(), s, func(c focus) sight {
				ctx, cancel := context.WithTimeout(cmd.Context(), o.Timeout)
				defer cancel()
				return look(ctx, client, c)
			})
		},
	}
}

// look asks the agent for what top shows.
func look(ctx context.Context, client *apiclient.Client, c focus) sight {
	s := sight{of: c}
	if s.status, s.err = client.Status(ctx); s.err != nil {
		return s
	}
	if s.services, s.err = client.Services(ctx, api.ServicesQuery{Sort: c.order}); s.err != nil || len(s.services.Services) == 0 {
		return s
	}
	selected := s.services.Services[s.find(c.selected)].Service.String()
	if one, err := client.Services(ctx, api.ServicesQuery{Service: selected}); err == nil { // otherwise it has just been deleted
		s.servers = one.Services[0].Destinations
	}
	return s
}

// run updates the screen until the user quits or ctx ends. It calls look in another goroutine, so that
// keys work while a node is not responding.
func (t *topView) run(ctx context.Context, s *screen.Screen, look func(focus) sight) error {
	sights := make(chan sight, 1)
	looking := false
	refresh := time.NewTicker(topInterval)
	defer refresh.Stop()
	for {
		width, _ := s.Size()
		if err := s.Draw(t.lines(time.Now(), width)); err != nil {
			return err
		}
		due := true
		select {
		case <-ctx.Done():
			return nil
		case key, more := <-s.Keys():
			if !more || t.press(key) {
				return nil
			}
		case next := <-sights:
			looking = false
			t.show(next)
			due = next.of != t.focus // a key was pressed in the meantime
		case <-refresh.C:
		}
		if due && !looking {
			looking = true
			go func(c focus) { sights <- look(c) }(t.focus)
		}
	}
}
