package table

import (
	"net/netip"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
	"github.com/ipvs-ha/ipvs-ha/internal/text/typed"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// ServiceCommand returns the command ipvs-ha service.
func ServiceCommand(o *session.Options) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "service",
		Short: "Show, add, change or delete virtual services",
		Args:  cobra.NoArgs,
		RunE:  session.RequireSubcommand,
	}
	add, set := addServiceCommand(o), setServiceCommand(o)
	del := &cobra.Command{
		Use:     "delete SERVICE",
		Short:   "Delete a virtual service and its destinations",
		Example: "  ipvs-ha service delete web",
		Args:    session.NamedArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			var key ipvs.ServiceKey
			err := changeTable(o, cmd, args[0], func(s ipvs.Service) (ipvs.Change, error) {
				key = s.Key
				return ipvs.Change{Op: ipvs.DeleteService, Key: key}, nil
			})
			if err == nil && key.FWMark == 0 {
				noteUnusedVIP(o, cmd, key.Addr)
			}
			return err
		},
	}
	for _, c := range []*cobra.Command{add, set, del} {
		session.ChangeFlags(c, o)
	}
	session.NowFlag(set, o)
	cmd.AddCommand(listServicesCommand(o), showServiceCommand(o), add, set, del)
	return cmd
}

const serviceForms = `SERVICE has one of these forms. Write IPv6 addresses in brackets: [2001:db8::100]:80.
  tcp://ADDRESS:PORT   udp://ADDRESS:PORT   sctp://ADDRESS:PORT
  fwmark://MARK (IPv4 packets)              fwmark6://MARK (IPv6 packets)
  tcp://ADDRESS:80,443   udp://ADDRESS:7000-7009   tcp+udp://ADDRESS:53   (port lists)`

// changeChecks sets checks if --checks is on the command line.
func changeChecks(cmd *cobra.Command, names []string, checks *ipvs.CheckNames) error {
	if !cmd.Flags().Changed("checks") {
		return nil
	}
	*checks = ""
	for _, name := range names {
		name = strings.TrimSpace(name)
		if err := ipvs.CheckCheckName(name); err != nil {
			return session.Usagef("--checks: %w", err)
		}
		*checks = ipvs.CheckNamesOf(append(checks.List(), name)...)
	}
	return nil
}

// serviceFlags are the flags of service add and service set.
type serviceFlags struct {
	scheduler, timeout, netmask, engine, name, comment string
	prefix                                             uint8
	snat                                               snatValue
	vip, addVIP                                        bool
	whenDown, removeAfter                              string
	flags, checks                                      []string
	servers                                            serverFlags
	check                                              checkFlags
}

func (f *serviceFlags) add(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVarP(&f.scheduler, "scheduler", "s", ipvs.DefaultScheduler, "scheduling algorithm: "+strings.Join(ipvs.Schedulers(), ", "))
	flags.StringVar(&f.timeout, "persistence-timeout", "", "persistence: send a client to the same destination for this `duration`, 1s to 744h; 0 disables persistence")
	flags.StringVar(&f.netmask, "netmask", "", "persistence: treat IPv4 clients in the same network as one client, for example 255.255.255.0; empty disables it")
	session.NumberFlag(flags, &f.prefix, "prefix", "", 0, 0, 128, "persistence: treat IPv6 clients in the same network as one client; prefix length 1 to 128, 0 disables it")
	flags.StringVar(&f.engine, "engine", "", "persistence engine: sip, or empty for none")
	flags.StringSliceVar(&f.flags, "flags", nil, "service and scheduler flags, separated by commas: one-packet, sh-fallback, sh-port, mh-fallback, mh-port, flag-1, flag-2, flag-3")
	flags.StringSliceVar(&f.checks, "checks", nil, "health `checks` of the servers, separated by commas: tcp, ping, or names from the table's checks; empty: none")
	flags.StringVar(&f.whenDown, "when-down", "auto", "what happens to a server that fails its checks: drain gives it weight 0, remove also ends its connections, auto chooses")
	flags.StringVar(&f.removeAfter, "remove-after", "", "end the connections of a server that has failed its checks for this `duration`, 1s to 24h; 0 sets no limit")
	flags.BoolVar(&f.vip, "vip", true, "false: another program provides the service's address, so it does not become a VIP")
	flags.BoolVar(&f.addVIP, "add-vip", false, "make the service's address, and those of --snat, VIPs in the same change, unless they are already")
	flags.VarPF(&f.snat, "snat", "", "source NAT: the servers get masq, see the service's address instead of the client's, and need no preparation; also --snat=auto, --snat=off, or up to 64 VIPs as --snat=A,B").NoOptDefVal = "true"
	session.MarkCommaList(flags, "snat")
	flags.StringVar(&f.name, "name", "", "display name, at most 64 bytes")
	flags.StringVar(&f.comment, "comment", "", "comment, at most 256 bytes")
	f.servers.add(cmd)
	f.check.add(cmd)
}

// changeHealth sets the fields of h whose flags are on the command line.
func (f *serviceFlags) changeHealth(cmd *cobra.Command, h *ipvs.Health) (err error) {
	if cmd.Flags().Changed("when-down") {
		if err := h.WhenDown.UnmarshalText([]byte(strings.ToLower(f.whenDown))); err != nil {
			return session.Usagef("--when-down: %w", err)
		}
	}

	switch {
	case !cmd.Flags().Changed("remove-after"):
	case typed.Off(f.removeAfter):
		h.RemoveAfter = 0
	default:
		h.RemoveAfter, err = typed.Seconds(f.removeAfter)
	}
	if err != nil {
		return session.Usagef("--remove-after: %w", err)
	}
	return nil
}

// change sets the fields of s whose flags are on the command line, except for those of f.servers and f.check.
func (f *serviceFlags) change(cmd *cobra.Command, s *ipvs.Service) error {
	given := cmd.Flags().Changed
	f.scheduler, f.engine = strings.ToLower(f.scheduler), strings.ToLower(f.engine)
	if given("scheduler") {
		if err := ipvs.CheckScheduler(f.scheduler); err != nil {
			return session.Usagef("--scheduler: %w", err)
		}
		s.Scheduler = f.scheduler
	}
	if err := changeTexts(cmd, f.name, f.comment, &s.Name, &s.Comment); err != nil {
		return err
	}
	if err := changeChecks(cmd, f.checks, &s.Checks); err != nil {
		return err
	}
	if err := f.changeHealth(cmd, &s.Health); err != nil {
		return err
	}
	if given("vip") {
		s.NoVIP = ipvs.Negated(!f.vip)
	}
	if given("snat") && (!f.snat.keep || s.SNAT.IsZero()) {
		s.SNAT = f.snat.snat
	}
	if given("engine") {
		if f.engine != "" && f.engine != "sip" {
			return session.Usagef("--engine %q: must be sip or empty", f.engine)
		}
		s.Persistence.Engine = f.engine
	}
	if given("prefix") {
		s.Persistence.Prefix = f.prefix
	}
	if given("netmask") {
		s.Persistence.Netmask = netip.Addr{}
		if f.netmask != "" {
			mask, err := typed.Netmask(f.netmask)
			if err != nil {
				return session.Usagef("--netmask %q: must be an IPv4 netmask such as 255.255.255.0", f.netmask)
			}
			if err := ipvs.CheckNetmask(mask); err != nil {
				return session.Usagef("--netmask: %w", err)
			}
			s.Persistence.Netmask = mask
		}
	}
	if given("persistence-timeout") {
		if typed.Off(f.timeout) {
			f.timeout = "0"
		}
		timeout, err := typed.Seconds(f.timeout)
		if err != nil {
			return session.Usagef("--persistence-timeout: %w", err)
		}
		if timeout > ipvs.MaxTimeout {
			return session.Usagef("--persistence-timeout: %s is longer than the limit of %s", f.timeout, ipvs.MaxTimeout)
		}
		s.Persistence.Timeout = timeout
		if timeout == 0 {
			s.Persistence = ipvs.Persistence{}
		}
	}
	if given("flags") {
		s.Flags = 0
		for _, name := range f.flags {
			flag, err := typed.Flag(strings.TrimSpace(name))
			if err != nil {
				return session.Usagef("--flags: %w", err)
			}
			s.Flags |= flag
		}
	}
	if f.addVIP {
		if !f.vip {
			return session.Usagef("--add-vip contradicts --vip=false; leave out one of them")
		}
		if err := checkCanBeVIP(s.Key); err != nil {
			return err
		}
		s.NoVIP = false
	}
	return f.check.validate(cmd)
}
