package conns

import (
	"fmt"
	"strings"

	"github.com/cilium/ebpf/btf"
)

// A layout says where this kernel stores the fields of a connection table entry (struct ip_vs_conn),
// and of the structs that lead to them. All numbers are in bytes.
type layout struct {
	size int // of an entry

	next, namespace                     int
	family, serverFamily, protocol      int
	client, virtual, server             int // addresses
	clientPort, virtualPort, serverPort int
	flags, state, mark, destination     int
	timeout, expires                    int
	in, out                             int // TCP sequence number offsets
	data, dataLen                       int // of the persistence engine

	proxy, net, ipvs int // from a thread to its network namespace, and to the IPVS state of that namespace
}

// readLayout reads the layout from the kernel's type information (BTF).
func readLayout() (*layout, error) {
	types := btf.NewCache()
	module, err := types.Module("ip_vs")
	if err != nil {
		return nil, fmt.Errorf("read the types of the ip_vs module: %w", err)
	}
	kernel, err := types.Kernel()
	if err != nil {
		return nil, fmt.Errorf("read the types of the kernel: %w", err)
	}
	return layoutOf(module, kernel)
}

func layoutOf(module, kernel *btf.Spec) (*layout, error) {
	var entry, thread, proxy, net *btf.Struct
	for _, s := range []struct {
		of   *btf.Spec
		name string
		to   **btf.Struct
	}{{module, "ip_vs_conn", &entry}, {kernel, "task_struct", &thread}, {kernel, "nsproxy", &proxy}, {kernel, "net", &net}} {
		if err := s.of.TypeByName(s.name, s.to); err != nil {
			return nil, fmt.Errorf("find struct %s: %w", s.name, err)
		}
	}
	l := &layout{size: int(entry.Size)}
	for _, f := range []struct {
		of   *btf.Struct
		path string
		to   *int
	}{
		{entry, "c_list.next", &l.next},
		{entry, "ipvs", &l.namespace},
		{entry, "af", &l.family},
		{entry, "daf", &l.serverFamily},
		{entry, "protocol", &l.protocol},
		{entry, "caddr", &l.client},
		{entry, "vaddr", &l.virtual},
		{entry, "daddr", &l.server},
		{entry, "cport", &l.clientPort},
		{entry, "vport", &l.virtualPort},
		{entry, "dport", &l.serverPort},
		{entry, "flags", &l.flags},
		{entry, "state", &l.state},
		{entry, "fwmark", &l.mark},
		{entry, "dest", &l.destination},
		{entry, "timeout", &l.timeout},
		{entry, "timer.expires", &l.expires},
		{entry, "in_seq", &l.in},
		{entry, "out_seq", &l.out},
		{entry, "pe_data", &l.data},
		{entry, "pe_data_len", &l.dataLen},
		{thread, "nsproxy", &l.proxy},
		{proxy, "net_ns", &l.net},
		{net, "ipvs", &l.ipvs},
	} {
		var in btf.Type = f.of
		for name := range strings.SplitSeq(f.path, ".") {
			member, offset, ok := findMember(in, name)
			if !ok {
				return nil, fmt.Errorf("struct %s has no field %s in this kernel", f.of.Name, f.path)
			}
			in = member
			*f.to += offset
		}
	}
	if l.next != 0 { // entries are linked by the addresses of this field
		return nil, fmt.Errorf("struct ip_vs_conn has the field c_list at byte %d in this kernel, not at its beginning", l.next)
	}
	return l, nil
}

// findMember returns the type of a member of t, a struct or union, and its offset in bytes. The member may
// be in an anonymous struct or union.
func findMember(t btf.Type, name string) (btf.Type, int, bool) {
	var members []btf.Member
	switch t := btf.UnderlyingType(t).(type) {
	case *btf.Struct:
		members = t.Members
	case *btf.Union:
		members = t.Members
	}
	for _, m := range members {
		if m.Name == name {
			return m.Type, int(m.Offset.Bytes()), true
		}
		if m.Name != "" {
			continue
		}
		if inner, offset, ok := findMember(m.Type, name); ok {
			return inner, int(m.Offset.Bytes()) + offset, true
		}
	}
	return nil, 0, false
}
