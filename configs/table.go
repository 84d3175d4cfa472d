package configs

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"net/netip"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/ipvs-ha/ipvs-ha/internal/text/source"
	"github.com/ipvs-ha/ipvs-ha/internal/text/typed"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// ParseTable parses a table file in YAML or JSON. name is the file's name in errors. The document is
// valid: its Table method returns no error. The error joins one *source.Error for each mistake and
// matches ipvs.ErrInvalid.
//
// The file is the whole table. The key "services" is required, so that an empty or truncated file
// does not delete all services.
func ParseTable(data []byte, name string) (ipvs.Document, error) {
	f, err := parse(name, data, new(tally))
	if err != nil {
		return ipvs.Document{}, err
	}
	var doc ipvs.Document
	if f.root != nil {
		f.keys(f.root, "", tableKeys(&doc))
	}
	if len(f.errs) == 0 && !f.has("services") {
		f.failf("services", "is missing; %s", required["services"])
	}
	// The rules apply only to a document without mistakes.
	if len(f.errs) == 0 {
		_, err := doc.Table()
		f.addFieldErrors("", err)
	}
	if err := source.Join(f.errs); err != nil {
		return ipvs.Document{}, err
	}
	return doc, nil
}

func tableKeys(doc *ipvs.Document) []key {
	return []key{
		{
			name: "sync", secrecy: Public,
			meaning: "The settings of connection sync.",
			read: switched(func(f *file, path string, n *yaml.Node) {
				doc.Sync = &ipvs.Sync{}
				enabled := true
				f.keys(n, path, syncKeys(doc.Sync, &enabled))
				doc.Sync.Disabled = !enabled
			}, "{enabled: false}", "{}"),
		},
		{
			name: "timeouts", secrecy: Public,
			meaning: "How long IPVS remembers an idle connection. Each timeout can be up to 24 days.",
			read: func(f *file, path string, n *yaml.Node) {
				doc.Timeouts = &ipvs.Timeouts{}
				f.keys(n, path, timeoutKeys(doc.Timeouts))
			},
		},
		{name: "persistent_clients", read: unmarshal(&doc.PersistentClients), secrecy: Public, meaning: "What happens to a persistent client when its real server is drained, has weight 0, or is within its `delete_delay`. With `move`, the client's next connection goes to another server. With `stay`, the client keeps its server, and only new clients go elsewhere. Default: move."},
		{
			name: "vips", secrecy: Public,
			meaning: "The list of VIPs in the group `default`. With `auto` instead of a list, the address of each service becomes such a VIP, unless it is link-local, loopback or in another group. Default: auto.",
			read: func(f *file, path string, n *yaml.Node) {
				doc.VIPs = &ipvs.VIPs{}
				switch n.Kind {
				case yaml.ScalarNode:
					unmarshal(doc.VIPs)(f, path, n)
				case yaml.SequenceNode:
					doc.VIPs.Listed = true
					mappings(&doc.VIPs.List, ipvs.VIP{}, "address", vipKeys)(f, path, n)
				default:
					f.failAt(n, path, "want auto or a list, not "+kind(n))
				}
			},
		},
		{name: "groups", read: groups(&doc.Groups), secrecy: Public, meaning: "The groups of VIPs other than `default`, by name. The names of groups and of health checks consist of a-z, 0-9, `.`, `_` and `-`."},
		{name: "checks", read: checks(&doc.Checks), secrecy: Public, meaning: "The definitions of health checks, by name."},
		{name: "services", read: services(&doc.Services), secrecy: Public, meaning: "The list of services. This key is required. For a table without services, write `[]`."},
	}
}

// unwritten is the forwarding method of a destination until its service has been read, because snat may follow it.
const unwritten ipvs.Forward = math.MaxUint32

func services(to *[]ipvs.Service) reader {
	read := mappings(to, ipvs.Service{}, "service", serviceKeys)
	return func(f *file, path string, n *yaml.Node) {
		read(f, path, n)
		for _, s := range *to {
			for i, d := range s.Destinations {
				if d.Forward == unwritten {
					s.Destinations[i].Forward = s.DefaultForward()
				}
			}
		}
	}
}

func syncKeys(s *ipvs.Sync, enabled *bool) []key {
	return []key{
		{name: "enabled", read: boolean(enabled), secrecy: Public, meaning: "Whether connections are synced. You must set `false` if an IPv4 service has an IPv6 real server, or the reverse. Default: true."},
		{name: "id", read: number(&s.ID, 1, 255), secrecy: Public, meaning: "The id that marks this cluster's sync messages, from 1 to 255. Clusters on the same network need different ids. Default: derived from the cluster's name."},
		{name: "group", read: address(&s.Group, nil), secrecy: Public, meaning: "The IPv4 multicast address to which sync messages are sent. Default: 224.0.0.81."},
		{name: "group6", read: address(&s.Group6, nil), secrecy: Public, meaning: "An IPv6 multicast address to which sync messages are sent, instead of the IPv4 address in `sync.group`."},
		{name: "port", read: number(&s.Port, 1, 65535), secrecy: Public, meaning: "The UDP port of multicast sync messages. Default: 8848."},
		{name: "ttl", read: number(&s.TTL, 1, 255), secrecy: Public, meaning: "The TTL or hop limit of multicast sync messages. Default: 1."},
		{name: "maxlen", read: number(&s.MaxLen, 0, math.MaxInt32), secrecy: Public, meaning: "The maximum size of a sync message, from 1024 to 9188 bytes. Default: 1232 for multicast, which fits an MTU of 1280."},
		{name: "transport", read: unmarshal(&s.Transport), secrecy: Public, meaning: "How sync messages reach the standbys: over the cluster port (`cluster`) or by `multicast`. With `auto`, directors use multicast if their configuration has `sync.interface` and the multicast arrives. Default: auto."},
		{name: "prompt", read: negated((*ipvs.Negated)(&s.NoPrompt)), secrecy: Public, meaning: "With `true`, new connections reach the standbys at once. With `false`, they may take up to 3 s, and a failover in that time breaks them. Default: true."},
	}
}

func timeoutKeys(t *ipvs.Timeouts) []key {
	return []key{
		{name: "tcp", read: unmarshal(&t.TCP), secrecy: Public, meaning: "The idle timeout of established TCP connections. A session that is idle for longer breaks. Default: the kernel's, 15m."},
		{name: "tcp_fin", read: unmarshal(&t.TCPFin), secrecy: Public, meaning: "The idle timeout of TCP connections after a FIN. Default: the kernel's, 2m."},
		{name: "udp", read: unmarshal(&t.UDP), secrecy: Public, meaning: "The idle timeout of UDP flows. Default: the kernel's, 5m."},
	}
}

func serviceKeys(s *ipvs.Service) []key {
	keys := []key{
		{name: "service", read: unmarshal(&s.Key), secrecy: Public, meaning: "The traffic that the service balances. Write `tcp://ADDRESS:PORT`, or the same with `udp` or `sctp`. Port 0 stands for all ports, and requires persistence. For several ports, write a port list such as `tcp+udp://ADDRESS:53,7000-7009`. For packets with a firewall mark, write `fwmark://MARK` (IPv4) or `fwmark6://MARK` (IPv6)."},
		{name: "name", read: prose(&s.Name), secrecy: Public, meaning: "A name that commands accept instead of the service's address."},
		{name: "comment", read: prose(&s.Comment), secrecy: Private, meaning: "Any text, for your own notes."},
		{name: "vip", read: negated(&s.NoVIP), secrecy: Public, meaning: "With `false`, this service does not make its address a VIP when the table has `vips: auto`. Default: true."},
		{
			name: "scheduler", secrecy: Public,
			meaning: "The IPVS scheduler that chooses a real server for each new connection: dh, fo, lblc, lblcr, lc, mh, nq, ovf, rr, sed, sh, twos, wlc or wrr. Default: wlc.",
			read: taking(schedulers, scalar(func(name string) error {
				if s.Scheduler = strings.ToLower(name); name == "" {
					return errors.New("is empty; omit the key to use " + ipvs.DefaultScheduler)
				}
				return nil
			})),
		},
		{name: "persistence", meaning: "Keeps a client with its server. Needs timeout."},
		{
			name: "persistence.timeout", secrecy: Public,
			meaning: "Turns on persistence, which sends a client's new connections to the server that it used before. The value says how long IPVS remembers that server, from 1s to 31 days.",
			read: taking(formsOf(&s.Persistence.Timeout), scalar(func(text string) error {
				if err := typed.Unmarshal(&s.Persistence.Timeout, text); err != nil {
					return err
				}
				if s.Persistence.Timeout == 0 { // 0 would disable persistence
					return fmt.Errorf("%s is not from 1s to %s; omit persistence to disable it", text, ipvs.MaxTimeout)
				}
				return nil
			})),
		},
		{
			name: "persistence.netmask", secrecy: Public,
			meaning: "IPv4 clients that are in the same network under this netmask are treated as one client, and so get the same server. Default: 255.255.255.255.",
			read: scalar(func(text string) (err error) {
				s.Persistence.Netmask, err = typed.Netmask(text)
				return err
			}),
		},
		{name: "persistence.prefix", read: number(&s.Persistence.Prefix, 1, 128), secrecy: Public, meaning: "IPv6 clients that share a prefix of this length are treated as one client, and so get the same server. Default: 128."},
		{name: "persistence.engine", read: cased(&s.Persistence.Engine, strings.ToLower), secrecy: Public, meaning: "The IPVS persistence engine. The only one is `sip`, which keeps each SIP call on one server, and requires a UDP service."},
		{
			name: "flags", secrecy: Public,
			meaning: "A list of IPVS flags. `one-packet` schedules each UDP datagram separately. The others are scheduler flags, as in `ipvsadm --sched-flags`: `sh-fallback`, `sh-port`, `mh-fallback`, `mh-port`, and `flag-1` to `flag-3`.",
			read: list(func(int) reader {
				return taking(flagNames, scalar(func(name string) error {
					flag, err := typed.Flag(name)
					s.Flags |= flag
					return err
				}))
			}),
		},
		{name: "snat", read: snat(&s.SNAT), secrecy: Public, meaning: "Turns on source NAT, and gives the address that the real servers see instead of the client's. Write `auto` for the service's own address, or list up to 64 VIPs to use as source addresses. Default: off."},
		{name: "checks", read: checkNames(&s.Checks), secrecy: Public, meaning: "The names of the health checks that each real server must pass. You can use `tcp` and `ping` without defining them."},
	}
	keys = append(keys, healthKeys(&s.Health)...)
	keys = append(keys, key{name: "delete_delay", read: deleteDelay(&s.DeleteDelay), secrecy: Public, meaning: "How long a real server keeps its open connections after you have deleted it, up to 31 days. 0 cuts them at once, and is the only value for the scheduler dh. Default: 5m for TCP connections, [with exceptions](servers.md#deleted-servers)."})
	ofService := func(d *ipvs.Destination) []key { return destinationKeys(d, &s.Key) }
	fresh := ipvs.DefaultDestination
	fresh.Forward = unwritten
	return append(keys, key{name: "destinations", read: mappings(&s.Destinations, fresh, "address", ofService), secrecy: Public, meaning: "The list of real servers, each as an address or as a mapping of keys."})
}

// deleteDelay reads a duration, or a word for false. A zero that is spelled out becomes ipvs.NoDelay.
func deleteDelay(to *ipvs.Seconds) reader {
	read := orOff(unmarshal(to), "5m")
	return func(f *file, path string, n *yaml.Node) {
		read(f, path, n)
		*to = cmp.Or(*to, ipvs.NoDelay)
	}
}

// snat reads a list of addresses, or a single value of typed.SNAT.
func snat(to *ipvs.SNAT) reader {
	single := taking(sources, scalar(func(s string) (err error) {
		*to, err = typed.SNAT(s)
		return err
	}))
	return func(f *file, path string, n *yaml.Node) {
		switch n.Kind {
		case yaml.ScalarNode:
			single(f, path, n)
		case yaml.SequenceNode:
			var addresses []netip.Addr
			before := len(f.errs)
			item := likeVIP(scalar(func(s string) error {
				more, err := typed.Sources(s)
				addresses = append(addresses, more...)
				return err
			}))
			list(func(int) reader { return item })(f, path, n)
			var err error
			if *to, err = ipvs.SNATFrom(addresses...); err != nil && len(f.errs) == before {
				f.failAt(n, path, err.Error())
			}
		default:
			f.failAt(n, path, "want auto or a list of VIPs, such as [10.9.0.101], not "+kind(n))
		}
	}
}

func destinationKeys(d *ipvs.Destination, service *ipvs.ServiceKey) []key {
	return []key{
		{
			name: "address", secrecy: Public,
			meaning: "The server's address, as ADDRESS, ADDRESS:PORT, or [IPv6]:PORT in quotes. The port may differ from the service's port only with `forward: masq`.",
			read: scalar(func(s string) (err error) {
				d.Addr, err = typed.Server(s, service.Port)
				return err
			}),
		},
		{name: "name", read: prose(&d.Name), secrecy: Public, meaning: "A name that commands accept instead of the server's address."},
		{name: "comment", read: prose(&d.Comment), secrecy: Private, meaning: "Any text, for your own notes."},
		{name: "forward", read: unmarshal(&d.Forward), secrecy: Public, meaning: "The forwarding method: `masq` (NAT), `droute` (direct routing) or `tunnel`. Default: masq if the service has `snat`, otherwise droute."},
		{name: "weight", read: number(&d.Weight, 0, math.MaxInt32), secrecy: Public, meaning: "The server's share of new connections, relative to the weights of the other servers. With 0, the server gets no new connections. Default: 1."},
		{name: "upper", read: number(&d.Upper, 0, math.MaxInt32), secrecy: Public, meaning: "Once the server has this many connections, it gets no new ones. By default, a closed TCP connection still counts for two minutes, and an idle UDP flow for five. Default: no limit."},
		{name: "lower", read: number(&d.Lower, 0, math.MaxInt32), secrecy: Public, meaning: "A server that has reached `upper` gets new connections again when it has fewer connections than this. Default: three quarters of `upper`."},
		{name: "tunnel", meaning: "The encapsulation for forward: tunnel."},
		{name: "tunnel.type", read: unmarshal(&d.Tunnel.Type), secrecy: Public, meaning: "The encapsulation that `forward: tunnel` uses: `ipip`, `gue` or `gre`. Default: ipip."},
		{name: "tunnel.port", read: number(&d.Tunnel.Port, 1, 65535), secrecy: Public, meaning: "The UDP port on which the server receives the packets of a `gue` tunnel."},
		{name: "tunnel.checksum", read: unmarshal(&d.Tunnel.Checksum), secrecy: Public, meaning: "The checksum of tunnel packets. `nocsum` adds none, `csum` adds one to `gue` or `gre` packets, and `remcsum` uses remote checksum offload with `gue`. Default: nocsum."},
		{name: "checks", read: checkNames(&d.Checks), secrecy: Public, meaning: "The health checks for this server, which replace the checks of its service. With `[]`, the server is not checked."},
		{name: "backup", read: boolean(&d.Backup), secrecy: Public, meaning: "With `true`, this is a backup server. Backup servers get connections only while the service is below its quorum, or while none of its ordinary servers is healthy. Default: false."},
	}
}
