package director

import (
	"github.com/ipvs-ha/ipvs-ha/internal/importer/ipvsadm"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// foreignFaults lists the kernel's services that are not in the table: those on a VIP, and then the others.
func (c condition) foreignFaults() (list []fault.Fault) {
	var onVIPs, others []ipvs.ServiceKey
	for _, k := range c.kernel.Foreign {
		if c.onVIP != nil && c.onVIP(k) {
			onVIPs = append(onVIPs, k)
		} else {
			others = append(others, k)
		}
	}

	of := func(code fault.Code, keys []ipvs.ServiceKey, message string) fault.Fault {
		return fault.Fault{Code: code, Subject: fault.Subject{Service: keys[0]}, Object: keys[0].String(), More: len(keys) - 1, Message: message}
	}
	if len(onVIPs) > 0 {
		f := of(fault.ForeignOnVIP, onVIPs, "on a VIP in this kernel, but not in the table, so clients get it whenever this director has the VIP")
		f.Remedy = "add it to the table, or run there: ipvsadm -D " + ipvsadm.KeyOption(onVIPs[0]) + " && ipvs-ha reconcile"
		list = append(list, f)
	}

	onlyHasVIPs := c.services == 0 && c.wanted+len(c.groups) > 0 // IPVS is then another program's
	if len(others) > 0 && !onlyHasVIPs {
		list = append(list, of(fault.Foreign, others, "in the kernel, but not in the table"))
	}
	return list
}
