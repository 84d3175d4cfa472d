package table

import (
	"context"
	"fmt"
	"net/netip"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// maxReads is high because many commands may run at once, and only one of them wins each round.
const maxReads = 100

// rereading calls edit, which reads the table and changes it, again while another writer comes in between.
func rereading(o *session.Options, cmd *cobra.Command, edit func(context.Context, *apiclient.Client) error) error {
	return o.WithClient(cmd, func(ctx context.Context, client *apiclient.Client) error {
		for try := 1; ; try++ {
			if err := edit(ctx, client); api.KindOf(err) != api.Conflict || try == maxReads {
				return err
			}
		}
	})
}

// changeTable reads the service that text names, calls change for the edit, and commits the edit. If the edit
// keeps settings that were read, edit commits it only if the table has not changed since.
func changeTable(o *session.Options, cmd *cobra.Command, text string, change func(ipvs.Service) (ipvs.Change, error)) error {
	return rereading(o, cmd, func(ctx context.Context, client *apiclient.Client) error {
		service, revision, err := readService(ctx, o, client, text)
		if err != nil {
			return err
		}
		c, err := change(service)
		if err != nil {
			return err
		}
		w := api.Write{Changes: []ipvs.Change{c}}
		if c.Op == ipvs.SetDestination {
			w.IfRevision = &revision
		}
		return o.WriteWith(ctx, cmd, client, w, describe(c, service))
	})
}

// readService returns the service that text names, and the table's revision.
func readService(ctx context.Context, o *session.Options, client *apiclient.Client, text string) (ipvs.Service, uint64, error) {
	key, err := o.ServiceKey(ctx, client, text)
	if err != nil {
		return ipvs.Service{}, 0, err
	}
	return client.Service(ctx, key)
}

// describe returns the object of c and its changed settings. before is the service as it was
// read for an edit.
func describe(c ipvs.Change, before ipvs.Service) string {
	switch c.Op {
	case ipvs.DeleteService:
		return deleted(before)
	case ipvs.AddDestination:
		return fmt.Sprintf("%s %s added", c.Key, c.Destination.Addr)
	case ipvs.DeleteDestination:
		return fmt.Sprintf("%s %s deleted", c.Key, c.Address)
	case ipvs.SetDestination:
		d, _ := before.Destination(c.Destination.Addr)
		return fmt.Sprintf("%s %s: %s", c.Key, c.Destination.Addr, impact.ChangedFields(d, *c.Destination))
	}
	return c.String()
}

// deleted names a deleted service and its destinations.
func deleted(s ipvs.Service) string {
	text := s.Key.String()
	if s.Name != "" {
		text += fmt.Sprintf(" (%s)", s.Name)
	}
	return text + " deleted" + withDestinations(s.Destinations)
}

// withDestinations names the destinations of an added or deleted service.
func withDestinations(list []ipvs.Destination) string {
	if len(list) == 0 {
		return ""
	}
	var addresses []netip.AddrPort
	for _, d := range list {
		addresses = append(addresses, d.Addr)
	}
	return ", with " + session.JoinFirst(addresses, len(addresses))
}
