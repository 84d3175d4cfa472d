package table

import (
	"context"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A listedDestination is a row of destination list.
type listedDestination struct {
	Service ipvs.ServiceKey `json:"service"`
	Address netip.AddrPort  `json:"address"`
	Name    string          `json:"name,omitempty"`
	Forward ipvs.Forward    `json:"forward"`
	Weight  int32           `json:"weight"`
	Backup  bool            `json:"backup,omitempty"`
	Checks  ipvs.CheckNames `json:"checks"`            // its own, or those of its service
	State   string          `json:"state"`             // api.ServerUp and so on, or unknown
	Ignored bool            `json:"ignored,omitempty"` // it is down, but gets new connections
}

func listDestinationsCommand(o *session.Options) *cobra.Command {
	var f session.Output
	cmd := &cobra.Command{
		Use:   "list [SERVICE|SERVER]",
		Short: "List the destinations of a service, of a machine or all, with their settings and state",
		Long: `List the destinations of a service, of a machine or all, with their settings and state.

A name stands for all services that have it or, if none has, for the real server of that name.
SERVER may also be ADDRESS or ADDRESS:PORT.`,
		Example: `  ipvs-ha destination list
  ipvs-ha destination list web
  ipvs-ha destination list rs1`,
		Args: session.NamedArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			get := func(client *apiclient.Client, ctx context.Context) ([]listedDestination, error) {
				view, err := client.Table(ctx, false)
				if err != nil {
					return nil, suggestStale(err)
				}

				var selected session.Selection
				var health api.HealthReport
				if len(args) == 0 {
					health, err = client.Health(ctx, api.HealthQuery{})
				} else {
					if selected, err = session.Select(ctx, client, view.Table, args[0]); err != nil {
						return nil, err
					}
					health, err = selected.Health(ctx, client)
				}
				if err != nil {
					fmt.Fprintf(cmd.ErrOrStderr(), "note: the state of the servers is unknown: %s\n", o.Paint(cmd, err.Error()))
				}
				return listDestinations(view.Table, selected.HealthQuery, health.Servers, err == nil && len(args) == 0 && len(health.Servers) < api.MaxUnhealthy), nil
			}
			return session.Show(o, cmd, &f, get, func(out io.Writer, list []listedDestination) error {
				if f.Format == "name" {
					return session.PrintLines(out, list, func(d listedDestination) string { return d.Address.String() })
				}
				return printDestinations(out, list)
			})
		},
	}
	f.Add(cmd, "table", "json", "yaml", "name")
	f.AddWatch(cmd)
	return cmd
}

// listDestinations joins the selected destinations of t with their health. restIsFine means that health lacks only
// those that are up or unchecked.
func listDestinations(t ipvs.Table, selected api.HealthQuery, health []api.ServerHealth, restIsFine bool) []listedDestination {
	type id struct {
		service ipvs.ServiceKey
		address netip.AddrPort
	}
	known := map[id]api.ServerHealth{}
	for _, h := range health {
		known[id{h.Service, h.Address}] = h
	}
	list := []listedDestination{}
	for s := range t.Services() {
		if _, found := slices.BinarySearchFunc(selected.Services, s.Key, ipvs.ServiceKey.Compare); !found && len(selected.Services) > 0 {
			continue
		}
		for _, d := range s.Destinations {
			if !selected.Has(d.Addr) {
				continue
			}
			row := listedDestination{Service: s.Key, Address: d.Addr, Name: d.Name, Forward: d.Forward, Weight: d.Weight, Backup: d.Backup, Checks: s.ChecksOf(d)}
			switch h, found := known[id{s.Key, d.Addr}]; {
			case found:
				row.State, row.Ignored = h.State, h.State == api.ServerDown && h.Serving > 0
			case !restIsFine:
				row.State = "unknown"
			case len(row.Checks.List()) == 0:
				row.State = api.ServerUnchecked
			default:
				row.State = api.ServerUp
			}
			list = append(list, row)
		}
	}
	return list
}

func printDestinations(out io.Writer, list []listedDestination) error {
	name := session.OptionalColumn(list, func(d listedDestination) string { return d.Name })
	w := session.NewColumns(out)
	fmt.Fprintf(w, "SERVICE\tSERVER%s\tFORWARD\tWEIGHT\tCHECKS\tSTATE\n", name("NAME"))
	for _, d := range list {
		var serving int32
		if d.Ignored {
			serving = d.Weight
		}
		fmt.Fprintf(w, "%s\t%s%s\t%s\t%d\t%s\t%s\n", d.Service, d.Address, name(d.Name), d.Forward, d.Weight, session.OrDash(strings.Join(d.Checks.List(), ",")), session.StateText(d.State, api.ServerPhase{}, serving, d.Backup))
	}
	return w.Flush()
}
