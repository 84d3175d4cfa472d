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
	keys := map[*family][][]byte{}
	for _, o := range flows {
		f := familyOf(ipvs.FamilyOf(o.Service.Addr()))
		keys[f] = append(keys[f], []byte(protocol(o.Protocol)+address(o.Client.Addr())+port(o.Client.Port())+address(o.Service.Addr())+port(o.Service.Port())))
	}
	var client nft.Client
	defer client.Close()
	for f, list := range keys {
		err := client.Commit(func(c *nftables.Conn) error {
			c.FlushSet(f.ended) // an element that exists would keep its timeout
			return nft.AddKeys(c, f.ended, list, lasting)
		})
		if err != nil {
			return fmt.Errorf("add to the set %s of the nftables table %s: %w", f.ended.Name, TableName, err)
		}
	}
	return nil
}
