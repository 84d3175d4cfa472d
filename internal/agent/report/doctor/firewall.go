package doctor

import (
	"cmp"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/ingress"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/firewall"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// firewall names the rules of this host that drop the members' packets, or those of services. If the visits have
// found the ports open, no doubt about them remains.
func (e *exam) firewall(open bool) (l findings) {
	switch {
	case e.cfg == nil:
		return withoutConfig()
	case !may(unix.CAP_NET_ADMIN):
		l.unchecked("", "reading the rules needs CAP_NET_ADMIN", asRoot)
		return l
	case firewall.HasLegacyRules():
		l.beyond("", "the rules of iptables-legacy, which doctor cannot read", "see: iptables-legacy -S")
	}
	if moduleState("nf_tables") == installed { // it has no rules, and to ask would load it
		return l
	}
	var table ipvs.Table
	if e.table != nil && !e.witness() {
		table = *e.table
	}
	var members []netip.Addr
	for _, m := range e.peers {
		members = append(members, m.address.Addr())
	}
	rules := firewall.New(firewall.Config{
		Members: func() firewall.Members { return firewall.Members{Addresses: members} },
		Who:     "doctor",
		Table:   func() ipvs.Table { return table },
		VIPs:    func() []vip.Address { return ingress.NewLayer2(e.cfg.VIP, nil, nil, nil).Place(table, nil).Addresses },
	})
	defer rules.Close()
	l.addRules(rules.ExamineCluster(e.cfg.Cluster, members), open)
	faults, err := rules.Look()
	closed := slices.ContainsFunc(faults, func(f fault.Fault) bool { return f.Code == fault.VIPPortsClosed })
	for _, f := range cmp.Or(e.status, &api.Status{}).Faults {
		// Only the agent knows the tracked programs, and the members' further addresses.
		if f.Code == string(fault.VIPPortsClosed) && (f.Address.IsValid() || !closed) && slices.Contains(f.Nodes, e.cfg.Node) {
			l = append(l, f)
		}
	}
	if err != nil {
		l.unchecked("services", err.Error(), "")
	}
	if f := rules.Clears(); f != nil {
		faults = append(faults, *f)
	}
	for _, f := range faults {
		l.add(f.Code, f.Object, "%s", f.Message).Remedy = f.Remedy
	}
	return l
}

// addRules adds what the firewall does to a port of this node, each finding once.
func (l *findings) addRules(found []firewall.Finding, open bool) {
	for _, f := range found {
		switch {
		case f.Cause == firewall.Legacy, slices.ContainsFunc(*l, func(o api.Fault) bool { return o.Message == f.Message }):
		case f.Cause == firewall.Drops:
			l.add(fault.Firewall, "", "%s", f.Message).Remedy = f.Remedy
		case !open:
			l.beyond("", f.Message, "see whether the ports are open, below")
		}
	}
}
