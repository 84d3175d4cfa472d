package doctor

import (
	"context"
	"net/netip"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/agent/internal/diagnose/firewall"
	"github.com/ipvs-ha/ipvs-ha/agent/internal/ingress"
	"github.com/ipvs-ha/ipvs-ha/api"
	"github.com/ipvs-ha/ipvs-ha/internal/fault"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/vip"
)

// seePorts is the remedy of a doubt that a visit can settle.
const seePorts = "see whether the ports are open, below"

// firewall names the rules of this host that drop the members' packets, or those of services.
func (e *exam) firewall(context.Context) (l findings) {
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
	rules := firewall.New(firewall.Config{
		Table: func() ipvs.Table { return table },
		VIPs:  func() []vip.Address { return ingress.NewLayer2(e.cfg.VIP, nil, nil, nil).Place(table, nil).Addresses },
	})
	defer rules.Close()
	for _, m := range e.peers {
		for _, port := range []int{e.cfg.Cluster.Port, e.cfg.Cluster.GossipPort} {
			for _, protocol := range []ipvs.Protocol{ipvs.TCP, ipvs.UDP} {
				key := ipvs.ServiceAt(protocol, netip.AddrPortFrom(e.cfg.Cluster.Address, uint16(port)))
				for _, f := range rules.ExamineProgram(m.address.Addr(), key) {
					message := strings.Replace(f.Message, "the agent", "doctor", 1)
					switch {
					case strings.Contains(message, "-legacy"), slices.ContainsFunc(l, func(o api.Fault) bool { return o.Message == message }):
					case f.Certain:
						l.add(fault.Firewall, "", "%s", message).Remedy = f.Remedy
					default:
						l.beyond("", message, seePorts)
					}
				}
			}
		}
	}
	faults, err := rules.Look()
	if err != nil {
		l.unchecked("services", err.Error(), "")
	}
	for _, f := range faults {
		l.add(f.Code, f.Object, "%s", f.Message).Remedy = f.Remedy
	}
	return l
}
