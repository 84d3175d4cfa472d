package traffic

import (
	"cmp"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/servers"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A load is the traffic of the services, and which of their destinations receive it.
type load struct {
	effective ipvs.Effective // as this director follows it
	counts    map[ipvs.ServiceKey]api.ServerCounts
	traffic   ipvs.Traffic                    // in this kernel
	others    others                          // the groups' traffic on the other directors
	reported  map[ipvs.ServiceKey]string      // see Query
	refused   map[ipvs.ServiceKey]fault.Fault // why the kernel refuses a service or one of its destinations
}

// refuse records the faults of the converge loop.
func (l *load) refuse(faults []fault.Fault) {
	l.refused = make(map[ipvs.ServiceKey]fault.Fault, len(faults))
	for _, f := range faults {
		l.refused[f.Service] = f
	}
}

// list adds to report the services of t that query selects.
func (l load) list(t ipvs.Table, query api.ServicesQuery, report *api.ServicesReport) {
	var list []*api.ServiceState // pointers, because sorting moves them often
	for s := range t.Services() {
		if !query.Matches(s) {
			continue
		}
		one := l.state(s)
		report.Total++
		if one.Fault != "" {
			report.Trouble++
		}
		if one.Fault != "" || !query.Trouble {
			list = append(list, &one)
		}
	}
	if order := orders[query.Sort]; order != nil {
		slices.SortStableFunc(list, order)
	}
	for _, one := range list[:min(len(list), cmp.Or(query.Limit, api.DefaultServices))] {
		report.Services = append(report.Services, *one)
	}
}

// orders holds the sort orders for services, other than table order.
var orders = map[api.ServicesOrder]func(a, b *api.ServiceState) int{
	api.OrderTrouble: func(a, b *api.ServiceState) int {
		switch {
		case a.Fault == "" && b.Fault == "":
			return 0
		case a.Fault == "":
			return 1
		case b.Fault == "":
			return -1
		}
		return cmp.Compare(a.Up*max(b.Servers, 1), b.Up*max(a.Servers, 1))
	},
	api.OrderConnections: func(a, b *api.ServiceState) int {
		return cmp.Compare(b.ConnectionsPerSecond, a.ConnectionsPerSecond)
	},
	api.OrderBytes: func(a, b *api.ServiceState) int {
		return cmp.Compare(b.IncomingBytesPerSecond+b.OutgoingBytesPerSecond, a.IncomingBytesPerSecond+a.OutgoingBytesPerSecond)
	},
}

// state returns the state of a service of the operator's table, without its destinations.
func (l load) state(s *ipvs.Service) api.ServiceState {
	traffic, verdict := l.others.with(s.Key, ofService(l.traffic[l.effective.Table().KernelKey(s.Key)]), l.others.services[s.Key]), l.effective.Verdicts().Of(s.Key)
	one := api.ServiceState{
		Service: s.Key, Name: s.Name, Scheduler: s.Scheduler, Servers: len(s.Destinations), States: l.counts[s.Key],
		ConnectionsPerSecond: traffic.Connections, IncomingBytesPerSecond: traffic.In, OutgoingBytesPerSecond: traffic.Out,
		Open: openConnections(s.Key, traffic.Active, traffic.Inactive),
	}
	for _, d := range l.effective.Table().Service(s.Key).Destinations {
		if d.Weight > 0 && verdict.Share(d.Addr) > 0 {
			one.Up++
		}
	}
	if one.Up == 0 || !verdict.Healthy() || one.States.Ignored > 0 {
		one.Fault = servers.Trouble(s, s.Standing(verdict, l.effective.Drains()), one.Up, one.States)
	}
	f, refused := l.refused[s.Key]
	if refused {
		one.Fault = "the kernel refuses it: " + f.Message
		if c := one.States; !f.Server.IsValid() {
			one.Up, one.States = 0, api.ServerCounts{New: c.New, Idle: c.Idle + c.Up + c.Unchecked, Drained: c.Drained, Down: c.Down + c.Ignored}
		}
	}

	if text := l.reported[s.Key]; text != "" && !refused {
		one.Fault = strings.TrimPrefix(one.Fault+"; "+text, "; ")
	}
	return one
}
