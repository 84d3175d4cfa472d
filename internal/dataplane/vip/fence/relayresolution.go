package fence

import (
	"net/netip"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/nft"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/rawip"
)

// The next director answers for the VIPs as soon as the former one relays all their packets. The former one shuts its
// fence only afterwards, so its relay also drops the ARP requests and neighbour solicitations for them.

// silentSet has the elements silentKeys while a relay sends all packets on.
func silentSet(t *nftables.Table) *nftables.Set {
	return timedSet(t, 30, "silent", nftables.TypeEtherType)
}

var silentKeys = [][]byte{etherType(unix.ETH_P_ARP), etherType(unix.ETH_P_IPV6)}

// addResolution adds the chain that drops requests for the hardware address of vips. It returns the rule that leads there.
func addResolution(c *nftables.Conn, t *nftables.Table, vips []netip.Addr) (entry []expr.Any, err error) {
	var targets []nftables.SetElement
	for _, a := range vips {
		if a.Is6() {
			targets = append(targets, nftables.SetElement{Key: a.AsSlice()})
		}
	}
	v4, v6 := relayFamilies(t)
	// Announcements have a VIP as their sender. They pass, so that this host's ARP cache learns the next director.
	asked := rule(nft.MetaIs(expr.MetaKeyPROTOCOL, etherType(unix.ETH_P_ARP)...), arpRequest,
		arpTarget, nft.InSet(v4.all), arpSender, notInSet(v4.all), nft.Drop)
	// A solicitation that is addressed to the VIP is relayed like any other packet.
	solicited := rule(v6.family(), destination6, notInSet(v6.all), icmpv6Type(rawip.NeighbourSolicitation))

	var sets constants
	rules := append(sets.lookUpTarget(t, solicited, targets, nft.Drop), asked)
	if err := sets.add(c); err != nil {
		return nil, err
	}
	chain := &nftables.Chain{Table: t, Name: "address-resolution"} // too long for the name of an interface's chain
	nft.Chain{Chain: chain, Rules: rules}.Add(c)
	silent := silentSet(t)
	return rule(meta(expr.MetaKeyPROTOCOL), nft.InSet(silent), jump(chain)), c.AddSet(silent, nil)
}
