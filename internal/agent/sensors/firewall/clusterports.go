package firewall

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// maxAdmitted is the number of members that one remedy admits.
const maxAdmitted = 6

// ExamineCluster is like Examine for the members' packets to this node's ports. All that are dropped share one finding.
func (w *Watcher) ExamineCluster(c configs.Cluster, members []netip.Addr) (found []Finding) {
	var refused []netip.Addr
	var ports []string
	var holes []hole
	for _, member := range slices.SortedFunc(slices.Values(members), netip.Addr.Compare) {
		for _, protocol := range []ipvs.Protocol{ipvs.TCP, ipvs.UDP} {
			for _, port := range []int{c.Port, c.GossipPort} {
				key := ipvs.ServiceAt(protocol, netip.AddrPortFrom(c.Address, uint16(port)))
				for _, f := range w.ExamineProgram(member, key) {
					if f.Cause != Drops {
						found = append(found, f)
						continue
					}
					refused, ports = appendNew(refused, member), appendNew(ports, portName(key))
					if len(refused) <= maxAdmitted {
						holes = widen(holes, member, key, f.place)
					}
				}
			}
		}
	}
	if len(holes) == 0 {
		return found
	}
	at := holes[0].at
	message := fmt.Sprintf("%s drops new connections from %s to the cluster's %s (%s)", ownerOf(at, Opening), shorten.SomeOf(refused), portsText(ports), at)
	return append(found, Finding{Cause: Drops, Message: message, Remedy: admit(holes)})
}

func appendNew[T comparable](list []T, one T) []T {
	if slices.Contains(list, one) {
		return list
	}
	return append(list, one)
}

func portName(key ipvs.ServiceKey) string { return fmt.Sprintf("%d/%s", key.Port, key.Protocol) }

func portsText(names []string) string {
	return either(len(names) == 1, "port ", "ports ") + shorten.Sentence(names, 4, shorten.Of)
}
