package pair

import (
	"encoding/binary"
	"hash/crc32"
	"slices"
	"strings"
)

// VIPs stands for a set of addresses in a beacon: a checksum of them all, and then the lowest checksums of single
// ones. It is "" for no addresses.
type VIPs string

const (
	sumSize = 4
	maxSums = 15
)

// NewVIPs returns the VIPs of addresses, in any order.
func NewVIPs(addresses []string) VIPs {
	if len(addresses) == 0 {
		return ""
	}
	sorted := slices.Compact(slices.Sorted(slices.Values(addresses)))
	sums := make([]uint32, len(sorted))
	for i, a := range sorted {
		sums[i] = crc32.ChecksumIEEE([]byte(a))
	}
	slices.Sort(sums)
	b := binary.BigEndian.AppendUint32(nil, crc32.ChecksumIEEE([]byte(strings.Join(sorted, " "))))
	for _, sum := range sums[:min(len(sums), maxSums)] {
		b = binary.BigEndian.AppendUint32(b, sum)
	}
	return VIPs(b)
}

// overlap reports whether the two have an address in common. It can miss one in large sets that have little in common.
func (v VIPs) overlap(o VIPs) bool {
	for i := sumSize; i+sumSize <= len(v); i += sumSize {
		for j := sumSize; j+sumSize <= len(o); j += sumSize {
			if v[i:i+sumSize] == o[j:j+sumSize] {
				return true
			}
		}
	}
	return false
}
