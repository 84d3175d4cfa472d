package ipvsadm

import (
	"cmp"
	"encoding/binary"
	"net/netip"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// The comparisons are those of ipvsadm, whose differences of 32-bit numbers overflow: 192.168.0.1 sorts
// before 10.9.0.1, and three addresses can form a cycle. The order of a cycle depends on the sorting
// algorithm, so mergeSort has to make the same comparisons as qsort(3) of the GNU C library.

func mergeSort[T any](list []T, compare func(a, b T) int32) {
	if len(list) < 2 {
		return
	}
	left, right := append([]T(nil), list[:len(list)/2]...), append([]T(nil), list[len(list)/2:]...)
	mergeSort(left, compare)
	mergeSort(right, compare)
	for i := range list {
		if len(right) == 0 || len(left) > 0 && compare(left[0], right[0]) <= 0 {
			list[i], left = left[0], left[1:]
		} else {
			list[i], right = right[0], right[1:]
		}
	}
}

func compareServices(a, b ipvs.ServiceKey) int32 {
	return cmp.Or(
		int32(a.FWMark-b.FWMark),
		int32(a.Family)-int32(b.Family),
		int32(a.Protocol)-int32(b.Protocol),
		compareAddrPorts(netip.AddrPortFrom(a.Addr, a.Port), netip.AddrPortFrom(b.Addr, b.Port)),
	)
}

// compareAddrPorts compares only the first 32 bits if a is an IPv4 address and b is not.
func compareAddrPorts(a, b netip.AddrPort) int32 {
	x, y, n := parts(a.Addr()), parts(b.Addr()), 1
	if a.Addr().Is6() {
		n = len(x)
	}
	for i := range n {
		if x[i] != y[i] {
			return int32(x[i] - y[i])
		}
	}
	return int32(a.Port()) - int32(b.Port())
}

// parts returns an address as four numbers. An IPv4 address is the first.
func parts(a netip.Addr) (p [4]uint32) {
	var b [16]byte
	copy(b[:], a.AsSlice())
	for i := range p {
		p[i] = binary.BigEndian.Uint32(b[4*i:])
	}
	return p
}
