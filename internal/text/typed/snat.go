package typed

import (
	"fmt"
	"net/netip"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// SNAT reads auto, none, a word of Bool, or Sources between commas, also with the brackets and quotes of a printed list.
func SNAT(s string) (ipvs.SNAT, error) {
	switch on, _ := Bool(s); {
	case strings.EqualFold(s, "auto"), on:
		return ipvs.SNAT{Auto: true}, nil
	case Off(s):
		return ipvs.SNAT{}, nil
	}
	if n := strings.Count(s, ",") + 1; n > ipvs.MaxSNATAddresses {
		return ipvs.SNAT{}, fmt.Errorf("%d addresses, the limit is %d", n, ipvs.MaxSNATAddresses)
	}
	var addresses []netip.Addr
	for word := range strings.SplitSeq(s, ",") {
		more, err := Sources(strings.Trim(word, ` []"`))
		if err != nil {
			return ipvs.SNAT{}, fmt.Errorf("want auto, off or a list of VIPs, such as [10.9.0.101,10.9.0.102]: %w", err)
		}
		addresses = append(addresses, more...)
	}
	return ipvs.SNATFrom(addresses...)
}

// Sources reads an address like Addr, or a range of at most ipvs.MaxSNATAddresses.
func Sources(s string) (all []netip.Addr, err error) {
	first, last, rest, isRange := cutRange(s)
	if !isRange || rest != "" {
		a, err := Addr(s)
		return []netip.Addr{a}, err
	}
	for a := first; a.IsValid() && len(all) < ipvs.MaxSNATAddresses; a = a.Next() {
		if all = append(all, a); a == last {
			return all, nil
		}
	}
	return nil, fmt.Errorf("the range %s-%s must ascend, and have at most %d addresses", first, last, ipvs.MaxSNATAddresses)
}
