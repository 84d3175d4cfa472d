package natrules

import (
	"fmt"
	"net/netip"
	"time"

	"github.com/google/nftables"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/nft"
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
	const atOnce = 2048 // the renewals of the nftables fence wait for each transaction
	var client nft.Client
	defer client.Close()
	for set, list := range keys {
		for done := 0; done == 0 || done < len(list); done += atOnce {
			err := client.Commit(func(c *nftables.Conn) error {
				if done == 0 {
					c.FlushSet(set) // an element that exists would keep its timeout
				}
				return nft.AddKeys(c, set, list[done:min(done+atOnce, len(list))], lasting)
			})
			if err != nil {
				return fmt.Errorf("write the set %s of the nftables table %s: %w", set.Name, TableName, err)
			}
		}
	}
	return nil
}
