package conntrack

import (
	"net"
	"runtime"
	"testing"

	vlink "github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

type filter func(*vlink.ConntrackFlow) bool

func (f filter) MatchConntrackFlow(flow *vlink.ConntrackFlow) bool { return f(flow) }

func liveBytes() int {
	var stats runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return int(stats.HeapAlloc)
}

func TestDeleteKeepsNoDump(t *testing.T) {
	testenv.Need(t, testenv.Root)
	testenv.Isolate(t)
	handle, err := vlink.NewHandle(unix.NETLINK_NETFILTER)
	if err != nil {
		t.Fatalf("needs conntrack: %v", err)
	}
	defer handle.Close()
	const entries = 4000
	client, vip, server := net.IP{10, 9, 0, 50}, net.IP{10, 9, 0, 100}, net.IP{10, 1, 0, 21}
	for port := uint16(1); port <= entries; port++ {
		err := handle.ConntrackCreate(vlink.ConntrackTable, unix.AF_INET, &vlink.ConntrackFlow{
			FamilyType: unix.AF_INET, TimeOut: 600, ProtoInfo: &vlink.ProtoInfoTCP{State: nl.TCP_CONNTRACK_ESTABLISHED},
			Forward: vlink.IPTuple{Protocol: unix.IPPROTO_TCP, SrcIP: client, SrcPort: port, DstIP: vip, DstPort: 80},
			Reverse: vlink.IPTuple{Protocol: unix.IPPROTO_TCP, SrcIP: server, SrcPort: 8080, DstIP: client, DstPort: port},
		})
		if err != nil {
			t.Fatalf("needs conntrack: %v", err)
		}
	}
	before, seen, grown := liveBytes(), 0, 0
	deleted, err := Delete(filter(func(f *vlink.ConntrackFlow) bool {
		if seen++; seen == entries/4 {
			grown = liveBytes() - before
		}
		tcp, _ := f.ProtoInfo.(*vlink.ProtoInfoTCP)
		return f.Forward.SrcPort%4 == 0 && f.Forward.DstIP.Equal(vip) && f.Reverse.SrcIP.Equal(server) && f.Reverse.SrcPort == 8080 &&
			tcp != nil && tcp.State == nl.TCP_CONNTRACK_ESTABLISHED
	}))
	left, _ := handle.ConntrackTableList(vlink.ConntrackTable, unix.AF_INET)
	if err != nil || deleted != entries/4 || len(left) != entries-deleted {
		t.Errorf("deleted %d of %d entries and left %d, want a quarter deleted: %v", deleted, entries, len(left), err)
	}
	if grown > 256<<10 {
		t.Errorf("Delete holds %d KiB", grown>>10)
	}
}
