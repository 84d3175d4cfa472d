package conns

import (
	"bytes"
	"strings"
	"testing"

	"github.com/cilium/ebpf/btf"
)

// describe returns type information in the kernel's format.
func describe(t *testing.T, types ...btf.Type) *btf.Spec {
	t.Helper()
	b, err := btf.NewBuilder(types, nil)
	if err != nil {
		t.Fatal(err)
	}
	raw, err := b.Marshal(nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	spec, err := btf.LoadSpecFromReader(bytes.NewReader(raw))
	if err != nil {
		t.Fatal(err)
	}
	return spec
}

// TestLayout uses structs whose fields are at offsets that no kernel uses, and in anonymous unions.
func TestLayout(t *testing.T) {
	word := &btf.Int{Name: "unsigned int", Size: 4}
	at := func(offset int, name string, of btf.Type) btf.Member {
		return btf.Member{Name: name, Type: of, Offset: btf.Bits(8 * offset)}
	}
	plain := func(name, field string, offset int) *btf.Struct {
		return &btf.Struct{Name: name, Size: uint32(offset) + 4, Members: []btf.Member{at(offset, field, word)}}
	}
	entry := &btf.Struct{Name: "ip_vs_conn", Size: 400, Members: []btf.Member{
		at(0, "c_list", plain("hlist_node", "next", 0)),
		at(40, "timer", plain("timer_list", "expires", 16)),
		at(80, "", &btf.Union{Size: 24, Members: []btf.Member{
			at(0, "", &btf.Struct{Size: 24, Members: []btf.Member{at(0, "in_seq", word), at(12, "out_seq", word)}}),
			at(0, "sync_conn_opt", word),
		}}),
	}}
	for i, name := range strings.Fields("ipvs af daf protocol caddr vaddr daddr cport vport dport flags state fwmark dest timeout pe_data pe_data_len") {
		entry.Members = append(entry.Members, at(104+4*i, name, word))
	}
	kernel := describe(t, plain("task_struct", "nsproxy", 2000), plain("nsproxy", "net_ns", 40), plain("net", "ipvs", 3000))

	l, err := layoutOf(describe(t, entry), kernel)
	if err != nil {
		t.Fatal(err)
	}
	if l.size != 400 || l.next != 0 || l.expires != 56 || l.in != 80 || l.out != 92 || l.namespace != 104 || l.dataLen != 168 ||
		l.proxy != 2000 || l.net != 40 || l.ipvs != 3000 {
		t.Errorf("%+v", l)
	}

	entry.Members[0] = at(0, "hnode0", word) // as in Linux 7
	if _, err := layoutOf(describe(t, entry), kernel); err == nil || !strings.Contains(err.Error(), "c_list") {
		t.Errorf("without c_list: %v", err)
	}
}

func TestSymbols(t *testing.T) {
	const others = "ffffffff810000 T _text\nffffffffc0b010 b ip_vs_conn_tab_size\t[ip_vs]\n"
	if s, err := symbolIn(strings.NewReader(others + "ffffffffc0b008 b ip_vs_conn_tab\t[ip_vs]\n")); err != nil || s != 0xffffffffc0b008 {
		t.Errorf("%x, %v", s, err)
	}
	if s, err := symbolIn(strings.NewReader(others)); err != nil || s != 0 {
		t.Errorf("without variables: %x, %v", s, err)
	}
	if _, err := symbolIn(strings.NewReader("0000000000000000 b ip_vs_conn_tab\t[ip_vs]")); err != errHidden {
		t.Errorf("without addresses: %v", err)
	}
}

// TestBeginning finds an array from each of its pages, for both allocators of the kernel.
func TestBeginning(t *testing.T) {
	for _, page := range []uint64{4 << 10, 16 << 10, 64 << 10} {
		for _, size := range []uint64{2 << 10, 32 << 10, 1 << 20} {
			const aligned = 0xffff8880_40000000
			mapped := aligned + 3*page
			guarded := func(a uint64) bool { return a != mapped-page && a != mapped+max(size, page) }
			for offset := uint64(8); offset < size; offset += page / 2 {
				if got := beginning(mapped+offset, size, page, guarded); got != mapped {
					t.Fatalf("vmalloc, %d bytes in pages of %d, at %d: %x, want %x", size, page, offset, got, mapped)
				}
				if got := beginning(aligned+size+offset, size, page, func(a uint64) bool { return a >= aligned }); got != aligned+size {
					t.Fatalf("kmalloc, %d bytes in pages of %d, at %d: %x", size, page, offset, got)
				}
			}
		}
	}
}
