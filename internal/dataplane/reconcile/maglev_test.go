package reconcile

import (
	"context"
	"encoding/binary"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/kernel"
	"github.com/ipvs-ha/ipvs-ha/kernel/memkernel"
)

// A farm is an mh service with the servers 10.8.0.N.
type farm struct {
	weights  map[byte]int32
	shares   map[byte]uint8 // the verdicts
	strict   bool           // the operator has not written mh-fallback
	ordinary bool           // not in a group
}

func serverOf(n byte) netip.AddrPort {
	return netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 8, 0, n}), 80)
}

func (f farm) desired(t testing.TB, vip string) Desired {
	t.Helper()
	s := parseService(t, "tcp://"+vip+":80,mh")
	s.Flags, s.Checks = ipvs.MHPort|ipvs.MHFallback, ipvs.CheckNamesOf("tcp")
	if f.strict {
		s.Flags = ipvs.MHPort
	}
	verdict := ipvs.ServiceVerdict{Key: s.Key}
	for _, n := range slices.Sorted(maps.Keys(f.weights)) {
		s.Destinations = append(s.Destinations, ipvs.Destination{Addr: serverOf(n), Forward: ipvs.DRoute, Weight: f.weights[n]})
		if share, judged := f.shares[n]; judged {
			verdict.Shares = append(verdict.Shares, ipvs.Share{Address: serverOf(n), Percent: share})
		}
	}
	if f.ordinary {
		vip = "192.0.2.250"
	}
	written := withGroup(t, vip)
	written, err := written.Apply(ipvs.Change{Op: ipvs.SetChecks, Checks: &ipvs.Checks{{Name: "tcp", TCP: &ipvs.TCPCheck{}}}})
	if err == nil {
		written, err = written.Apply(ipvs.Diff(ipvs.Table{}, ipvs.TableOf(s))...)
	}
	if err != nil {
		t.Fatal(err)
	}
	return Desired{Table: ipvs.Effective{}.WithTable(written).WithVerdicts(verdict).Table(), Written: written, Revision: 1}
}

// weightLog is a kernel that notes the weights that it gets.
type weightLog struct {
	*memkernel.Kernel
	writes []string // SERVER=WEIGHT, and ! for a limit of one connection
}

func (k *weightLog) Apply(ctx context.Context, changes []ipvs.Change) []error {
	for _, c := range changes {
		if d := c.Destination; d != nil {
			k.writes = append(k.writes, fmt.Sprintf("%d=%d%s", d.Addr.Addr().As4()[3], d.Weight, strings.Repeat("!", int(d.Upper))))
		}
	}
	return k.Kernel.Apply(ctx, changes)
}

func TestLastWeights(t *testing.T) {
	type w = map[byte]int32
	down := map[byte]uint8{2: 0}
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		k := &weightLog{Kernel: memkernel.New()}
		config := Config{Kernel: k, Interfaces: interfaces{}, DataDir: dir}
		l, stop := runLoop(t, config)
		for _, step := range []struct {
			name   string
			farm   farm
			before func()
			want   string
		}{
			{name: "an ordinary service", farm: farm{weights: w{1: 3, 2: 2}, shares: down, ordinary: true}, want: "1=3 2=0"},
			{name: "joins a group", farm: farm{weights: w{1: 3, 2: 2}, shares: down}, want: "2=2! 2=0"},
			{name: "up", farm: farm{weights: w{1: 3, 2: 2}}, want: "2=2"},
			{name: "down", farm: farm{weights: w{1: 3, 2: 2}, shares: down}, want: "2=0"},
			{name: "another server's weight", farm: farm{weights: w{1: 4, 2: 2}, shares: down}, want: "1=4"},
			{name: "its own weight", farm: farm{weights: w{1: 4, 2: 3}, shares: down}, want: "2=3! 2=0"},
			{name: "a flush", farm: farm{weights: w{1: 4, 2: 3}, shares: down}, want: "1=4 2=0 2=3! 2=0", before: func() {
				if err := k.ByHand().Flush(t.Context()); err != nil {
					t.Fatal(err)
				}
				if err := l.Now(t.Context()); err != nil {
					t.Fatal(err)
				}
			}},
			{name: "a restart", farm: farm{weights: w{1: 4, 2: 3}, shares: down}, want: "2=3! 2=0", before: func() { stop(); l, stop = runLoop(t, config) }},
			{name: "a part of its weight", farm: farm{weights: w{1: 4, 2: 3}, shares: map[byte]uint8{2: 10}}, want: "2=1"},
			{name: "down after that", farm: farm{weights: w{1: 4, 2: 3}, shares: down}, want: "2=0 2=3! 2=0"},
			{name: "the operator's 0", farm: farm{weights: w{1: 4, 2: 0}}, want: "2=4! 2=0"},
			{name: "a new one, and no flag in the table", farm: farm{weights: w{1: 4, 2: 0, 3: 0}, strict: true}, want: "3=0 3=4! 3=0"},
		} {
			k.writes = nil
			if step.before != nil {
				step.before()
			}
			d := step.farm.desired(t, "192.0.2.6")
			l.Set(d)
			synctest.Wait()
			if have := strings.Join(k.writes, " "); have != step.want {
				t.Errorf("%s: wrote %q, want %q", step.name, have, step.want)
			}
			checkTable(t, k.Kernel, d.Table)
		}
		stop()
	})
}

const mhClients = 2000

// mhLab lets directors with different histories choose servers, one after the other, each on an address of its own.
type mhLab struct {
	t      testing.TB
	kernel *kernel.Client
	vip    netip.Addr
}

func newMHLab(t testing.TB) *mhLab {
	shell(t, "ip link add mh0 type dummy && ip addr add 10.8.0.250/24 dev mh0 && ip link set mh0 up && ip route add 192.0.2.0/24 dev mh0")
	t.Cleanup(func() { shell(t, "ipvsadm -C; ip link del mh0") })
	k, err := kernel.Dial()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { k.Close() })
	return &mhLab{t, k, netip.MustParseAddr("192.0.2.0")}
}

// weighted returns the weights of the servers from first to last.
func weighted(first, last byte, weight func(n byte) int32) map[byte]int32 {
	weights := map[byte]int32{}
	for n := first; n <= last; n++ {
		weights[n] = weight(n)
	}
	return weights
}

func oneToThree(n byte) int32 { return 1 + int32(n%3) }

// choices returns the server of each client, by its port, on a director that has seen these tables.
func (lab *mhLab) choices(history ...farm) map[string]string {
	t := lab.t
	lab.vip = lab.vip.Next()
	l, stop := runLoop(t, Config{Kernel: lab.kernel, DataDir: t.TempDir(), Exclusive: true})
	defer stop()
	for i, f := range history {
		d := f.desired(t, lab.vip.String())
		d.Revision = uint64(i + 1)
		l.Set(d)
		if err := l.WaitApplied(t.Context(), d.Revision); err != nil {
			t.Fatal(err)
		}
	}
	conn, err := net.Dial("ip4:tcp", lab.vip.String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	syn := [20]byte{3: 80, 12: 5 << 4, 13: 2}
	for client := range uint16(mhClients) {
		binary.BigEndian.PutUint16(syn[:], 10000+client)
		if _, err := conn.Write(syn[:]); err != nil {
			t.Fatal(err)
		}
	}
	entries, err := os.ReadFile("/proc/net/ip_vs_conn")
	if err != nil {
		t.Fatal(err)
	}
	chosen, vip := map[string]string{}, fmt.Sprintf("%X", lab.vip.AsSlice())
	for line := range strings.Lines(string(entries)) {
		if strings.Contains(line, vip) {
			f := strings.Fields(line)
			chosen[f[2]] = f[5]
		}
	}
	if len(chosen) != mhClients {
		t.Fatalf("%d of %d clients got a server", len(chosen), mhClients)
	}
	return chosen
}

// differences returns how many clients get another server after a reboot that follows the history.
func (lab *mhLab) differences(history ...farm) (n int) {
	live, rebooted := lab.choices(history...), lab.choices(history[len(history)-1])
	for client, server := range live {
		if rebooted[client] != server {
			n++
		}
	}
	return n
}

// TestKernelSameChoices compares a director that has seen all changes with one that has rebooted after them.
func TestKernelSameChoices(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.EachKernel)
	lab := newMHLab(t)
	ten, edited, down := weighted(1, 10, oneToThree), weighted(1, 10, oneToThree), map[byte]uint8{4: 0}
	edited[4], edited[7] = 3, 0
	if lab.differences(farm{weights: ten, ordinary: true}, farm{weights: ten, shares: down, ordinary: true}) == 0 {
		t.Error("history does not count without a group either: the test shows nothing")
	}
	for name, history := range map[string][]farm{
		"a server is down":            {{weights: ten}, {weights: ten, shares: down}},
		"it had a part of its weight": {{weights: ten, shares: map[byte]uint8{4: 20}}, {weights: ten, shares: down}},
		"weights were edited":         {{weights: ten}, {weights: ten, shares: down}, {weights: edited, shares: down}},
	} {
		if n := lab.differences(history...); n != 0 {
			t.Errorf("%s: %d of %d clients get another server", name, n, mhClients)
		}
	}
}

// BenchmarkOrderOfServers counts the clients that get another server after a reboot, if the lowest address was added last.
func BenchmarkOrderOfServers(b *testing.B) {
	testenv.Need(b, testenv.IPVS)
	for name, weight := range map[string]func(byte) int32{
		"equal": func(byte) int32 { return 1 }, "1 to 3": oneToThree, "99 and 100": func(n byte) int32 { return 99 + int32(n%2) },
	} {
		for _, n := range []byte{10, 100} {
			b.Run(fmt.Sprintf("servers=%d/weights=%s", n, name), func(b *testing.B) {
				lab := newMHLab(b)
				for b.Loop() {
					differ := lab.differences(farm{weights: weighted(2, n, weight)}, farm{weights: weighted(1, n, weight)})
					b.ReportMetric(100*float64(differ)/mhClients, "%-of-clients")
				}
			})
		}
	}
}
