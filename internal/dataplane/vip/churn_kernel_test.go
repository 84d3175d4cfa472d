package vip

import (
	"strings"
	"testing"
	"time"
)

// TestKernelInterfaceChurn adds and deletes interfaces while the fence reads them, as on a host with containers.
func TestKernelInterfaceChurn(t *testing.T) {
	b, v := newBench(t), address(vip4)
	// Most are ports, which get no filters. Deleting many filters at once would hold up the other tests' namespaces.
	const ports = "for i in $(seq 100); do echo link add $name$i link low master ports group $group type macvlan; done"
	b.in(b.director, "ip link add ports type bridge; ip link add low type veth peer name high; name=idle group=6; "+ports+" | ip -batch -")
	b.keep(Config{Fence: true, Kind: Auto})
	b.own(time.Minute, v)
	b.in(b.director, `name=brief group=7; for round in $(seq 10); do
		echo link add way group 7 type bridge; `+ports+`; echo link del group 7; done | ip -batch -`)
	b.in(b.director, "ip link add last type bridge")
	b.awaitScan()
	b.awaitAccepted(v.Addr())
	if s := b.k.Status(); s.FenceKind != BPF || s.FenceRebuilt > 0 {
		t.Errorf("%s, because %s; rebuilt %d times", s.FenceKind, s.FenceReason, s.FenceRebuilt)
	}
	if !strings.Contains(b.in(b.director, "tc filter show dev last ingress"), "ipvs-ha") {
		t.Error("a new interface has no filter")
	}
}

// TestKernelFormerWayIn treats an interface as a hypervisor does: it becomes a port, and gets other qdiscs.
func TestKernelFormerWayIn(t *testing.T) {
	t.Parallel()
	b, v := newBench(t), address(vip4)
	b.keep(Config{Fence: true, Kind: Auto})
	b.own(time.Minute, v)
	b.in(b.director, "ip link add guests type bridge; ip link add vnet0 type veth peer name guest")
	b.awaitScan()
	b.in(b.director, "ip link set vnet0 master guests; tc qdisc del dev vnet0 clsact || true") // the agent may be faster
	b.awaitScan()
	b.in(b.director, "tc qdisc add dev vnet0 ingress")
	b.awaitScan()
	if s := b.k.Status(); s.FenceKind != BPF || s.FenceRebuilt > 0 {
		t.Errorf("%s, because %s; rebuilt %d times", s.FenceKind, s.FenceReason, s.FenceRebuilt)
	}
}
