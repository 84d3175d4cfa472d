package e2e_test

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/arplimit"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/rawip"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// TestARPStaysWithinTheLimit counts the frames of the directors as a switch that inspects ARP does.
func TestARPStaysWithinTheLimit(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	alongside(t)
	run := func(name string, count int, with option, needs ...testenv.Requirement) {
		t.Run(name, func(t *testing.T) {
			testenv.Need(t, append(needs, testenv.Netns)...)
			alongside(t)
			var vips []string
			for i := range count {
				vips = append(vips, fmt.Sprint("10.9.0.", 100+i))
			}
			newLab(t, with, onlyVIPs(vips...)).countARPInMoves()
		})
	}

	run("four VIPs", 4, aPair)
	run("one VIP", 1, aPair, testenv.Full)
	run("two VIPs", 2, aPair, testenv.Full)
	run("fast", 4, allOf{aPair, withProfile("fast")}, testenv.Full)
	run("three nodes", 4, allOf{threeNodes, routed}, testenv.Full)
	run("twelve VIPs", 12, allOf{aPair, withKey("vip.arp_limit", "14")}, testenv.Full)
}

// countARPInMoves moves the VIPs in each way. The next owner must announce them all, and no director may exceed the limit.
func (l *lab) countARPInMoves() {
	taps := map[*node]func() []arpFrame{}
	for _, n := range l.nodes {
		taps[n] = l.tapARP(n)
	}
	step := func(name string, do func()) {
		do()
		frames := map[*node][]arpFrame{}
		l.await("an announcement of each VIP after "+name, func() error {
			announced := map[netip.Addr]bool{}
			for n, tap := range taps {
				frames[n] = append(frames[n], tap()...)
				for _, f := range frames[n] {
					announced[f.sender] = announced[f.sender] || f.sender == f.target
				}
			}
			return unless(!slices.ContainsFunc(l.vips, func(a string) bool { return !announced[netip.MustParseAddr(a)] }), "only %v", announced)
		})

		time.Sleep(2500 * time.Millisecond) // for the repeats, and the questions that follow a loss
		for _, n := range l.nodes {
			all := append(frames[n], taps[n]()...)
			own := slices.DeleteFunc(slices.Clone(all), l.isKernels)
			l.t.Logf("%d VIPs, %s: %s has sent at most %d frames in a second, and %d with the kernel's", len(l.vips), name, n.name, busiestSecond(own), busiestSecond(all))
			if busiestSecond(own) > arplimit.Default {
				l.t.Errorf("%s: %s has sent too many frames: %v", name, n.name, own)
			}
		}
	}
	transfer := func() {
		owner := l.awaitLeader()
		owner.mustHA("transfer", l.others(owner)[0].name, "--timeout", "1m")
	}

	var plug func()
	step("the start", l.start)
	step("a transfer", transfer)
	step("a pulled cable", func() { plug = unplugged(l, l.awaitLeader()) })
	step("a return", func() { plug(); l.awaitWhole() })
	if testenv.Offered(testenv.Full) {
		step("six transfers", func() {
			for range 6 {
				transfer()
			}
		})
	}
	step("a pulled cable without a gateway", func() {
		owner := l.awaitLeader()
		l.net().Cable(l.gateway, false)
		unplugged(l, owner)
	})
}

// TestProbesStayWithinTheLimit takes four VIPs over from another program while the agent of one director is down.
func TestProbesStayWithinTheLimit(t *testing.T) {
	for i, name := range []string{"held there", "held elsewhere"} {
		t.Run(name, func(t *testing.T) {
			testenv.Need(t, testenv.Netns, testenv.Full)
			alongside(t)
			l := newLab(t, named("d1", "d2", "d3"), withoutServices, slowly, withVIPs)
			l.startAll()
			owner := l.awaitLeader()
			owner.mustApply(vipsOnly, "apply", "-f", "-")
			silent, holder := l.others(owner)[0], l.others(owner)[i]
			owner.mustHA("drain", holder.name) // or the group would move there
			silent.kill(syscall.SIGTERM)

			vips := []string{"10.9.0.101", "10.9.0.102", "10.9.0.103", "10.9.0.104"}
			for _, a := range vips {
				l.net().Address(holder.ns, "eth0", a+"/32")
			}
			tap := l.tapARP(owner)
			var frames []arpFrame
			announced := func() (count int) {
				frames = append(frames, slices.DeleteFunc(tap(), l.isKernels)...)
				for _, a := range vips {
					if slices.ContainsFunc(frames, func(f arpFrame) bool { return f.sender.String() == a }) {
						count++
					}
				}
				return count
			}

			owner.mustApply("vips: [{address: "+strings.Join(vips, "}, {address: ")+"}]\nservices: []\n", "apply", "--yes", "-f", "-")
			time.Sleep(5 * time.Second)
			if n := announced(); n > 0 {
				t.Fatalf("%d VIPs have started beside the other program", n)
			}

			l.run("ip", "-n", holder.ns, "addr", "flush", "dev", "eth0", "to", "10.9.0.96/28")
			released := time.Now()
			l.await("the start of the VIPs", func() error { return unless(announced() == len(vips), "only %d", announced()) })
			t.Logf("the last VIP has started after %v, with at most %d frames in a second", time.Since(released), busiestSecond(frames))
			if busiestSecond(frames) > arplimit.Default {
				t.Errorf("too many frames: %v", frames)
			}
		})
	}
}

// An arpFrame is one that a director has sent.
type arpFrame struct {
	at             time.Duration
	sender, target netip.Addr
}

// isKernels reports whether a frame is about neither a VIP nor the gateway, or answers another host.
func (l *lab) isKernels(f arpFrame) bool {
	asksGateway := strings.HasSuffix(f.target.String(), ".1") && !slices.Contains(l.vips, f.sender.String())
	return f.sender != f.target && !f.sender.IsUnspecified() && !asksGateway
}

func busiestSecond(frames []arpFrame) (most int) {
	first := 0
	for i, f := range frames {
		for f.at-frames[first].at >= time.Second {
			first++
		}
		most = max(most, i+1-first)
	}
	return most
}

// tapARP returns a function that returns the frames that n has sent since its last call.
func (l *lab) tapARP(n *node) func() []arpFrame {
	l.t.Helper()
	fd := l.net().PacketSocket(n.ns, "eth0", unix.SOCK_DGRAM, 0)
	l.t.Cleanup(func() { _ = unix.Close(fd) })
	must(l.t, unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_TIMESTAMPNS, 1))
	must(l.t, rawip.Receive(fd, unix.ETH_P_ALL, []bpf.Instruction{
		bpf.LoadExtension{Num: bpf.ExtType},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: unix.PACKET_OUTGOING, SkipTrue: 3},
		bpf.LoadExtension{Num: bpf.ExtProto},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: unix.ETH_P_ARP, SkipTrue: 1},
		bpf.RetConstant{Val: 64},
		bpf.RetConstant{},
	}))

	return func() (frames []arpFrame) {
		body, control := make([]byte, 64), make([]byte, 64)
		for {
			_, size, _, _, err := unix.Recvmsg(fd, body, control, unix.MSG_DONTWAIT)
			if err != nil {
				return frames
			}

			stamps, err := unix.ParseSocketControlMessage(control[:size])
			must(l.t, err)
			var at unix.Timespec
			_, err = binary.Decode(stamps[0].Data, binary.NativeEndian, &at)
			must(l.t, err)
			frames = append(frames, arpFrame{time.Duration(at.Nano()), netip.AddrFrom4([4]byte(body[14:])), netip.AddrFrom4([4]byte(body[24:]))})
		}
	}
}
