package table

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/nodefiles"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
	"github.com/ipvs-ha/ipvs-ha/internal/model/machine"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A foundMachine is a machine in the table as it was read.
type foundMachine struct {
	machine.Machine
	view     machine.View
	revision uint64
	services []*ipvs.Service // that have it, and that the caller may change
}

// findMachine returns the machine that text names by its name, by ADDRESS or by ADDRESS:PORT.
func findMachine(ctx context.Context, client *apiclient.Client, text string) (foundMachine, error) {
	table, err := client.Table(ctx, false)
	if err != nil {
		return foundMachine{}, err
	}

	m := foundMachine{view: session.Machines(ctx, client, table.Table), revision: table.Revision}
	if len(m.view.ServicesNamed(text)) > 0 { // even if a server has that name too: an argument may have been forgotten
		return m, session.Usagef("%q is the name of a service; name one of its servers: ipvs-ha server list %s", text, nodefiles.Quote(text))
	}
	if m.Machine, err = api.FindMachine(m.view, text); err != nil {
		return m, err
	}

	for _, k := range m.view.ServicesOf(m.Machine) {
		if m.view.Caller.Has(k) {
			m.services = append(m.services, table.Table.Service(k))
		}
	}
	if len(m.services) == 0 {
		return m, fmt.Errorf("%s is in none of the services that you may change (%s)", text, m.view.Caller)
	}
	return m, m.CheckAlone()
}

// write commits changes of the table that m was found in, as one revision.
func (m foundMachine) write(ctx context.Context, o *session.Options, cmd *cobra.Command, client *apiclient.Client, changes []ipvs.Change, detail string) error {
	// The agent would rehearse the changes before it finds them too large. Its log entry has more than this one.
	if _, err := (fsm.Command{ID: "size", Request: fsm.Edit(changes)}).Encode(); !errors.Is(err, fsm.ErrTooLarge) {
		err := o.WriteWith(ctx, cmd, client, api.Write{Changes: changes, IfRevision: &m.revision}, detail)
		if api.KindOf(err) != api.TooLarge {
			return err
		}
	}

	// Only a whole table may be larger than a log entry.
	next, err := m.view.Table.Apply(changes...)
	if err != nil {
		return err
	}
	return o.WriteWith(ctx, cmd, client, api.Write{Replace: new(next.Document()), IfRevision: &m.revision}, detail)
}

// changedText says that the destinations of changes, which belong to the machine name, were added or deleted.
func changedText(name string, changes []ipvs.Change, verb string) string {
	var servers []netip.AddrPort
	var keys []ipvs.ServiceKey
	for _, c := range changes {
		server, _ := c.Target()
		servers, keys = append(servers, netip.AddrPortFrom(server.Addr(), 0)), append(keys, c.Key)
	}
	keys = slices.Compact(keys)

	text := serversText(machine.Sorted(servers))
	if name != "" {
		text = name + " (" + text + ")"
	}
	if len(keys) > 1 {
		verb += fmt.Sprintf(" %d services:", len(keys))
	}
	return text + " " + verb + " " + session.JoinFirst(keys, len(keys))
}

// deleteMachine deletes the machine that text names from all services.
func deleteMachine(o *session.Options, cmd *cobra.Command, text string) error {
	return rereading(o, cmd, func(ctx context.Context, client *apiclient.Client) error {
		m, err := findMachine(ctx, client, text)
		if err != nil {
			return err
		}

		var changes []ipvs.Change
		var emptied []ipvs.ServiceKey
		for _, s := range m.services {
			left := len(s.Destinations)
			for _, d := range s.Destinations {
				if m.Servers.Has(d.Addr) {
					changes, left = append(changes, ipvs.Change{Op: ipvs.DeleteDestination, Key: s.Key, Address: d.Addr}), left-1
				}
			}
			if left == 0 {
				emptied = append(emptied, s.Key)
			}
		}
		if len(emptied) > 0 {
			return fmt.Errorf("nothing was deleted, because %s is the only server of %s\nfirst add another server, or delete it there by naming the service: ipvs-ha server delete %s %s",
				text, session.JoinFirst(emptied, len(emptied)), emptied[0], m.view.Table.Service(emptied[0]).Destinations[0].Addr)
		}

		if err := m.write(ctx, o, cmd, client, changes, changedText(m.Name, changes, "deleted from")+session.UndoHint(cmd)); err != nil {
			return err
		}
		m.noteRest(ctx, cmd, client)
		return nil
	})
}

// noteRest tells what the deletion of m has left behind: its drains, and its other addresses if one was named.
func (m foundMachine) noteRest(ctx context.Context, cmd *cobra.Command, client *apiclient.Client) {
	note := func(format string, a ...any) { fmt.Fprintf(cmd.ErrOrStderr(), "note: "+format+"\n", a...) }

	if first := m.services[0]; m.Name == "" {
		d := first.Destinations[slices.IndexFunc(first.Destinations, func(d ipvs.Destination) bool { return m.Servers.Has(d.Addr) })]
		whole, _ := m.view.Named(d.Name)
		if rest := slices.DeleteFunc(whole.Bearers, m.Servers.Has); len(rest) > 0 {
			note("the table still has the name %q at %s", d.Name, serversText(rest))
		}
	}

	// The deletion is done, so a failure to list the drains is none of the command.
	drains, _ := Undrainable(ctx, client)
	var stale []ipvs.Drain
	for _, one := range drains {
		if d := one.Drain; m.Servers.Has(netip.AddrPortFrom(d.Address, d.Port)) {
			stale = append(stale, d)
		}
	}
	if len(stale) > 0 {
		note("%s stays drained, so a later server in its place would get no connections; to end that, run: %s",
			cmp.Or(m.Name, serversText(m.Servers)), machine.UndrainCommands(stale, session.ClusterFlags(cmd)))
	}
}
