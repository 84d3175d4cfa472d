package fence

import (
	"net/netip"

	"github.com/google/nftables"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/nft"
)

// addressKeys sorts addresses into a set for each family.
func addressKeys(addrs []netip.Addr, v4, v6 *nftables.Set) nft.Contents {
	keys := nft.Contents{v4: nil, v6: nil}
	for _, a := range addrs {
		s := v6
		if a.Is4() {
			s = v4
		}
		keys[s] = append(keys[s], a.AsSlice())
	}
	return keys
}

func macKeys(macs []MAC) (keys [][]byte) {
	for _, m := range macs {
		keys = append(keys, m[:])
	}
	return keys
}

// readAddresses returns the addresses in sets.
func readAddresses(c *nftables.Conn, sets ...*nftables.Set) (addrs []netip.Addr, err error) {
	for _, s := range sets {
		keys, err := nft.ReadKeys(c, s)
		if err != nil {
			return nil, err
		}
		for _, key := range keys {
			if a, ok := netip.AddrFromSlice(key); ok {
				addrs = append(addrs, a)
			}
		}
	}
	return addrs, nil
}
