package doctor

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/serverprobe"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/unserved"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/syncd/conns"
)

const (
	maxProbed  = 1000 // destinations
	maxProbing = 32   // servers at the same time
	serverTime = 30 * time.Second
)

// A use is a destination of a service.
type use struct {
	service *ipvs.Service
	ipvs.Destination
}

// failedProbes has the probes that a host has failed, by the index of their findings.
type failedProbes map[int]serverprobe.Probe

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
	uses, left := map[netip.Addr][]use{}, maxProbed
	for s := range e.table.Services() {
		for _, d := range s.Destinations {
			if left--; left >= 0 {
				uses[d.Addr.Addr()] = append(uses[d.Addr.Addr()], use{s, d})
			}
		}
	}
	if left < 0 {
		l.beyond("", fmt.Sprintf("%d destinations after the first %d", -left, maxProbed), "name a table with the others with -f FILE")
	}
	hosts := slices.SortedFunc(maps.Keys(uses), netip.Addr.Compare)
	found, deadline := make([]findings, len(hosts)), time.Now().Add(serverTime)
	failed := make([]failedProbes, len(hosts))
	var group errgroup.Group
	group.SetLimit(maxProbing)
	for i, address := range hosts {
		group.Go(func() error {
			found[i], failed[i] = e.server(ctx, address, uses[address], deadline)
			return nil
		})
	}
	_ = group.Wait() // none fails

	e.excuse(ctx, found, failed)
	return alike(slices.Concat(l, slices.Concat(found...)))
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

// server checks one host for all its services.
func (e *exam) server(ctx context.Context, address netip.Addr, uses []use, deadline time.Time) (l findings, failed failedProbes) {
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

	failed = failedProbes{}
	var hidden []netip.Addr // the VIPs for which it must not answer
	for _, u := range uses {
		if ctx.Err() != nil || time.Now().After(deadline) {
			l.unchecked(u.Addr.String(), fmt.Sprint("the other servers have used up the ", serverTime), "repair those, or name a smaller table with -f FILE")
			continue
		}
		probe := serverprobe.Probe{
			Service: u.service, Destination: u.Destination, UsesSNAT: e.table.UsesSNAT(), OnOwner: e.runOnOwner(u.service.Key.Addr), Deadline: deadline,
		}
		found := e.probed(u, probe.Run(ctx))
		if len(found) > 0 && excusable(found[0], u) {
			failed[len(l)] = probe
		}
		l = append(l, found...)
		if a := u.service.Key.Addr; u.Forward != ipvs.Masq && a.IsValid() && a.Is4() == address.Is4() && a != address && !slices.Contains(hidden, a) {
			hidden = append(hidden, a)
		}
	}
	if device, mac := serverprobe.Neighbour(address); mac != nil {
		answered, err := vip.AnsweredBy(ctx, device, mac, hidden)
		if err != nil {
			l.unchecked(address.String(), err.Error(), "")
		}
		for _, a := range answered {
			protocol, remedy := "ARP", "on %s, run sysctl -w net.ipv4.conf.all.arp_ignore=1 net.ipv4.conf.all.arp_announce=2, and have %s only on lo"
			if a.Is6() {
				protocol, remedy = "neighbour discovery", "on %s, have %s only on lo"
			}
			l.add(fault.ServerAnswers, address.String(), "it answers %s for %s, so clients may bypass the directors", protocol, a).Remedy = fmt.Sprintf(remedy, address, a)
		}
	}
	return l, failed
}

// excusable reports whether a firewall that admits only clients could explain a finding. With a pool of source
// addresses, a client shows only that one of them works.
func excusable(f api.Fault, u use) bool {
	return f.Severity != api.Note && f.Code != string(fault.Unchecked) && !u.service.SNAT.IsPool()
}

// excuse makes a note of each failed probe whose server gets a client through its handshake while doctor watches.
// Counters and a sample of the service prove nothing about one server: wlc sends a broken one hardly any clients.
func (e *exam) excuse(ctx context.Context, found []findings, failed []failedProbes) {
	var faults []*api.Fault
	var probes []serverprobe.Probe
	for i := range found {
		for j, probe := range failed[i] {
			faults = append(faults, &found[i][j])
			probes = append(probes, probe)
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
