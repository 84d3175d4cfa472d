package servers

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/health/judge"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A survey is the state of the real servers as this director sees them, at one moment. It is
// immutable once it is published.
type survey struct {
	active   bool           // this director's results decide who gets connections
	deputy   bool           // and it is not the active director
	adopted  *ipvs.Verdicts // the verdicts at the start of the current active role
	table    ipvs.Table
	drains   ipvs.Drains
	verdicts ipvs.Verdicts
	judgedAt time.Time // the last change of verdicts
	down     map[netip.AddrPort]downServer
	faults   []fault.Fault // for status

	downInGroups map[netip.AddrPort]downServer // like down, but only from the services of anycast groups
}

// A downServer is a real server that fails its checks. Servers without a weight do not count.
type downServer struct {
	service ipvs.ServiceKey // the first of its services
	server  judge.Server
	listed  bool // a fault of each of its services includes the server
}

// surveyBatch is the number of services that a survey takes from the judge at once. The judge is busy
// with them for about a millisecond.
const surveyBatch = 200

// look fills s with the results behind its verdicts. It visits only the services that are not
// healthy. servers returns the destinations of services, as the judge describes them.
func (s *survey) look(servers func([]ipvs.ServiceKey) [][]judge.Server) {
	s.down, s.downInGroups = map[netip.AddrPort]downServer{}, map[netip.AddrPort]downServer{}
	var weak weakServices
	batch, listed := make([]ipvs.ServiceKey, 0, surveyBatch), make([]bool, 0, surveyBatch)
	flush := func() {
		for i, list := range servers(batch) {
			s.add(batch[i], list, listed[i])
		}
		batch, listed = batch[:0], listed[:0]
	}
	for v := range s.verdicts.All() {
		service := s.table.Service(v.Key)
		if service == nil { // the judge had an older table
			continue
		}
		batch, listed = append(batch, v.Key), append(listed, weak.add(service, service.Standing(v.Verdict, s.drains)))
		if len(batch) == surveyBatch {
			flush()
		}
	}
	flush()
	if s.active {
		s.faults = append(s.withExample(weak.faults()), s.downFaults()...)
	}
}

// withExample adds to the remedy of each fault of a single service one of its servers, and why that fails.
func (s *survey) withExample(faults []fault.Fault) []fault.Fault {
	for i, f := range faults {
		for _, d := range s.table.Service(f.Service).Destinations {
			if down := s.down[d.Addr]; f.More == 0 && down.service == f.Service && !down.server.New {
				faults[i].Remedy = fmt.Sprintf("repair the servers, such as %s, which is down: %s; %s", s.named(d.Addr), down.server.Reason, f.Remedy)
				break
			}
		}
	}
	return faults
}

// add adds the servers of a service that are down. listed means that a fault includes them.
func (s *survey) add(k ipvs.ServiceKey, servers []judge.Server, listed bool) {
	verdict := s.verdicts.Of(k)
	for _, server := range servers {
		if verdict.Share(server.Address) > 0 || !s.wanted(k, server.Address) {
			continue
		}
		one, found := s.down[server.Address]
		if !found {
			one = downServer{k, server, true}
		}
		one.listed = one.listed && listed
		s.down[server.Address] = one
		if _, found := s.downInGroups[server.Address]; !found && s.table.AnycastOf(k.Addr) != nil {
			s.downInGroups[server.Address] = downServer{service: k, server: server}
		}
	}
}

// servicesOf returns the destinations of services as j describes them.
func servicesOf(j *judge.Judge, keys []ipvs.ServiceKey) [][]judge.Server {
	lists := make([][]judge.Server, len(keys))
	for i, k := range keys {
		lists[i] = j.Service(k)
	}
	return lists
}

// wanted reports whether the destination gets connections while it passes its checks.
func (s *survey) wanted(k ipvs.ServiceKey, addr netip.AddrPort) bool {
	service := s.table.Service(k)
	if service == nil {
		return false
	}
	d, found := service.Destination(addr)
	return found && d.Weight > 0 && len(service.ChecksOf(d).List()) > 0 && !s.drains.Cover(k, addr)
}

// downFaults returns one fault for all servers that are down and in no other fault.
func (s *survey) downFaults() []fault.Fault {
	var list []netip.AddrPort
	for addr, one := range s.down {
		if !one.listed && !one.server.New {
			list = append(list, addr)
		}
	}
	switch len(list) {
	case 0:
		return nil
	case 1:
		return []fault.Fault{{Code: fault.ServersDown, Message: fmt.Sprintf("%s is down: %s", s.named(list[0]), s.down[list[0]].server.Reason)}}
	}
	return []fault.Fault{{Code: fault.ServersDown, Message: fmt.Sprintf("%d servers are down: %s", len(list), firstFew(list, s.named))}}
}

// named returns the address of a server that is down, with its name if it has one.
func (s *survey) named(addr netip.AddrPort) string {
	if d, _ := s.table.Service(s.down[addr].service).Destination(addr); d.Name != "" {
		return fmt.Sprintf("%s (%s)", addr, d.Name)
	}
	return addr.String()
}

// WhyDown says why the first failing server of a service fails its checks, or returns "" if the newest survey knows none.
func (c *Checker) WhyDown(key ipvs.ServiceKey) string {
	s := c.newest.Load()
	if s == nil {
		return ""
	}

	for _, share := range s.verdicts.Of(key).Shares {
		if down, found := s.down[share.Address]; found && share.Percent == 0 && !down.server.New {
			return fmt.Sprintf("%s is down: %s", s.named(share.Address), down.server.Reason)
		}
	}
	return ""
}

// firstFew names the first three addresses, and says how many others there are.
func firstFew(list []netip.AddrPort, name func(netip.AddrPort) string) string {
	slices.SortFunc(list, netip.AddrPort.Compare)
	return shorten.Sentence(list, 3, name)
}
