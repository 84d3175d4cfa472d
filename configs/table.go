package configs

import (
	"errors"
	"fmt"
	"math"
	"net/netip"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/ipvs-ha/ipvs-ha/internal/source"
	"github.com/ipvs-ha/ipvs-ha/internal/typed"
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
		{name: "sync", read: switched(func(f *file, path string, n *yaml.Node) {
			doc.Sync = &ipvs.Sync{}
			enabled := true
			f.keys(n, path, syncKeys(doc.Sync, &enabled))
			doc.Sync.Disabled = !enabled
		}, "{enabled: false}", "{}")},
		{name: "timeouts", read: func(f *file, path string, n *yaml.Node) {
			doc.Timeouts = &ipvs.Timeouts{}
			f.keys(n, path, timeoutKeys(doc.Timeouts))
		}},
		{name: "persistent_clients", read: unmarshal(&doc.PersistentClients)},
		{name: "vips", read: func(f *file, path string, n *yaml.Node) {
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
		}},
		{name: "groups", read: groups(&doc.Groups)},
		{name: "checks", read: checks(&doc.Checks)},
		{name: "services", read: services(&doc.Services)},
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
		{name: "enabled", read: boolean(enabled)},
		{name: "id", read: number(&s.ID, 1, 255)},
		{name: "group", read: address(&s.Group, nil)},
		{name: "group6", read: address(&s.Group6, nil)},
		{name: "port", read: number(&s.Port, 1, 65535)},
		{name: "ttl", read: number(&s.TTL, 1, 255)},
		{name: "maxlen", read: number(&s.MaxLen, 0, math.MaxInt32)},
		{name: "transport", read: unmarshal(&s.Transport)},
		{name: "prompt", read: negated((*ipvs.Negated)(&s.NoPrompt))},
	}
}

func timeoutKeys(t *ipvs.Timeouts) []key {
	return []key{
		{name: "tcp", read: unmarshal(&t.TCP)},
		{name: "tcp_fin", read: unmarshal(&t.TCPFin)},
		{name: "udp", read: unmarshal(&t.UDP)},
	}
}

func serviceKeys(s *ipvs.Service) []key {
	keys := []key{
		{name: "service", read: unmarshal(&s.Key)},
		{name: "name", read: prose(&s.Name)},
		{name: "comment", read: prose(&s.Comment)},
		{name: "vip", read: negated(&s.NoVIP)},
		{name: "scheduler", read: taking(schedulers, scalar(func(name string) error {
			if s.Scheduler = strings.ToLower(name); name == "" {
				return errors.New("is empty; omit the key to use " + ipvs.DefaultScheduler)
			}
			return nil
		}))},
		{name: "persistence.timeout", read: taking(formsOf(&s.Persistence.Timeout), scalar(func(text string) error {
			if err := typed.Unmarshal(&s.Persistence.Timeout, text); err != nil {
				return err
			}
			if s.Persistence.Timeout == 0 { // 0 would disable persistence
				return fmt.Errorf("%s is not from 1s to %s; omit persistence to disable it", text, ipvs.MaxTimeout)
			}
			return nil
		}))},
		{name: "persistence.netmask", read: scalar(func(text string) (err error) {
			s.Persistence.Netmask, err = typed.Netmask(text)
			return err
		})},
		{name: "persistence.prefix", read: number(&s.Persistence.Prefix, 1, 128)},
		{name: "persistence.engine", read: cased(&s.Persistence.Engine, strings.ToLower)},
		{name: "flags", read: list(func(int) reader {
			return taking(flagNames, scalar(func(name string) error {
				flag, err := typed.Flag(name)
				s.Flags |= flag
				return err
			}))
		})},
		{name: "snat", read: snat(&s.SNAT)},
		{name: "checks", read: checkNames(&s.Checks)},
	}
	keys = append(keys, healthKeys(&s.Health)...)
	keys = append(keys, key{name: "delete_delay", read: orOff(unmarshal(&s.DeleteDelay), "5m")})
	ofService := func(d *ipvs.Destination) []key { return destinationKeys(d, &s.Key) }
	fresh := ipvs.DefaultDestination
	fresh.Forward = unwritten
	return append(keys, key{name: "destinations", read: mappings(&s.Destinations, fresh, "address", ofService)})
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
		{name: "address", read: scalar(func(s string) (err error) {
			d.Addr, err = typed.Server(s, service.Port)
			return err
		})},
		{name: "name", read: prose(&d.Name)},
		{name: "comment", read: prose(&d.Comment)},
		{name: "forward", read: unmarshal(&d.Forward)},
		{name: "weight", read: number(&d.Weight, 0, math.MaxInt32)},
		{name: "upper", read: number(&d.Upper, 0, math.MaxInt32)},
		{name: "lower", read: number(&d.Lower, 0, math.MaxInt32)},
		{name: "tunnel.type", read: unmarshal(&d.Tunnel.Type)},
		{name: "tunnel.port", read: number(&d.Tunnel.Port, 1, 65535)},
		{name: "tunnel.checksum", read: unmarshal(&d.Tunnel.Checksum)},
		{name: "checks", read: checkNames(&d.Checks)},
		{name: "backup", read: boolean(&d.Backup)},
	}
}
