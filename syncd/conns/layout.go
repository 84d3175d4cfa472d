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

	list listPath
}

// A listPath leads from a thread to the bucket at which its open listFile stands.
type listPath struct {
	files, table, array        int // to the thread's open files
	sequence, iterator, bucket int
	missing                    error // why this kernel has no such path
}

// readLayout reads the layout from the kernel's type information (BTF).
func readLayout() (*layout, error) {
	types := btf.NewCache()
	kernel, err := types.Kernel()
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errTypes, err)
	}
	module, err := types.Module("ip_vs")
	if _, builtIn := kernel.AnyTypeByName("ip_vs_conn_param"); err != nil && builtIn == nil {
		module, err = kernel, nil
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errTypes, err)
	}
	return layoutOf(module, kernel)
}

func layoutOf(module, kernel *btf.Spec) (*layout, error) {
	const entry, thread = "ip_vs_conn", "task_struct"
	l := &layout{}
	size, err := findFields(module, []field{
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
	})
	if err == nil {
		_, err = findFields(kernel, []field{{thread, "nsproxy", &l.proxy}, {"nsproxy", "net_ns", &l.net}, {"net", "ipvs", &l.ipvs}})
	}
	if err != nil {
		return nil, err
	}
	l.size = size
	p := &l.list
	if _, p.missing = findFields(module, []field{{"ip_vs_iter_state", "l", &p.bucket}}); p.missing == nil {
		_, p.missing = findFields(kernel, []field{
			{thread, "files", &p.files},
			{"files_struct", "fdt", &p.table},
			{"fdtable", "fd", &p.array},
			{"file", "private_data", &p.sequence},
			{"seq_file", "private", &p.iterator},
		})
	}
	if l.next != 0 { // entries are linked by the addresses of this field
		return nil, fmt.Errorf("struct ip_vs_conn has the field c_list at byte %d in this kernel, not at its beginning", l.next)
	}
	return l, nil
}

// A field is a member of a struct, and where its offset is stored.
type field struct {
	of, path string
	to       *int
}

// findFields stores the offsets of fields, and returns the size of the last one's struct.
func findFields(types *btf.Spec, fields []field) (size int, err error) {
	var of *btf.Struct
	for _, f := range fields {
		if of == nil || of.Name != f.of {
			if err := types.TypeByName(f.of, &of); err != nil {
				return 0, fmt.Errorf("find struct %s: %w", f.of, err)
			}
		}
		var in btf.Type = of
		for name := range strings.SplitSeq(f.path, ".") {
			member, offset, ok := findMember(in, name)
			if !ok {
				return 0, fmt.Errorf("struct %s has no field %s in this kernel", f.of, f.path)
			}
			in = member
			*f.to += offset
		}
	}
	return int(of.Size), nil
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
