package conns_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
	"unsafe"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/kernel"
	"github.com/ipvs-ha/ipvs-ha/syncd"
	"github.com/ipvs-ha/ipvs-ha/syncd/conns"
)

// enter gives the test a network namespace of its own, with the services and a backup daemon. The calling
// goroutine stays in it.
func enter(t testing.TB, services ...ipvs.Service) ipvs.Daemon {
	t.Helper()
	testenv.Need(t, testenv.IPVS, testenv.EachKernel)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	testenv.Isolate(t)
	eth0 := &netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: "eth0"}, PeerName: "peer"}
	must(netlink.LinkAdd(eth0))
	must(netlink.AddrAdd(eth0, &netlink.Addr{IPNet: netlink.NewIPNet(net.IPv4(10, 9, 0, 11))}))
	for _, name := range []string{"lo", "peer", "eth0"} {
		l, err := netlink.LinkByName(name)
		must(err)
		must(netlink.LinkSetUp(l))
	}
	c, err := kernel.Dial()
	must(err)
	defer c.Close()
	for _, s := range services {
		must(c.AddService(t.Context(), s))
		for _, d := range s.Destinations {
			must(c.AddDestination(t.Context(), s.Key, d))
		}
	}
	must(c.StartDaemon(t.Context(), ipvs.Daemon{State: ipvs.Backup, Interface: "eth0", SyncID: 7, MaxLen: conns.MaxMessage}))
	daemons, err := c.Daemons(t.Context())
	must(err)
	return daemons[0]
}

// entries is a connection table.
type entries []conns.Connection

func (e entries) Each(_ context.Context, each func(*conns.Connection) error) error {
	for i := range e {
		if err := each(&e[i]); err != nil {
			return err
		}
	}
	return nil
}

// teach gives entries to the kernel.
func teach(t testing.TB, d ipvs.Daemon, e conns.Reader) {
	t.Helper()
	var records bytes.Buffer
	f := conns.Follower{Open: func(d ipvs.Daemon) (conns.Daemon, error) { return syncd.OpenInjector(d) }}
	if err := errors.Join(conns.Write(t.Context(), &records, e), f.Take(t.Context(), d, records.Bytes())); err != nil {
		t.Fatal(err)
	}
}

// read returns all entries of a table, sorted by client.
func read(t testing.TB, table conns.Reader) entries {
	t.Helper()
	var all entries
	err := table.Each(t.Context(), func(c *conns.Connection) error {
		copied := *c
		copied.Data = slices.Clone(c.Data)
		all = append(all, copied)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	slices.SortFunc(all, func(a, b conns.Connection) int { return a.Client.Compare(b.Client) })
	return all
}

// same compares entries. Those that the kernel has may be a minute older.
var same = cmp.Options{
	cmp.Comparer(func(a, b netip.AddrPort) bool { return a == b }),
	cmpopts.EquateEmpty(),
	cmp.FilterPath(func(p cmp.Path) bool { return p.Last().String() == ".Left" }, cmp.Comparer(func(a, b uint32) bool {
		return max(a, b)-min(a, b) <= 60
	})),
}

// kinds returns entries of all kinds and their services.
func kinds() (entries, []ipvs.Service) {
	addr := netip.MustParseAddrPort
	service := func(key ipvs.ServiceKey, to string, forward ipvs.Forward, p ipvs.Persistence) ipvs.Service {
		return ipvs.Service{Key: key, Scheduler: "rr", Persistence: p, Destinations: []ipvs.Destination{{Addr: addr(to), Forward: forward, Weight: 1}}}
	}
	services := []ipvs.Service{
		service(ipvs.ServiceAt(ipvs.TCP, addr("10.9.0.100:80")), "10.9.0.21:80", ipvs.DRoute, ipvs.Persistence{Timeout: 300}),
		service(ipvs.ServiceAt(ipvs.TCP, addr("[2001:db8::100]:80")), "[2001:db8::21]:8080", ipvs.Masq, ipvs.Persistence{}),
		service(ipvs.ServiceAt(ipvs.UDP, addr("10.9.0.100:5060")), "10.9.0.21:5060", ipvs.Tunnel, ipvs.Persistence{Timeout: 400, Engine: "sip"}),
		service(ipvs.ServiceMarked(ipvs.IPv4, 7), "10.9.0.22:0", ipvs.DRoute, ipvs.Persistence{Timeout: 500}),
	}
	const route, tunnel = conns.Route | conns.NoOutput, conns.Tunnel | conns.NoOutput
	return entries{
		{Protocol: 6, State: 1, Flags: route, Client: addr("10.9.1.1:1001"), Virtual: addr("10.9.0.100:80"), Server: addr("10.9.0.21:80"), Timeout: 900},
		{Protocol: 6, State: 1, Flags: route | conns.Inactive | conns.Template, Client: addr("10.9.1.2:0"), Virtual: addr("10.9.0.100:80"), Server: addr("10.9.0.21:80"), Timeout: 300},
		{
			Protocol: 17, Flags: tunnel | conns.Inactive | conns.Template, Client: addr("10.9.1.3:0"), Virtual: addr("10.9.0.100:5060"), Server: addr("10.9.0.21:5060"),
			Timeout: 400, Engine: "sip", Data: []byte("call-1@example.org"),
		},
		{Protocol: 0, Flags: route | conns.Inactive | conns.Template, Mark: 7, Client: addr("10.9.1.4:0"), Virtual: addr("0.0.0.7:0"), Server: addr("10.9.0.22:0"), Timeout: 500},
		{Protocol: 6, State: 7, Flags: route | conns.Inactive, Mark: 7, Client: addr("10.9.1.5:1005"), Virtual: addr("10.9.0.101:443"), Server: addr("10.9.0.22:443"), Timeout: 60},
		{Protocol: 132, State: 8, Client: addr("10.9.1.6:1006"), Virtual: addr("10.9.0.102:80"), Server: addr("10.9.0.23:80"), Timeout: 900, Unbound: true},
		{
			Protocol: 6, State: 1, Flags: conns.InSeq | conns.OutSeq, Client: addr("[2001:db8::1:1]:1007"), Virtual: addr("[2001:db8::100]:80"), Server: addr("[2001:db8::21]:8080"),
			Timeout: 900, In: conns.Sequence{Init: 1, Delta: 2, PreviousDelta: 3}, Out: conns.Sequence{Init: 4, Delta: 5, PreviousDelta: 6},
		},
		{Protocol: 17, Flags: conns.Inactive, Client: addr("[2001:db8::1:2]:1008"), Virtual: addr("[2001:db8::102]:53"), Server: addr("[2001:db8::23]:53"), Timeout: 300, Unbound: true},
	}, services
}

const quick = "this kernel lists its connections quickly, so that Table needs no BPF program"

// newTable returns a table that reads the kernel's connections with a BPF program. It skips the test if the
// kernel needs none.
func newTable(t testing.TB, services ...ipvs.Service) *conns.Table {
	t.Helper()
	table := conns.NewTable(conns.BPF, func() ipvs.Table { return ipvs.TableOf(services...) })
	t.Cleanup(func() { _ = table.Close() })
	switch source, why := table.Source(); {
	case source == "proc" && why == nil:
		t.Skip(quick)
	case source != "bpf":
		t.Fatalf("no BPF program: %v", why)
	}
	return table
}

// TestKernelTable compares what the kernel was told with what Table reads from both sources.
func TestKernelTable(t *testing.T) {
	told, services := kinds()
	for i := range told {
		told[i].Left = told[i].Timeout
	}
	d := enter(t, services...)
	teach(t, d, told)
	listed := slices.Clone(told)
	for i := range listed { // what /proc leaves out
		listed[i].Unbound, listed[i].In, listed[i].Out = false, conns.Sequence{}, conns.Sequence{}
		listed[i].Flags &^= conns.InSeq | conns.OutSeq
	}
	list := conns.NewTable(conns.Proc, func() ipvs.Table { return ipvs.TableOf(services...) })
	read(t, list) // after this, the destinations are no longer new
	if diff := cmp.Diff(listed, read(t, list), same); diff != "" {
		t.Errorf("list (-told +read)\n%s", diff)
	}
	for i := range told {
		told[i].Exact = true
	}
	walk := newTable(t)
	if diff := cmp.Diff(told, read(t, walk), same); diff != "" {
		t.Errorf("walk (-told +read)\n%s", diff)
	}
	t.Run("another network namespace", func(t *testing.T) {
		d := enter(t)
		if got := read(t, walk); len(got) > 0 {
			t.Errorf("a new one has %v", got)
		}
		teach(t, d, told[:1])
		told[0].Unbound = true
		if diff := cmp.Diff(told[:1], read(t, walk), same); diff != "" {
			t.Errorf("(-told +read)\n%s", diff)
		}
	})
}

// many is a number of connections from different clients.
type many int

func (n many) Each(_ context.Context, each func(*conns.Connection) error) error {
	c := conns.Connection{
		Protocol: 6, State: 1, Flags: conns.Route | conns.NoOutput, Virtual: netip.MustParseAddrPort("10.9.0.100:80"),
		Server: netip.MustParseAddrPort("10.9.0.21:80"), Timeout: 900, Left: 900,
	}
	for i := range uint32(n) {
		client := netip.AddrFrom4([4]byte(binary.BigEndian.AppendUint32(nil, 11<<24+i)))
		c.Client = netip.AddrPortFrom(client, 4000)
		if err := each(&c); err != nil {
			return err
		}
	}
	return nil
}

// count returns the number of entries of a table, and the error of Each.
func count(t testing.TB, table conns.Reader) (n int, err error) {
	err = table.Each(t.Context(), func(*conns.Connection) error {
		n++
		return nil
	})
	return n, err
}

// TestKernelUnprivileged reads tables without the privileges and kernel information that a BPF program needs.
func TestKernelUnprivileged(t *testing.T) {
	const small, large = 1000, 60_000
	d := enter(t)
	teach(t, d, many(small))
	readWithout := func(name string) {
		table := conns.NewTable(conns.Auto, func() ipvs.Table { return ipvs.Table{} })
		source, why := table.Source()
		if why == nil && source == "proc" {
			t.Skip(quick)
		}
		if source != "proc" || !strings.Contains(fmt.Sprint(why), name) {
			t.Errorf("without %s: %s, %v", name, source, why)
		}
		if n, err := count(t, table); n != small || err != nil {
			t.Errorf("without %s: %d connections, %v", name, n, err)
		}
	}
	for name, capability := range map[string]int{"CAP_BPF": unix.CAP_BPF, "CAP_PERFMON": unix.CAP_PERFMON, "CAP_SYSLOG": unix.CAP_SYSLOG} {
		drop(t, func() { readWithout(name) }, capability, unix.CAP_SYS_ADMIN)
	}
	const restrict, types = "/proc/sys/kernel/kptr_restrict", "/sys/kernel/btf"
	before, err := os.ReadFile(restrict)
	if err == nil {
		err = os.WriteFile(restrict, []byte("2"), 0)
	}
	if err != nil {
		t.Fatal(err)
	}
	defer os.WriteFile(restrict, before, 0) // the sysctl belongs to the whole host
	readWithout("kptr_restrict")
	if err := errors.Join(os.WriteFile(restrict, before, 0), unix.Mount("empty", types, "tmpfs", 0, "")); err != nil {
		t.Fatal(err)
	}
	readWithout("the types")
	if err := unix.Unmount(types, 0); err != nil {
		t.Fatal(err)
	}
	checkManyBuckets(t, small)
	n := 0
	for size := large; err == nil && size <= 8*large; size *= 2 { // the limit is in CPU time
		teach(t, d, many(size))
		n, err = count(t, conns.NewTable(conns.Proc, func() ipvs.Table { return ipvs.Table{} }))
	}
	if !errors.Is(err, conns.ErrTooLarge) || !strings.Contains(err.Error(), "sync.reader") {
		t.Errorf("%d connections, %v", n, err)
	}
}

// checkManyBuckets pretends that the kernel's hash table is an installed one. A Table must then leave /proc once its program is loaded,
// and without the privileges for that, still read all entries.
func checkManyBuckets(t *testing.T, entries int) {
	const parameters = "/sys/module/ip_vs/parameters"
	if err := unix.Mount("empty", parameters, "tmpfs", 0, ""); err != nil {
		t.Fatal(err)
	}
	defer unix.Unmount(parameters, 0)
	if err := os.WriteFile(parameters+"/conn_tab_bits", fmt.Appendln(nil, conns.TableBits), 0o444); err != nil {
		t.Fatal(err)
	}

	endsWith := func(reader string) {
		table := conns.NewTable(conns.Auto, func() ipvs.Table { return ipvs.Table{} })
		defer table.Close()
		reads := func(want string) {
			t.Helper()
			n := len(read(t, table))
			if used, why := table.Used(); n != entries || used != want {
				t.Errorf("%d connections from %s (%v), want %d from %s", n, used, why, entries, want)
			}
		}

		reads("proc")
		if table.Cost() == time.Hour {
			t.Error("a planned move would not read the table while the program loads")
		}

		if source, _ := table.Source(); source == "bpf" { // this waits for the program
			table.NarrowWindow()
		}
		reads("proc")
		reads(reader)
	}
	endsWith("bpf")
	drop(t, func() { endsWith("proc") }, unix.CAP_BPF, unix.CAP_SYS_ADMIN)
}

// drop calls f without some capabilities of this process.
func drop(t *testing.T, f func(), capabilities ...int) {
	t.Helper()
	header := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	var all, some [2]unix.CapUserData // 32 capabilities each
	if err := unix.Capget(&header, &all[0]); err != nil {
		t.Fatal(err)
	}
	some = all
	for _, c := range capabilities {
		some[c/32].Effective &^= 1 << (c % 32)
	}
	set := func(data *unix.CapUserData) {
		// Another thread loads the program.
		_, _, errno := syscall.AllThreadsSyscall(unix.SYS_CAPSET, uintptr(unsafe.Pointer(&header)), uintptr(unsafe.Pointer(data)), 0)
		if errno != 0 {
			t.Fatal(errno)
		}
	}
	set(&some[0])
	defer set(&all[0])
	f()
}

// BenchmarkReadTable reads the whole table. The x-proc metric says how many times longer the kernel takes to
// list it in /proc. To run it:
//
//	CGO_ENABLED=0 IPVS_HA_REAL_KERNEL=required go test -run '^$' -bench ReadTable -exec 'e2e/guest/run --' ./syncd/conns
func BenchmarkReadTable(b *testing.B) {
	for _, connections := range []int{10_000, 100_000} {
		b.Run(strconv.Itoa(connections), func(b *testing.B) {
			teach(b, enter(b), many(connections))
			table := newTable(b)
			listed := timeToRead(b, "ip_vs_conn")
			for b.Loop() {
				if n, err := count(b, table); n != connections || err != nil {
					b.Fatalf("%d connections, %v", n, err)
				}
			}
			b.ReportMetric(float64(listed)*float64(b.N)/float64(b.Elapsed()), "x-proc")
		})
	}
}
