package table

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net/netip"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
	"github.com/ipvs-ha/ipvs-ha/internal/text/typed"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

const namingDestinations = `SERVICE is the service's key or its name. DESTINATION is ADDRESS:PORT or, if only one
destination of the service has it, an address or a name.`

const deletingDestinations = `Delete a destination. Its TCP connections continue for five minutes, or for the service's
delete_delay. They get no such default if the server fails its checks, if the service has
when_down: remove, or if only newer servers remain, as after the switchover of a database.
A warning counts the connections that break.`

const deletingMachines = `Without SERVICE, a name or an address stands for what a drain of it would cover. The command
deletes that from all services in one revision, unless a service would be left empty.`

// DestinationCommand returns the command ipvs-ha destination.
func DestinationCommand(o *session.Options) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "destination",
		Aliases: []string{"server"},
		Short:   "List, add, change, delete or drain real servers (also: ipvs-ha server)",
		Args:    cobra.NoArgs,
		RunE:    session.RequireSubcommand,
	}
	var addFlags, setFlags destinationFlags
	var like string
	add := &cobra.Command{
		Use:   "add SERVICE ADDRESS[:PORT]",
		Short: "Add a destination to a virtual service, or a machine to all services of another",
		Long: `Add a destination to a virtual service. It gets the forwarding method, the tunnel options and
the port that the other servers have, unless you give them. If those servers differ, you must.
A regular server is compared with the regular ones, and a backup with all.

The first server gets the service's port, and droute, or masq if the service has snat.

With --like, the arguments are instead the addresses of a new machine, one for each family that
the model has. In one revision, each service of the model gets the new machine, with the model's
port and settings, but without its name and comment. Other flags change those settings.`,
		Example: `  ipvs-ha destination add tcp://10.9.0.100:80 10.9.0.21:80 --weight 2
  ipvs-ha destination add tcp://10.9.0.100:80 10.9.0.22:8080 --forward masq
  ipvs-ha destination add web 10.9.0.29 --name sorry --backup
  ipvs-ha destination add --like rs1 --name rs3 10.9.0.23 2001:db8::23`,
		Args: func(cmd *cobra.Command, args []string) error {
			switch {
			case !cmd.Flags().Changed("like"):
				return session.NamedArgs(cmd, args)
			case len(args) == 0:
				return errors.New("ADDRESS is missing; usage: ipvs-ha destination add --like SERVER ADDRESS [ADDRESS]")
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if cmd.Flags().Changed("like") {
				return addMachine(o, cmd, like, args, &addFlags)
			}

			d := ipvs.DefaultDestination
			if _, err := parseDestination(args[1], 0); err != nil {
				return err
			}
			if err := addFlags.change(cmd, &d); err != nil {
				return err
			}
			return o.WithClient(cmd, func(ctx context.Context, client *apiclient.Client) error {
				s, _, err := readService(ctx, o, client, args[0])
				if err != nil {
					return err
				}

				if d.Addr, err = parseDestination(args[1], s.Key.Port); err != nil {
					return err
				}
				if err := reachLikeOthers(&s, &d, args[1], cmd.Flags().Changed); err != nil {
					return err
				}

				// The write has no condition, so that many hosts can add themselves at once.
				c := ipvs.Change{Op: ipvs.AddDestination, Key: s.Key, Destination: &d}
				return o.WriteWith(ctx, cmd, client, api.Write{Changes: []ipvs.Change{c}}, describe(c, s))
			})
		},
	}
	addFlags.add(add)
	add.Flags().StringVar(&like, "like", "", "add a machine to all services of this `server`, by its name or address")
	for _, inherited := range []string{"forward", "tunnel-type", "tunnel-checksum"} {
		add.Flag(inherited).DefValue = ""
	}
	set := &cobra.Command{
		Use:   "set SERVICE DESTINATION",
		Short: "Change the given settings of a destination",
		Long:  "Change the given settings of a destination.\n\n" + namingDestinations,
		Example: `  ipvs-ha destination set tcp://10.9.0.100:80 10.9.0.21:80 --weight 0
  ipvs-ha destination set web 10.9.0.21 --weight 0`,
		Args: session.NamedArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			return changeTable(o, cmd, args[0], func(s ipvs.Service) (ipvs.Change, error) {
				d, err := findDestination(s, args[1])
				if err == nil {
					err = setFlags.change(cmd, &d)
				}
				return ipvs.Change{Op: ipvs.SetDestination, Key: s.Key, Destination: &d}, err
			})
		},
	}
	setFlags.add(set)
	session.HideDefaults(set.Flags())
	del := &cobra.Command{
		Use:   "delete [SERVICE] DESTINATION",
		Short: "Delete a destination, or a machine from all services",
		Long:  deletingDestinations + "\n\n" + namingDestinations + "\n\n" + deletingMachines,
		Example: `  ipvs-ha destination delete web 10.9.0.21
  ipvs-ha destination delete rs1`,
		Args: session.NamedArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 1 {
				return deleteMachine(o, cmd, args[0])
			}
			return changeTable(o, cmd, args[0], func(s ipvs.Service) (ipvs.Change, error) {
				d, err := findDestination(s, args[1])
				return ipvs.Change{Op: ipvs.DeleteDestination, Key: s.Key, Address: d.Addr}, err
			})
		},
	}
	for _, c := range []*cobra.Command{add, set, del} {
		session.ChangeFlags(c, o)
	}
	session.NowFlag(del, o)
	cmd.AddCommand(listDestinationsCommand(o), add, set, del, drainServerCommand(o), undrainServerCommand(o), drainedServersCommand(o))
	return cmd
}

// parseDestination reads ADDRESS:PORT, or an address alone, which gets port.
func parseDestination(arg string, port uint16) (netip.AddrPort, error) {
	addr, err := typed.Server(arg, port)
	if err != nil {
		return addr, session.Usagef("destination %w", err)
	}
	if err := ipvs.CheckUnicast(addr.Addr()); err != nil {
		return addr, session.Usagef("destination %q: %w", arg, err)
	}
	return addr, nil
}

// destinationFlags are the flags for the settings of a destination.
type destinationFlags struct {
	forward, tunnelType, tunnelChecksum, name, comment string
	weight, upper, lower                               int32
	tunnelPort                                         uint16
	backup                                             bool
	checks                                             []string
}

func (f *destinationFlags) add(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&f.forward, "forward", "droute", "forwarding method: masq (or nat), droute (dr) or tunnel (tun)")
	session.NumberFlag(flags, &f.weight, "weight", "w", 1, 0, math.MaxInt32, "weight, 0 to 2147483647; a destination with weight 0 gets no new connections")
	session.NumberFlag(flags, &f.upper, "upper", "x", 0, 0, math.MaxInt32, "stop sending new connections at this many, of which closed ones count for two more minutes; 0 means no limit and resets --lower")
	session.NumberFlag(flags, &f.lower, "lower", "y", 0, 0, math.MaxInt32, "send new connections again below this many, counted like --upper; requires --upper; 0 means 3/4 of --upper")
	flags.StringVar(&f.tunnelType, "tunnel-type", "ipip", "tunnel type: ipip, gue or gre")
	session.NumberFlag(flags, &f.tunnelPort, "tunnel-port", "", 0, 0, math.MaxUint16, "UDP port of a gue tunnel, 1 to 65535")
	flags.StringVar(&f.tunnelChecksum, "tunnel-checksum", "nocsum", "tunnel checksum: nocsum, csum (gue, gre) or remcsum (gue)")
	flags.BoolVar(&f.backup, "backup", false, "use this server only if the others are down")
	flags.StringSliceVar(&f.checks, "checks", nil, "health `checks`, separated by commas: tcp, ping, or names from the table's checks; empty: those of the service")
	flags.StringVar(&f.name, "name", "", "name of the machine, at most 64 bytes")
	flags.StringVar(&f.comment, "comment", "", "comment, at most 256 bytes")
}

// change sets the fields of d whose flags are on the command line. A new forwarding method
// other than tunnel resets the tunnel options.
func (f *destinationFlags) change(cmd *cobra.Command, d *ipvs.Destination) error {
	given := cmd.Flags().Changed
	if given("forward") {
		if err := typed.Unmarshal(&d.Forward, f.forward); err != nil {
			return session.Usagef("--forward: %w", err)
		}
		if d.Forward != ipvs.Tunnel {
			d.Tunnel = ipvs.TunnelOptions{}
		}
	}
	if given("tunnel-type") {
		if err := typed.Unmarshal(&d.Tunnel.Type, f.tunnelType); err != nil {
			return session.Usagef("--tunnel-type: %w", err)
		}
	}
	if given("tunnel-checksum") {
		if err := typed.Unmarshal(&d.Tunnel.Checksum, f.tunnelChecksum); err != nil {
			return session.Usagef("--tunnel-checksum: %w", err)
		}
	}
	if given("tunnel-port") {
		d.Tunnel.Port = f.tunnelPort
	}
	if given("weight") {
		d.Weight = f.weight
	}
	if given("upper") {
		d.Upper = f.upper
		if d.Upper == 0 && !given("lower") { // the kernel refuses a lower limit without an upper one
			d.Lower = 0
		}
	}
	if given("lower") {
		d.Lower = f.lower
	}
	if given("backup") {
		d.Backup = f.backup
	}
	if err := changeChecks(cmd, f.checks, &d.Checks); err != nil {
		return err
	}
	return changeTexts(cmd, f.name, f.comment, &d.Name, &d.Comment)
}

// changeTexts sets the name and the comment whose flags are on the command line.
func changeTexts(cmd *cobra.Command, name, comment string, toName, toComment *string) error {
	for _, t := range []struct {
		flag, text string
		limit      int
		to         *string
	}{{"name", name, ipvs.MaxName, toName}, {"comment", comment, ipvs.MaxComment, toComment}} {
		if !cmd.Flags().Changed(t.flag) {
			continue
		}
		if err := ipvs.CheckText(t.text, t.limit); err != nil {
			return session.Usagef("--%s %w", t.flag, err)
		}
		*t.to = t.text
	}
	return nil
}

// findDestination returns the destination of s that text names by ADDRESS:PORT, by its address or by its
// name.
func findDestination(s ipvs.Service, text string) (ipvs.Destination, error) {
	var found []ipvs.Destination
	for _, d := range s.Destinations {
		if names(text, d) {
			found = append(found, d)
		}
	}
	switch len(found) {
	case 0:
		return ipvs.Destination{}, fmt.Errorf("%s: no destination %s", s.Key, text)
	case 1:
		return found[0], nil
	}
	return ipvs.Destination{}, fmt.Errorf("%s: %s is the name or address of %d destinations; use ADDRESS:PORT", s.Key, text, len(found))
}

// names reports whether text names d by ADDRESS:PORT, by its address or by its name.
func names(text string, d ipvs.Destination) bool {
	if addr, err := typed.AddrPort(text); err == nil {
		return addr == d.Addr
	}
	if addr, err := typed.Addr(text); err == nil {
		return addr == d.Addr.Addr()
	}
	return text != "" && text == d.Name
}
