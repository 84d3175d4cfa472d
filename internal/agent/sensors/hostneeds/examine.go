package hostneeds

import (
	"fmt"
	"net/netip"
	"slices"
	"sync"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/needs"
)

// An Examiner says whether one director meets needs.
type Examiner struct {
	Host   Host
	Config configs.Config
	Others []netip.Addr // of the other directors

	// Supports is that of kernel.Client, which loads modules. If it is nil or fails, the kernel's lists of modules decide.
	Supports func(scheduler, engine string) (bool, error)

	Evictable func() int // counts the conntrack entries that the kernel would give up; nil = none
	// Kept returns the number of conntrack entries that the agent's last eviction has left, if that is known. It may be nil.
	Kept func() (entries int, known bool)
}

// Examine returns one result for each need. It knows neither what this director owns nor what the others have, so a lack
// whose cost depends on that is a note.
func (e Examiner) Examine(list []needs.Need) []needs.Result {
	results := e.examine(list)
	for i, n := range list {
		if n.Kind.HookMaySupply() && len(e.hooksFor(n)) > 0 {
			results[i] = leftToHook(results[i])
		}
		if n.MayBeUnused() && results[i].State == needs.Lacking {
			results[i].State = needs.Noted
		}
	}
	return results
}

// A look is one examination, which asks the host each question once.
type look struct {
	Examiner
	snapshot func() (host.Snapshot, error)
	sysctls  map[string]string
	routes   map[netip.Addr]host.Route
	links    map[int]host.Link
	named    map[string]host.Link
}

func (e Examiner) newLook() *look {
	return &look{
		Examiner: e, snapshot: sync.OnceValues(e.Host.Snapshot),
		sysctls: map[string]string{}, routes: map[netip.Addr]host.Route{}, links: map[int]host.Link{}, named: map[string]host.Link{},
	}
}

// examine returns the results as the host is now.
func (e Examiner) examine(list []needs.Need) []needs.Result {
	l := e.newLook()
	results := make([]needs.Result, len(list))
	for i, n := range list {
		results[i] = l.at(n)
	}
	return results
}

func (l *look) at(n needs.Need) needs.Result {
	check := checks[n.Kind]
	if check == nil {
		return needs.Result{State: needs.Unknown, Message: "this release does not know the need " + string(n.Kind)}
	}

	r := check(l, n)
	if n.Doubtful && r.State == needs.Lacking {
		r.State = needs.Noted
	}
	return r
}

var checks = map[needs.Kind]func(*look, needs.Need) needs.Result{
	needs.Forwarding:   (*look).forwarding,
	needs.Module:       (*look).module,
	needs.FTPHelper:    (*look).ftpHelper,
	needs.Tunnel:       (*look).tunnel,
	needs.Conntrack:    (*look).conntrack,
	needs.Estimation:   (*look).estimation,
	needs.Mark:         (*look).mark,
	needs.Announcement: (*look).announcement,
	needs.ReversePath:  (*look).reversePath,
}

var met = needs.Result{State: needs.Met}

// ofServices returns a result about all services of n.
func ofServices(n needs.Need, state needs.State, code fault.Code, format string, args ...any) needs.Result {
	return needs.Result{State: state, Code: code, Service: n.Service, Object: n.Service.String(), More: n.Services - 1, Message: fmt.Sprintf(format, args...)}
}

// sysctl returns "" for one that cannot be read.
func (l *look) sysctl(path string) string {
	if _, known := l.sysctls[path]; !known {
		l.sysctls[path], _ = l.Host.Sysctl(path)
	}
	return l.sysctls[path]
}

// route returns the zero Route if there is none.
func (l *look) route(to netip.Addr) host.Route {
	if _, known := l.routes[to]; !known {
		l.routes[to], _ = l.Host.RouteOf(host.Packet{To: to})
	}
	return l.routes[to]
}

// link returns the zero Link if there is none.
func (l *look) link(index int) host.Link {
	if _, known := l.links[index]; !known && index != 0 {
		l.links[index], _ = l.Host.LinkAt(index)
	}
	return l.links[index]
}

// vipLink returns the interface for the VIPs of a network, or the zero Link. Its lack is a fault of package vip.
func (l *look) vipLink(network string) host.Link {
	name := l.Config.VIP.Interface
	if network != "" {
		name = l.Config.VIP.Networks[network]
	}

	if _, known := l.named[name]; !known && name != "" {
		l.named[name], _ = l.Host.LinkNamed(name)
	}
	return l.named[name]
}

// neighbourLinks returns the interfaces on which this host has a subnet with a in it.
func (l *look) neighbourLinks(a netip.Addr) (links []host.Link) {
	s, _ := l.snapshot()
	for _, own := range s.Addresses {
		if !own.Prefix.IsSingleIP() && own.Prefix.Contains(a) && own.Prefix.Addr() != a {
			links = append(links, l.link(own.Index))
		}
	}
	return slices.DeleteFunc(links, func(link host.Link) bool { return link.Name == "" })
}
