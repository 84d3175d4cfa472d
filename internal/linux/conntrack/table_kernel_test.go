package conntrack

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os/exec"
	"slices"
	"testing"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	vlink "github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// isolated returns the Table of a new network namespace.
func isolated(t *testing.T) *Table {
	testenv.Need(t, testenv.Netns, testenv.EachKernel)
	testenv.Isolate(t)
	return another(t)
}

func another(t *testing.T) *Table {
	table, err := Open(0)
	must(t, err)
	t.Cleanup(func() { table.Close() })
	return table
}

func all(t *testing.T, table *Table) (list []Translation) {
	t.Helper()
	must(t, table.Each(func(one Translation) error { list = append(list, one.Identity()); return nil }))
	return list
}

func port(a netip.AddrPort, p int) netip.AddrPort { return netip.AddrPortFrom(a.Addr(), uint16(p)) }

func TestKernelKeepsTranslations(t *testing.T) {
	table := isolated(t)
	for _, one := range samples() {
		check := func(step string) {
			t.Helper()
			table.out.about(msgGet, 0, 0, one.request())
			message, err := table.socket.ask(&table.out)
			got, found := new(entry).translation(message)
			if got.Timeout <= one.Timeout && got.Timeout+100 > one.Timeout {
				got.Timeout = one.Timeout
			}
			if got != one || !found || err != nil {
				t.Errorf("%s: %+v, want %+v: %v", step, got, one, err)
			}
		}
		must(t, table.Put(one, false))
		check("new")
		if one.Timeout = 9000; one.Protocol == unix.IPPROTO_TCP {
			one.State = 7
		}
		must(t, table.Put(one, false))
		check("changed")
		must(t, table.Assure(one))
		one.Assured = false
		must(t, table.Put(one, true))
		one.Assured = true
		check("assured")
		other := one
		other.Source = port(one.Source, 2001)
		must(t, table.Remove(other))
		check("after the removal of another")
	}
	if entries, limit, err := Count(); entries != 4 || limit < 1000 || err != nil || len(all(t, table)) != 4 {
		t.Errorf("%d of %d entries: %v", entries, limit, err)
	}
	list := samples()
	for range 2 {
		must(t, table.Remove(list[0]))
		must(t, Forget(list[1].Protocol, list[1].Client, list[1].Service))
	}
	deleted, err := DeleteTranslations(func(one Translation) bool { return one.Protocol == unix.IPPROTO_UDP })
	if left := all(t, table); deleted != 1 || err != nil || !slices.Equal(left, []Translation{list[3].Identity()}) {
		t.Errorf("deleted %d, and left %+v: %v", deleted, left, err)
	}
}

func TestKernelReplacesTranslations(t *testing.T) {
	table := isolated(t)
	const established, closed = 3, 7
	for _, c := range []struct {
		old, new    uint8
		force, wins bool
	}{
		{established, established, true, true},
		{established, established, false, false},
		{closed, established, false, true},
		{closed, closed, false, false},
	} {
		one := samples()[1]
		sameClient, samePort := one, one
		sameClient.Source, sameClient.State = port(one.Source, 2001), c.old
		samePort.Client, samePort.State = port(one.Client, 4001), c.old
		one.State = c.new
		for _, old := range []Translation{sameClient, samePort} {
			must(t, table.Put(old, true))
		}
		must(t, table.Put(one, c.force))
		if got := all(t, table); slices.Contains(got, one.Identity()) != c.wins || (len(got) == 1) != c.wins {
			t.Errorf("%+v: %+v", c, got)
		}
		_, err := DeleteTranslations(func(Translation) bool { return true })
		must(t, err)
	}
}

// TestKernelIgnoresOtherEntries: a stray packet's entry makes way, and one of plain masq changes no port.
func TestKernelIgnoresOtherEntries(t *testing.T) {
	table, one := isolated(t), samples()[0]
	tuple := func(from, to netip.AddrPort) vlink.IPTuple {
		return vlink.IPTuple{Protocol: one.Protocol, SrcIP: from.Addr().AsSlice(), SrcPort: from.Port(), DstIP: to.Addr().AsSlice(), DstPort: to.Port()}
	}
	for _, flow := range []vlink.ConntrackFlow{
		{Forward: tuple(one.Server, one.Source), Reverse: tuple(one.Source, one.Server)},
		{Forward: tuple(one.Client, port(one.Service, 81)), Reverse: tuple(one.Server, one.Client)},
	} {
		flow.FamilyType, flow.TimeOut = unix.AF_INET, 600
		must(t, vlink.ConntrackCreate(vlink.ConntrackTable, unix.AF_INET, &flow))
	}
	must(t, table.Put(one, false))
	if entries, _, _ := table.Count(); entries != 2 || !slices.Equal(all(t, table), []Translation{one.Identity()}) {
		t.Errorf("%d entries, and these translations: %+v", entries, all(t, table))
	}
}

// tracking makes the kernel track and translate packets, and returns the loopback interface.
func tracking(t *testing.T) vlink.Link {
	lo, err := vlink.LinkByName("lo")
	must(t, err)
	must(t, vlink.LinkSetUp(lo))
	rules := &nftables.Conn{}
	nat := rules.AddTable(&nftables.Table{Family: nftables.TableFamilyINet, Name: "test"})
	chain := rules.AddChain(&nftables.Chain{Table: nat, Name: "nat", Type: nftables.ChainTypeNAT, Hooknum: nftables.ChainHookPostrouting, Priority: nftables.ChainPriorityNATSource})
	rules.AddRule(&nftables.Rule{Table: nat, Chain: chain, Exprs: []expr.Any{&expr.Ct{Register: 1, Key: expr.CtKeySTATE}}}) // switches conntrack on
	must(t, rules.Flush())
	return lo
}

func makeLocal(t *testing.T, lo vlink.Link, a netip.Addr) {
	must(t, vlink.RouteAdd(&vlink.Route{
		LinkIndex: lo.Attrs().Index, Table: unix.RT_TABLE_LOCAL, Type: unix.RTN_LOCAL, Scope: vlink.SCOPE_HOST,
		Dst: &net.IPNet{IP: a.AsSlice(), Mask: net.CIDRMask(a.BitLen(), a.BitLen())},
	}))
	if a.Is6() {
		must(t, vlink.AddrAdd(lo, &vlink.Addr{IPNet: vlink.NewIPNet(a.AsSlice()), Flags: unix.IFA_F_NODAD}))
	}
}

// TestKernelTranslatesWithCopies: a server's packet to the source reaches the client.
func TestKernelTranslatesWithCopies(t *testing.T) {
	table := isolated(t)
	lo := tracking(t)
	for _, one := range []Translation{samples()[0], samples()[2]} {
		var sockets []*net.UDPConn
		for _, end := range []netip.AddrPort{one.Client, one.Server, one.Source} {
			makeLocal(t, lo, end.Addr())
			socket, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(end))
			must(t, err)
			defer socket.Close()
			sockets = append(sockets, socket)
		}
		must(t, table.Put(one, true))
		_, err := sockets[1].WriteToUDPAddrPort([]byte("answer"), one.Source)
		must(t, err)
		must(t, sockets[0].SetReadDeadline(time.Now().Add(20*time.Second)))
		if _, err := sockets[0].Read(make([]byte, 10)); err != nil {
			t.Errorf("%s got no answer: %v", one.Client, err)
		}
	}
}

func TestKernelEvents(t *testing.T) {
	table, other := isolated(t), another(t)
	events, err := table.Listen()
	must(t, err)
	defer events.Close()
	must(t, events.bell.SetReadDeadline(time.Now().Add(time.Minute)))
	one := samples()[3]
	must(t, table.Put(samples()[0], true)) // its own changes are no events
	must(t, other.Put(one, true))
	one.State = 7
	must(t, other.Put(one, true))
	must(t, other.Remove(one))
	must(t, events.Mark(5))
	must(t, other.Put(one, true))
	room := make([]Event, 8)
	b, err := events.Read(room)
	if e := b.Events; err != nil || b.Mark != 5 || b.Lost || len(e) != 3 || e[2].Identity() != one.Identity() ||
		!e[0].New || !e[0].Established() || e[1].New || e[1].Gone || !e[1].Closed() || !e[2].Gone || e[2].Timeout == 0 {
		t.Fatalf("%+v: %v", b, err)
	}

	must(t, control(events.socket.raw, func(fd int) error { return unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUF, 1) }))
	for p := range 100 {
		one.Client, one.Source = port(one.Client, 5000+p), port(one.Source, 5000+p)
		must(t, other.Put(one, true))
	}
	for !b.Lost {
		b, err = events.Read(room[:1:1])
		must(t, err)
	}
	must(t, other.Remove(one))
	if b, err = events.Read(room); err != nil || b.Lost || len(b.Events) != 1 || !b.Events[0].Gone {
		t.Errorf("after the loss was reported: %+v: %v", b, err)
	}
}

// TestKernelFullTable: Put leaves the host some room, and the kernel evicts no assured entry.
func TestKernelFullTable(t *testing.T) {
	testenv.Need(t, testenv.Guest, testenv.EachKernel)
	table := isolated(t)
	_, before, err := table.Count()
	must(t, err)
	limit := func(entries int) { // for all namespaces of the guest, and only the first may set it
		set := fmt.Sprintf("echo %d >/proc/sys/net/netfilter/nf_conntrack_max", entries)
		must(t, exec.Command("busybox", "nsenter", "-t", "1", "-n", "sh", "-c", set).Run())
	}
	const room = 500
	limit(room)
	defer limit(before)
	flow := func(p int) Translation {
		one := samples()[0]
		one.Client, one.Source = port(one.Client, 2000+p), port(one.Source, 2000+p)
		return one
	}
	next := 0
	fill := func(want int, add func(Translation) error) {
		t.Helper()
		for range room {
			if next++; !errors.Is(add(flow(next)), ErrFull) {
				must(t, table.Assure(flow(next)))
			}
		}
		if entries, limit, _ := table.Count(); entries != want || limit != room {
			t.Errorf("%d of %d entries, want %d", entries, limit, want)
		}
	}
	fill(room*spareAt/100, func(one Translation) error {
		one.Protocol, one.State = unix.IPPROTO_TCP, nl.TCP_CONNTRACK_TIME_WAIT
		must(t, table.Put(one, true))
		return nil
	})
	ending := flow(0)
	ending.Protocol, ending.State, ending.Assured = unix.IPPROTO_TCP, nl.TCP_CONNTRACK_ESTABLISHED, true
	must(t, table.Put(ending, true))
	ending.State = nl.TCP_CONNTRACK_TIME_WAIT
	changes := []Change{{Translation: ending, Action: Offer, Hint: Absent}}
	if table.Apply(changes); !changes[0].Written {
		t.Errorf("a crowded table does not close its copy: %v", changes[0].Err)
	}
	must(t, table.Each(table.Remove))
	next = 0
	fill(room*fullAt/100, func(one Translation) error { return table.Put(one, true) })
	fill(room, func(one Translation) error { table.room, table.spareRoom = 1, 1; return table.Put(one, true) })
	table.room, table.spareRoom = 0, 0
	successor := flow(1)
	successor.Client = port(successor.Client, 1000)
	err = table.Put(successor, true)
	if left := all(t, table); !errors.Is(err, ErrFull) || slices.Contains(left, flow(1).Identity()) || len(left) != room-1 || !slices.Contains(left, flow(2).Identity()) {
		t.Errorf("%d entries are left, want all but the former client of a port: %v", len(left), err)
	}
	must(t, table.Put(flow(2), true))
}

// TestKernelEvictsOnlySpareEntries: a handshake may be complete by the time that its entry is to go.
func TestKernelEvictsOnlySpareEntries(t *testing.T) {
	table := isolated(t)
	const established, closeWait, timeWait = 3, 5, 7
	for _, c := range []struct {
		state          uint8
		assured, stays bool
	}{{established, false, false}, {timeWait, true, false}, {closeWait, true, true}, {established, true, true}} {
		one := samples()[0]
		one.Protocol = unix.IPPROTO_TCP
		listed := one
		listed.Assured = false
		one.State, one.Assured = c.state, c.assured
		must(t, errors.Join(table.applyOne(one, Renew), table.applyOne(listed, Evict)))
		if left := all(t, table); len(left) == 1 != c.stays {
			t.Errorf("%+v: %+v is left", c, left)
		}
	}
}

// TestKernelReopensClosedCopies: a SYN from the same port replaces the copy of a closed connection, as it does an original.
// So it does if the copy was made before the last packets of its connection.
func TestKernelReopensClosedCopies(t *testing.T) {
	table := isolated(t)
	lo := tracking(t)
	const established, finWait, closeWait, lastAck, timeWait, reset = 3, 4, 5, 6, 7, 8
	for _, one := range []Translation{samples()[1], samples()[3]} {
		makeLocal(t, lo, one.Client.Addr())
		makeLocal(t, lo, one.Service.Addr())

		// Like a remote client's, the SYN has no connecting socket here. With one, Linux 7.3 replaces even an open entry.
		network := "ip6:"
		if one.Client.Addr().Is4() {
			network = "ip4:"
		}
		raw, err := net.ListenPacket(fmt.Sprint(network, unix.IPPROTO_RAW), "")
		must(t, err)
		t.Cleanup(func() { raw.Close() })

		for _, c := range []struct {
			states []uint8
			stays  bool
		}{
			{[]uint8{established}, true},
			{[]uint8{timeWait}, false},
			{[]uint8{reset}, false},
			{[]uint8{established, timeWait}, false},
			{[]uint8{established, reset}, false},
			{[]uint8{finWait}, false},
			{[]uint8{closeWait}, false},
			{[]uint8{lastAck}, false},
		} {
			one.Client, one.Source = port(one.Client, int(one.Client.Port())+1), port(one.Source, int(one.Source.Port())+1)
			for _, one.State = range c.states {
				must(t, table.Put(one, true))
			}
			if !one.Established() && !one.Closed() { // the last packets change only the state
				r := &table.out
				r.about(msgNew, 0, 0, one.request())
				r.nest(nl.CTA_PROTOINFO, func() {
					r.nest(nl.CTA_PROTOINFO_TCP, func() { r.add(nl.CTA_PROTOINFO_TCP_STATE, timeWait) })
				})
				_, err := table.socket.ask(r)
				must(t, err)
			}
			(&wire{t: t, one: one, raw: raw}).send(handshake[0])
			if stays := slices.Contains(all(t, table), one.Identity()); stays != c.stays {
				t.Errorf("%s after the states %v: the copy stays: %t, want %t", one.Client, c.states, stays, c.stays)
			}
		}
	}
}
