package hostneeds

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/natrules"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/needs"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func (l *look) module(n needs.Need) needs.Result {
	switch l.moduleState(n) {
	case Absent:
		r := ofServices(n, needs.Lacking, fault.NoScheduler, "this kernel has no %s", n.Name)
		r.Remedy = "choose another scheduler, or install the kernel's extra modules and run modprobe " + n.Name
		return r
	case Unlisted:
		return needs.Result{
			State: needs.Unknown, Object: n.Name, Remedy: "run: modprobe " + n.Name,
			Message: "it is not loaded, and /lib/modules does not list this kernel's modules",
		}
	}
	return met
}

// moduleState prefers the kernel's own answer. A container may lack the lists, and a module that they name may be forbidden,
// or may have gone with an upgrade of the kernel's package.
func (l *look) moduleState(n needs.Need) ModuleState {
	if l.Supports != nil {
		switch has, err := l.Supports(n.InModule()); {
		case err == nil && has:
			return Loaded
		case err == nil:
			return Absent
		}
	}
	return l.Host.Module(n.Name)
}

// ftpHelper gives only a note, because the clients may reach the servers' data ports in another way.
func (l *look) ftpHelper(n needs.Need) needs.Result {
	if l.Host.Module("ip_vs_ftp") == Loaded {
		return met
	}

	r := ofServices(n, needs.Noted, fault.NoHelper, "ip_vs_ftp is not loaded, so this director does not translate the data connections of FTP")
	r.Remedy = "run modprobe ip_vs_ftp on each director, and add ip_vs_ftp to a file in /etc/modules-load.d"
	return r
}

// tunnelKinds are those of the interfaces that unwrap what IPVS sends.
var tunnelKinds = []string{"ipip", "sit", "ip6tnl", "gre", "ip6gre"}

// tunnel gives only a note, because a BPF program may unwrap the packets. An owner does not wrap those for itself.
func (l *look) tunnel(n needs.Need) needs.Result {
	own := slices.IndexFunc(n.Servers, func(s needs.Server) bool { return l.route(s.Addr).Local })
	if own < 0 || len(l.Others) == 0 {
		return met
	}

	server := n.Servers[own]
	s, err := l.snapshot()
	if err != nil {
		return needs.Result{State: needs.Unknown, Object: "tunnel interfaces", Message: err.Error()}
	}

	var filtering []string
	for _, name := range slices.Sorted(maps.Keys(s.Links)) {
		switch link := s.Links[name]; {
		case !link.Up || !slices.Contains(tunnelKinds, link.Kind):
		case n.Family == ipvs.IPv6 || !l.filtersClients(s, link):
			return met
		default:
			filtering = append(filtering, name)
		}
	}

	var steps []string
	lack, unwrapper := "has no tunnel interface that is up", "tunl0"
	switch {
	case len(filtering) > 0:
		unwrapper = filtering[0]
		lack = "has rp_filter on " + unwrapper
	case server.Addr.Is6():
		unwrapper = "ip6tnl0"
		steps = []string{"modprobe ip6_tunnel", "ip link set ip6tnl0 up"}
	default:
		steps = []string{"modprobe ipip", "ip link set tunl0 up"}
	}

	// The file comes first, because udev applies the distribution's rp_filter to a new interface unless a file names it.
	if n.Family != ipvs.IPv6 {
		file := "/etc/sysctl.d/90-" + unwrapper + ".conf"
		write := `printf 'net/ipv4/conf/%s/rp_filter=0\n' all ` + unwrapper + " >" + file
		steps = slices.Concat([]string{write}, steps, []string{"sysctl -p " + file})
	}
	return needs.Result{
		State: needs.Noted, Code: fault.NoHelper, Service: server.Service, Object: server.Service.String(),
		Message: "this director is a server with tunnel, but " + lack + ", so it drops the clients that another owner sends to it",
		Remedy:  "run there: " + strings.Join(steps, " && ") + "; see docs/reference/forwarding.md#tunnels",
	}
}

// filtersClients reports whether rp_filter drops the packets that a tunnel has unwrapped. Even the loose mode does so on
// an interface without an IPv4 address, and the agent keeps the VIP on lo.
func (l *look) filtersClients(s host.Snapshot, link host.Link) bool {
	hasAddress := slices.ContainsFunc(s.Addresses, func(a host.Address) bool { return a.Index == link.Index && a.Prefix.Addr().Is4() })
	mode := l.rpFilter(link)
	return mode == "1" || mode == "2" && !hasAddress
}

// Shares of the conntrack table, in percent.
const (
	crowded = 80
	full    = 99 // entries come and go, so the count of a full table is a little below its size
)

func (l *look) conntrack(n needs.Need) needs.Result {
	// Without the module there is no table, and both are 0.
	entries, _ := strconv.Atoi(l.sysctl("net/netfilter/nf_conntrack_count"))
	limit, _ := strconv.Atoi(l.sysctl("net/netfilter/nf_conntrack_max"))
	reaches := func(percent int64) bool { return limit > 0 && int64(entries)*100 >= int64(limit)*percent }
	if !reaches(crowded) {
		return met
	}

	// The agent evicts from just below the warning, so a look can catch entries that are about to go.
	if n.SNAT && l.Kept != nil && !natrules.Refuses(entries, limit) {
		if kept, known := l.Kept(); known && int64(kept)*100 < int64(limit)*crowded {
			return met
		}
	}

	if n.SNAT && l.Evictable != nil {
		entries -= l.Evictable()
	}

	r := needs.Result{State: needs.Lacking, Code: fault.ConntrackFull}
	if reaches(full) || n.SNAT && natrules.Refuses(entries, limit) {
		r.Code = fault.ConntrackRefuses
	} else if !n.SNAT || !reaches(crowded) {
		r.State = needs.Noted
	}

	effect := "this director drops new connections at the limit"
	if !reaches(crowded) {
		effect = "the kernel evicts half-open connections at the limit"
	} else if n.SNAT {
		effect = "services with snat refuse new connections near the limit"
	}
	r.Message = fmt.Sprintf("the conntrack table has %d %% or more of its %d entries, and %s", crowded, limit, effect)
	r.Remedy = fmt.Sprintf("run sysctl -w net.netfilter.nf_conntrack_max=%d on each director, and add it to a file in /etc/sysctl.d", 2*int64(max(limit, entries)))
	return r
}

func (l *look) estimation(needs.Need) needs.Result {
	if l.sysctl("net/ipv4/vs/run_estimation") != "0" {
		return met
	}
	return needs.Result{
		State: needs.Noted, Code: fault.Sysctl, Object: "net.ipv4.vs.run_estimation",
		Message: "it is off, so the traffic counters stand still, and status finds a broken server only once 30 % of the connections of a port's known clients fail",
		Remedy:  "run sysctl -w net.ipv4.vs.run_estimation=1 on each director",
	}
}

func (l *look) mark(n needs.Need) needs.Result {
	sets, err := l.Host.SetsMark(n.Mark, n.Family)
	if err != nil {
		return ofServices(n, needs.Unknown, "", "whether a rule sets the mark %d: %v", n.Mark, err)
	}
	if sets {
		return met
	}

	r := ofServices(n, needs.Lacking, fault.NoMark, "no rule of nftables or iptables on this director sets the mark %d", n.Mark)
	r.Remedy = fmt.Sprintf("give each director a rule that sets this same mark on the clients' packets, such as one with: meta mark set %d", n.Mark)
	return r
}
