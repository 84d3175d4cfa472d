package natrules

import (
	"fmt"
	"net/netip"
	"time"

	"github.com/google/nftables"

	"github.com/ipvs-ha/ipvs-ha/internal/nft"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A Flow is a client's connection to a service with SNAT.
type Flow struct {
	Protocol        ipvs.Protocol
	Client, Service netip.AddrPort
}

// Refuse keeps the packets of flows from IPVS for a time, so that their entries can expire. TCP gets a reset, and may
// connect again from the same port. The flows replace those of the last call.
func Refuse(flows []Flow, lasting time.Duration) error {
	keys := nft.Contents{}
	for _, o := range flows {
		set := familyOf(ipvs.FamilyOf(o.Service.Addr())).ended
		keys[set] = append(keys[set], []byte(protocol(o.Protocol)+endpoint(o.Client)+endpoint(o.Service)))
	}
	return refill(keys, lasting)
}

func endpoint(a netip.AddrPort) string { return address(a.Addr()) + port(a.Port()) }

// refill replaces the elements of sets that the Keeper only creates. It may run beside the Keeper.
func refill(keys nft.Contents, lasting time.Duration) error {
	if len(keys) == 0 {
		return nil
	}
	var client nft.Client
	defer client.Close()
	err := client.Commit(func(c *nftables.Conn) error {
		for set := range keys {
			c.FlushSet(set) // an element that exists would keep its timeout
		}
		return keys.Add(c, lasting)
	})
	if err != nil {
		return fmt.Errorf("write to the nftables table %s: %w", TableName, err)
	}
	return nil
}
