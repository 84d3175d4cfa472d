package typed

import (
	"fmt"
	"net/netip"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// SNAT reads auto, none or off, or addresses between commas, also with the brackets and quotes of a printed list.
func SNAT(s string) (ipvs.SNAT, error) {
	switch on, isBool := Bool(s); {
	case strings.EqualFold(s, "auto"):
		return ipvs.SNAT{Auto: true}, nil
	case strings.EqualFold(s, "none"), isBool && !on:
		return ipvs.SNAT{}, nil
	}
	if n := strings.Count(s, ",") + 1; n > ipvs.MaxSNATAddresses {
		return ipvs.SNAT{}, fmt.Errorf("%d addresses, the limit is %d", n, ipvs.MaxSNATAddresses)
	}
	var addresses []netip.Addr
	for word := range strings.SplitSeq(s, ",") {
		a, err := netip.ParseAddr(strings.Trim(word, ` []"`))
		if err != nil {
			return ipvs.SNAT{}, fmt.Errorf("want auto, off or a list of VIPs, such as [10.9.0.101,10.9.0.102], not %q", word)
		}
		addresses = append(addresses, a)
	}
	return ipvs.SNATFrom(addresses...)
}
