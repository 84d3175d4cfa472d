package doctor

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/reply"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/serverprobe"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/unserved"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/syncd/conns"
)

const (
	maxProbed  = 1000 // destinations
	maxProbing = 64   // hosts at the same time, and also destinations
	serverTime = 30 * time.Second
)

// A use is a destination of a service.
type use struct {
	service *ipvs.Service
	ipvs.Destination
}

// A round is what the probes of one run share.
type round struct {
	deadline time.Time
	running  chan struct{} // has an element for each probe under way
}

func newRound(deadline time.Time) round { return round{deadline, make(chan struct{}, maxProbing)} }

// servers sends each real server a first packet as a client's would arrive, and looks at the answer.
func (e *exam) servers(ctx context.Context) (l findings) {
	switch {
	case e.table == nil:
		l.beyond("", "that needs the table", withTable)
		return l
	case e.table.Destinations() == 0:
		return nil
	case !may(unix.CAP_NET_RAW):
		l.unchecked("", "sending packets as a director does needs CAP_NET_RAW", asRoot)
		return l
	}

	uses, machines, left := map[netip.Addr][]use{}, impact.Machines{}, maxProbed
	for s := range e.table.Services() {
		for _, d := range s.Destinations {
			machines.Add(d)
			if left--; left >= 0 {
				uses[d.Addr.Addr()] = append(uses[d.Addr.Addr()], use{s, d})
			}
		}
	}
	if left < 0 {
		l.beyond("", fmt.Sprintf("%d destinations after the first %d", -left, maxProbed), "name a table with the others with -f FILE")
	}

	hosts := slices.SortedFunc(maps.Keys(uses), netip.Addr.Compare)
	found, flaws := make([]findings, len(hosts)), make([][]flaw, len(hosts))
	r := newRound(time.Now().Add(serverTime))
	var group errgroup.Group
	group.SetLimit(maxProbing)
	for i, address := range hosts {
		group.Go(func() error {
			found[i], flaws[i] = e.server(ctx, address, uses[address], r)
			return nil
		})
	}
	_ = group.Wait() // none fails

	all := slices.Concat(flaws...)
	e.excuse(ctx, all)
	return slices.Concat(byMachine(machines, all), alike(slices.Concat(l, slices.Concat(found...))))
}

// alike joins the checks that were left out for one reason.
func alike(all findings) (l findings) {
	const named = 3
	objects := map[int][]string{}
	for _, f := range all {
		i := slices.IndexFunc(l, func(o api.Fault) bool {
			return f.Code == string(fault.Unchecked) && o.Message == f.Message && o.Remedy == f.Remedy
		})
		if i < 0 {
			i, l = len(l), append(l, f)
		}
		if !slices.Contains(objects[i], f.Object) {
			objects[i] = append(objects[i], f.Object)
		}
	}
	for i, list := range objects {
		l[i].Object = shorten.Sentence(list, named, shorten.Of)
	}
	return l
}

// runOnOwner is the remedy for a check that only the director with the address can make.
func (e *exam) runOnOwner(a netip.Addr) string {
	if g := e.table.GroupOf(a); g != nil && !g.Everywhere {
		return "run doctor on the owner of group " + g.Name
	}
	return "run doctor on the active director"
}

// server checks one host for all its services. It returns the checks that it has left out, and what is wrong.
func (e *exam) server(ctx context.Context, address netip.Addr, uses []use, r round) (l findings, flaws []flaw) {
	if local := host.IsLocal(address); local || slices.ContainsFunc(e.peers, func(m member) bool { return m.address.Addr() == address }) {
		l = e.masqOnDirector(address, local, uses)
		// Like any server, another director must be able to answer to the source address of snat.
		tried := slices.DeleteFunc(slices.Clone(uses), func(u use) bool { return local || u.service.SNAT.IsZero() })
		if e.status == nil && len(tried) < len(uses) { // otherwise status has the fault
			l.beyond(address.String(), "the agent prepares a director that is a real server", "run doctor again when it runs")
		}
		if uses = tried; len(uses) == 0 {
			return l, nil
		}
	}

	probes, results := make([]serverprobe.Probe, len(uses)), make([]findings, len(uses))
	var wg sync.WaitGroup
	for i, u := range uses {
		r.running <- struct{}{}
		wg.Go(func() {
			defer func() { <-r.running }()
			if ctx.Err() != nil || time.Now().After(r.deadline) {
				results[i].unchecked(u.Addr.String(), fmt.Sprint("the other servers have used up the ", serverTime), "repair those, or name a smaller table with -f FILE")
				return
			}
			probes[i] = serverprobe.Probe{
				Service: u.service, Destination: u.Destination, UsesSNAT: e.table.UsesSNAT(), OnOwner: e.runOnOwner(u.service.Key.Addr), Deadline: r.deadline,
			}
			results[i] = e.probed(u, probes[i].Run(ctx))
		})
	}
	wg.Wait()

	var hidden []netip.Addr // the VIPs for which it must not answer
	for i, u := range uses {
		for _, f := range results[i] {
			if f.Code == string(fault.Unchecked) {
				l = append(l, f)
				continue
			}
			at, _ := probes[i].Ports()
			flaws = append(flaws, flaw{Fault: f, server: u.Addr, at: at, probe: probes[i], excusable: excusable(f, u)})
		}
		if probes[i].Service == nil { // there was no time
			continue
		}
		if a := u.service.Key.Addr; u.Forward != ipvs.Masq && a.IsValid() && a.Is4() == address.Is4() && a != address && !slices.Contains(hidden, a) {
			hidden = append(hidden, a)
		}
	}

	answers, err := answersFor(ctx, address, hidden)
	if err != nil {
		l.unchecked(address.String(), err.Error(), "")
	}
	return l, append(flaws, answers...)
}

// answersFor returns a flaw if a neighbour claims any of the hidden VIPs on the network.
func answersFor(ctx context.Context, address netip.Addr, hidden []netip.Addr) (flaws []flaw, err error) {
	device, mac := serverprobe.Neighbour(address)
	if mac == nil {
		return nil, nil
	}
	answered, err := vip.AnsweredBy(ctx, device, mac, hidden)
	if len(answered) == 0 {
		return nil, err
	}

	protocol, remedy := "ARP", "on %s, run sysctl -w net.ipv4.conf.all.arp_ignore=1 net.ipv4.conf.all.arp_announce=2, and have %s only on lo"
	if address.Is6() {
		protocol, remedy = "neighbour discovery", "on %s, have %s only on lo"
	}
	vips := shorten.SomeOf(answered)
	f := reply.Fault(fault.ServerAnswers, fmt.Sprintf("it answers %s for %s, so clients may bypass the directors", protocol, vips))
	f.Remedy = fmt.Sprintf(remedy, address, vips)
	return []flaw{{Fault: f, server: netip.AddrPortFrom(address, 0)}}, err
}

// excusable reports whether a firewall that admits only clients could explain a finding. With a pool of source
// addresses, a client shows only that one of them works.
func excusable(f api.Fault, u use) bool {
	return f.Severity != api.Note && f.Code != string(fault.Unchecked) && !u.service.SNAT.IsPool()
}

// excuse makes a note of each failed probe whose server gets a client through its handshake while doctor watches.
// Counters and a sample of the service prove nothing about one server: wlc sends a broken one hardly any clients.
func (e *exam) excuse(ctx context.Context, flaws []flaw) {
	var faults []*api.Fault
	var probes []serverprobe.Probe
	for i, f := range flaws {
		if f.excusable {
			faults = append(faults, &flaws[i].Fault)
			probes = append(probes, f.probe)
		}
	}

	// Clients say nothing about a table that is only planned. With sloppy_tcp, a stray ACK looks like a handshake.
	sloppy, _ := host.Sysctl("net/ipv4/vs/sloppy_tcp")
	own := e.own()
	if len(probes) == 0 || e.Table != nil || sloppy == "1" || own == nil || own.Connections == nil {
		return
	}

	source := conns.Auto
	if e.cfg.Sync.Reader == configs.Proc {
		source = conns.Proc
	}
	table := conns.NewTable(source, func() ipvs.Table { return *e.table })
	defer table.Close()
	answering, err := unserved.Answering(ctx, table.Peek, probes, own.Connections.Known)

	for i, f := range faults {
		switch {
		case err != nil:
			f.Message += fmt.Sprintf(" (doctor cannot tell whether clients reach it: %v)", err)
		case answering[i]:
			f.Severity = api.Note
			f.Message = "a client has just connected to it, but it fails doctor's probe: " + f.Message
			f.Remedy = "none is needed if it admits only the clients"
		}
	}
}

// probed returns the result of a probe as a finding. A silent server is only a note if it is to get no new connections.
func (e *exam) probed(u use, found serverprobe.Finding) (l findings) {
	if found.Code == "" {
		return nil
	}
	f := l.add(found.Code, u.Addr.String(), "%s", found.Message)
	f.Remedy = cmp.Or(found.Remedy, f.Remedy)
	drained := slices.ContainsFunc(e.drains, func(d api.DrainedServer) bool { return d.Drain.Target().Covers(u.service.Key, u.Addr) })
	if found.Impossible || found.Code == fault.ServerSilent && (u.Weight == 0 || drained) {
		f.Severity = api.Note
	}
	return l
}
