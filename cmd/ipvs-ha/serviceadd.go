package main

import (
	"context"
	"fmt"
	"hash/crc32"
	"math"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/api"
	"github.com/ipvs-ha/ipvs-ha/internal/typed"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func addServiceCommand(o *options) *cobra.Command {
	var f serviceFlags
	var servers serverFlags
	var path string
	var port uint16
	cmd := &cobra.Command{
		Use:   "add SERVICE",
		Short: "Add a virtual service, with its servers and health checks",
		Long: `Add a virtual service, with its servers and health checks, all or nothing.

` + serviceForms + `

A server is [NAME=]ADDRESS[:PORT]; without a port it gets the service's. With the default
method, droute, each server needs the VIP on lo, and must not answer ARP for it. With
--snat, a server needs nothing, but the directors need IP forwarding. The servers of a port
list have no port, so its checks must name one, as with --check-port.`,
		Example: `  sysctl -w net.ipv4.ip_forward=1   # on each director, for --snat
  ipvs-ha service add tcp://10.9.0.100:80 --name web --server 10.9.0.21,10.9.0.22 --checks tcp --snat
  ipvs-ha service add tcp://10.9.0.100:80 --server web1=10.1.0.21:8080 --forward masq --check-http /healthz
  ipvs-ha service add tcp://10.9.0.100:80,443 --server 10.9.0.21,10.9.0.22 --snat --check-port 80
  ipvs-ha service add udp://[2001:db8::100]:53 --flags one-packet
  ipvs-ha service add fwmark://7 --persistence-timeout 5m`,
		Args: serviceArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			key, err := parseService(args[0])
			if err != nil {
				return err
			}
			s := ipvs.Service{Key: key, Scheduler: ipvs.DefaultScheduler}
			if err := f.change(cmd, &s); err != nil {
				return err
			}
			destinations, err := servers.destinations(cmd, &s)
			if err != nil {
				return err
			}
			w := api.Write{Changes: []ipvs.Change{{Op: ipvs.AddService, Key: key, Service: &s}}}
			for _, d := range destinations {
				w.Changes = append(w.Changes, ipvs.Change{Op: ipvs.AddDestination, Key: key, Destination: &d})
			}
			detail := key.String() + " added" + withDestinations(destinations)
			check := ipvs.Check{Name: httpCheckName(path), Port: port, HTTP: &ipvs.HTTPCheck{Path: path}}
			switch http := cmd.Flags().Changed("check-http"); {
			case !http && port == 0:
				return o.write(cmd, w, detail)
			case !http:
				check = ipvs.Check{Name: "tcp", Port: port, TCP: &ipvs.TCPCheck{}}
			case !strings.HasPrefix(path, "/"):
				return usagef("--check-http: %q is not a path, such as /healthz", path)
			}
			others := slices.DeleteFunc(s.Checks.List(), func(name string) bool { return name == check.Name })
			if port != 0 {
				suffix := fmt.Sprint("-port-", port)
				if len(check.Name+suffix) > ipvs.MaxName {
					check.Name = fmt.Sprintf("http-%08x", crc32.ChecksumIEEE([]byte(path)))
				}
				check.Name += suffix
			}
			if err := check.Validate(); err != nil {
				return usagef("--check-http: %w", err)
			}
			s.Checks = ipvs.CheckNamesOf(append(others, check.Name)...)
			return o.writeDefining(cmd, check, w, detail)
		},
	}
	f.add(cmd)
	cmd.Flags().StringSliceVar(&servers.regular, "server", nil, "real `servers`, separated by commas")
	cmd.Flags().StringSliceVar(&servers.backups, "backup", nil, "`servers` that get connections only if the others are down")
	cmd.Flags().StringVar(&servers.forward, "forward", "droute", "forwarding method of the servers: masq (or nat), droute (dr) or tunnel (tun)")
	cmd.Flags().StringVar(&path, "check-http", "", "check the servers with a GET of this `path`, which must return a status from 200 to 299")
	numberFlag(cmd.Flags(), &port, "check-port", "", 0, 1, math.MaxUint16, "check the servers at this `port`: with --check-http, or else with a TCP connection")
	return cmd
}

// serverFlags are the flags for the destinations of a new service.
type serverFlags struct {
	regular, backups []string
	forward          string
}

// destinations returns the servers of s.
func (f *serverFlags) destinations(cmd *cobra.Command, s *ipvs.Service) (list []ipvs.Destination, err error) {
	common := ipvs.DefaultDestination
	if !cmd.Flags().Changed("forward") {
		common.Forward = s.DefaultForward()
	} else if err := typed.Unmarshal(&common.Forward, f.forward); err != nil {
		return nil, usagef("--forward: %w", err)
	}
	if !s.SNAT.IsZero() && common.Forward != ipvs.Masq {
		return nil, usagef("--snat needs masq, not %s; leave out --forward", common.Forward)
	}
	for i, text := range append(f.regular, f.backups...) {
		d := common
		d.Backup = i >= len(f.regular)
		if name, address, named := strings.Cut(text, "="); named {
			d.Name, text = strings.TrimSpace(name), address
		}
		if err := ipvs.CheckText(d.Name, ipvs.MaxName); err != nil {
			return nil, usagef("the name of server %q %w", text, err)
		}
		if d.Addr, err = parseDestination(strings.TrimSpace(text), s.Key.Port); err != nil {
			return nil, err
		}
		list = append(list, d)
	}
	for _, flag := range []string{"server", "backup", "forward"} {
		if len(list) == 0 && cmd.Flags().Changed(flag) {
			return nil, usagef("--%s has no effect without a server, such as: --server 10.9.0.21", flag)
		}
	}
	return list, nil
}

var plainPath = regexp.MustCompile(`^(/[a-z0-9._]{1,16}){1,3}$`)

// httpCheckName returns the name of the check of a path, so that services with the same path share a definition.
func httpCheckName(path string) string {
	switch {
	case path == "/":
		return "http"
	case plainPath.MatchString(path):
		return "http" + strings.ReplaceAll(path, "/", "-")
	}
	return fmt.Sprintf("http-%08x", crc32.ChecksumIEEE([]byte(path)))
}

// writeDefining commits w together with the definition of a check, unless the table has it already.
func (o *options) writeDefining(cmd *cobra.Command, check ipvs.Check, w api.Write, detail string) error {
	return o.rereading(cmd, func(ctx context.Context, client *api.Client) error {
		view, err := client.Table(ctx, false)
		if err != nil {
			return err
		}
		w := w
		w.IfRevision = &view.Revision
		if have, found := view.Table.Checks().Find(check.Name); !found {
			checks := append(ipvs.Checks{check}, view.Table.Checks()...)
			w.Changes = append([]ipvs.Change{{Op: ipvs.SetChecks, Checks: &checks}}, w.Changes...)
			return o.writeWith(ctx, cmd, client, w, detail+"; check "+check.Name+" added")
		} else if !have.Equal(check) {
			flag := "--check-http"
			if check.HTTP == nil {
				flag = "--check-port"
			}
			return fmt.Errorf("%s: the table has a different check with the name %s; to use that one, write: --checks %[2]s", flag, check.Name)
		}
		return o.writeWith(ctx, cmd, client, w, detail)
	})
}
