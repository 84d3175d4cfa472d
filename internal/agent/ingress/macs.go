package ingress

import (
	"net"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip/fence"
)

// MACs returns the hardware addresses of this host for cluster.Config.
func MACs(p Path) string {
	var list []string
	for _, m := range p.Status().MACs {
		list = append(list, net.HardwareAddr(m[:]).String())
	}
	return strings.Join(list, " ")
}

// otherMACs returns the sorted hardware addresses of the other members.
func otherMACs(members []cluster.Member) (list []fence.MAC) {
	for _, m := range members {
		for text := range strings.FieldsSeq(m.MACs) {
			if mac, err := net.ParseMAC(text); err == nil && len(mac) == len(fence.MAC{}) && !m.Local {
				list = append(list, fence.MAC(mac))
			}
		}
	}
	slices.SortFunc(list, fence.MAC.Compare)
	return slices.Compact(list)
}
