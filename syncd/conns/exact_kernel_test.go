package conns_test

import (
	"bytes"
	"context"
	"io"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/syncd"
	"github.com/ipvs-ha/ipvs-ha/syncd/conns"
)

// TestKernelMarks gives copies with the wrong mark the right one. The kernel seems to lack CONFIG_KALLSYMS_ALL, and the
// table is small, so only the two services with the same server call for the BPF program.
func TestKernelMarks(t *testing.T) {
	at := netip.MustParseAddrPort
	marked := func(mark uint32, forward ipvs.Forward) ipvs.Service {
		return ipvs.Service{Key: ipvs.ServiceMarked(ipvs.IPv4, mark), Scheduler: "rr", Destinations: []ipvs.Destination{{Addr: at("10.9.0.21:0"), Forward: forward, Weight: 1}}}
	}
	services := []ipvs.Service{marked(3, ipvs.DRoute), marked(7, ipvs.Tunnel)}
	d := enter(t, services...)
	if resizable() {
		testenv.Skip(t, "the BPF program cannot read this kernel's resizable table")
	}
	if err := unix.Mount("/dev/null", "/proc/kallsyms", "", unix.MS_BIND, ""); err != nil {
		t.Fatal(err)
	}
	defer unix.Unmount("/proc/kallsyms", 0)
	written := ipvs.TableOf(services...)
	table := conns.NewTable(conns.Auto, func() ipvs.Table { return written })
	defer table.Close()
	if source, why := table.Source(); source != "bpf" {
		t.Fatalf("no BPF program: %v", why)
	}

	right := entries{{Protocol: 6, State: 1}, {Protocol: 17, Flags: conns.Inactive}, {Protocol: 132, State: 8}}
	var wrong entries
	for i := range right {
		c := &right[i]
		c.Client, c.Virtual, c.Server = netip.AddrPortFrom(netip.MustParseAddr("10.9.1.1"), uint16(1+i)), at("10.9.0.100:80"), at("10.9.0.21:80")
		c.Flags, c.Mark, c.Timeout, c.Left, c.Exact = c.Flags|conns.Tunnel|conns.NoOutput, 7, 300, 300, true
		wrong = append(wrong, *c)
		wrong[i].Mark = 3
	}
	teach(t, d, wrong)
	f := &conns.Follower{
		Table: table, Empty: func() bool { return false },
		Open:     func(d ipvs.Daemon) (conns.Daemon, error) { return syncd.OpenInjector(d) },
		Services: func() (_, _ ipvs.Table) { return written, written },
		Fetch: func(ctx context.Context, _ string) (io.ReadCloser, error) {
			var records bytes.Buffer
			return io.NopCloser(&records), conns.Write(ctx, &records, right)
		},
	}
	if s := f.Round(t.Context(), conns.Target{Active: "d1", Daemon: d}); s.Failure != nil || s.Unlike != len(right) {
		t.Fatalf("%+v", s)
	}
	for began := time.Now(); !cmp.Equal(right, read(t, table), same); time.Sleep(10 * time.Millisecond) { // replaced entries expire
		if time.Since(began) > time.Minute {
			t.Fatalf("(-want +read)\n%s", cmp.Diff(right, read(t, table), same))
		}
	}

	const others = 8_000 // most likely, some are in the first and in the last bucket
	teach(t, d, many(others))
	if n, err := count(t, table); n != others+len(right) || err != nil {
		t.Errorf("%d connections, %v", n, err)
	}
}

// TestKernelOrigins tells an entry that a packet has made from a copy, with each of the kernel's two lists.
func TestKernelOrigins(t *testing.T) {
	told, services := kinds()
	service := services[2]
	service.Destinations[0].Forward = ipvs.DRoute
	for _, engine := range []string{"", "sip"} {
		t.Run("engine "+engine, func(t *testing.T) {
			service.Persistence = ipvs.Persistence{}
			d := enter(t, service)
			eth0, _ := netlink.LinkByName("eth0")
			if err := netlink.RouteAdd(&netlink.Route{LinkIndex: eth0.Attrs().Index, Dst: netlink.NewIPNet(service.Key.Addr.AsSlice())}); err != nil {
				t.Fatal(err)
			}
			conn, err := net.Dial("udp", "10.9.0.100:5060")
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			_, _ = conn.Write([]byte("x")) // the server has no route
			told[0].Left = 60
			teach(t, d, told[:1])
			service.Persistence.Engine = engine
			got := read(t, conns.NewTable(conns.Proc, func() ipvs.Table { return ipvs.TableOf(service) }))
			if len(got) != 2 || !got[0].Local || got[1].Local {
				t.Errorf("%+v", got)
			}
		})
	}
}
