package cluster

import "net/netip"

// maxFurther limits the further addresses in a hello.
const maxFurther = 16

// ownFurtherAddresses returns the value of hello.Further.
func (n *Node) ownFurtherAddresses() (list []netip.Addr) {
	if n.cfg.Addresses == nil {
		return nil
	}
	own, _ := netip.ParseAddrPort(n.self.Address)
	for _, a := range n.cfg.Addresses() {
		if a != own.Addr() && len(list) < maxFurther {
			list = append(list, a)
		}
	}
	return list
}

// FurtherAddresses returns the first IP addresses that another member's host has beside the one in the cluster, as that
// member has last reported them since this node's start. The caller must not modify them.
func (n *Node) FurtherAddresses(id string) []netip.Addr {
	n.book.mu.Lock()
	defer n.book.mu.Unlock()
	return n.book.further[id]
}
