package vip

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip/fence"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// awaitTC waits until an interface has exactly these of the qdisc clsact, the fence's filters and a filter u32.
func (b *bench) awaitTC(name, want string) {
	b.t.Helper()
	b.await(name+" has "+want, func() error {
		out := b.in(b.director, "tc qdisc show dev "+name+"; for way in ingress egress; do tc filter show dev "+name+" $way; done")
		for _, part := range []string{"clsact", "ipvs-ha", "u32"} {
			if strings.Contains(out, part) != strings.Contains(want, part) {
				return errors.New(out)
			}
		}
		return nil
	})
}

const (
	fenced      = "clsact ipvs-ha"
	otherFilter = "tc filter add dev shared egress priority 5 u32 match u32 0 0 flowid 1:1"
)

func TestKernelPortsLoseTheQdisc(t *testing.T) {
	t.Parallel()
	b, v := newBench(t), address(vip4)
	b.in(b.director, `ip link add guests type bridge; ip link add vnet0 type veth peer name alone; ip link add shared type veth peer name theirs
		tc qdisc add dev theirs clsact`)
	b.keep(Config{Fence: true, Kind: Auto})
	b.own(time.Minute, v)
	b.awaitScan()
	b.awaitTC("vnet0", fenced)
	b.in(b.director, otherFilter+"; for l in shared theirs vnet0; do ip link set $l master guests; done")
	for name, want := range map[string]string{"vnet0": "", "shared": "clsact u32", "theirs": "clsact", "alone": fenced, "guests": fenced} {
		b.awaitTC(name, want)
	}
	b.in(b.director, "tc qdisc add dev vnet0 handle ffff: ingress")
	b.awaitScan()
	b.in(b.director, "tc qdisc del dev vnet0 ingress; ip link set vnet0 nomaster")
	b.awaitTC("vnet0", fenced)
	if s := b.k.Status(); s.FenceKind != BPF || s.FenceRebuilt > 0 {
		t.Errorf("%s, because %s; rebuilt %d times", s.FenceKind, s.FenceReason, s.FenceRebuilt)
	}
}

// TestKernelPortsOfAnEarlierProcess finds filters on a port, as after a crash, and an empty qdisc, as after a stop.
func TestKernelPortsOfAnEarlierProcess(t *testing.T) {
	t.Parallel()
	for _, kind := range []FenceKind{BPF, NFT} {
		b, v := newBench(t), address(vip4)
		b.in(b.director, "ip link add guests type bridge; ip link add crashed type veth peer name stopped; ip link add shared type veth peer name alone")
		b.inside(b.director, func() error {
			f, err := openFences(BPF, discard, func() {})
			if err != nil {
				return err
			}
			defer f.Close()
			return f.BuildSlots(fence.Slots{v.Addr(): 0}, RealServer{})
		})
		b.in(b.director, otherFilter+`; tc filter del dev stopped ingress; tc filter del dev stopped egress
			for l in crashed stopped shared; do ip link set $l master guests; done`)
		b.keep(Config{Fence: true, Kind: kind})
		b.standby(v)
		for name, want := range map[string]string{"crashed": "", "stopped": "", "shared": "clsact u32"} {
			b.awaitTC(name, want)
		}
	}
}

func TestKernelOtherMasters(t *testing.T) {
	testenv.Need(t, testenv.Guest) // a host's kernel may lack bonds and VRFs
	t.Parallel()
	for kind, want := range map[string]string{"bond": "", "vrf table 7": fenced} {
		b, v := newBench(t), address(vip4)
		b.in(b.director, "ip link add top type "+kind)
		b.in(b.director, "ip link add member type veth peer name alone")
		b.keep(Config{Fence: true, Kind: BPF})
		b.own(time.Minute, v)
		b.awaitTC("member", fenced)
		b.in(b.director, "ip link set member master top")
		b.awaitScan()
		b.awaitTC("member", want)
	}
}
