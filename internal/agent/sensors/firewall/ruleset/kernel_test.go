package ruleset

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"os/exec"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// isolate moves the test to a network namespace of its own, and returns a function that runs a script there.
func isolate(t *testing.T, programs ...string) (shell func(script string)) {
	t.Helper()
	testenv.Need(t, testenv.Netns)
	for _, name := range programs {
		testenv.Program(t, name)
	}
	testenv.Isolate(t)
	return func(script string) {
		t.Helper()
		cmd := exec.Command("sh", "-e")
		cmd.Stdin = strings.NewReader(script)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%.500s: %v: %.500s", script, err, out)
		}
	}
}

func read(t *testing.T, r *Reader) *Ruleset {
	t.Helper()
	t.Cleanup(r.Close)
	rules, err := r.Read()
	if err != nil {
		t.Fatal(err)
	}
	return rules
}

var syn = Packet{
	Way: ToProgram, Protocol: unix.IPPROTO_TCP, From: netip.MustParseAddr("10.9.0.51"), FromPort: 40000,
	To: netip.MustParseAddr("10.9.0.100"), ToPort: 80, Flags: SYN, State: New, In: Link{"lo", 1},
}

// arrives sends syn, and reports whether it has passed the input hook. It waits only if the packet is expected.
func arrives(t *testing.T, expected bool) bool {
	t.Helper()
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_RAW, unix.IPPROTO_TCP)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(fd)
	segment := []byte{40000 >> 8, 40000 & 0xff, 0, 80, 0, 0, 0, 1, 0, 0, 0, 0, 5 << 4, SYN, 1, 0, 0, 0, 0, 0}
	sum, all := uint32(unix.IPPROTO_TCP+len(segment)), append(append(syn.From.AsSlice(), syn.To.AsSlice()...), segment...)
	for i := 0; i < len(all); i += 2 {
		sum += uint32(binary.BigEndian.Uint16(all[i:]))
	}
	binary.BigEndian.PutUint16(segment[16:], ^uint16(sum+sum>>16))
	if err = unix.Bind(fd, &unix.SockaddrInet4{Addr: syn.From.As4()}); err != nil {
		t.Fatal(err)
	}
	in, err := unix.Socket(unix.AF_INET, unix.SOCK_RAW, unix.IPPROTO_TCP)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(in)
	if err = unix.Bind(in, &unix.SockaddrInet4{Addr: syn.To.As4()}); err == nil {
		err = unix.Sendto(fd, segment, 0, &unix.SockaddrInet4{Addr: syn.To.As4()})
	}
	if err != nil {
		t.Fatal(err)
	}
	for {
		n, err := unix.Poll([]unix.PollFd{{Fd: int32(in), Events: unix.POLLIN}}, map[bool]int{true: 10_000}[expected])
		if err != unix.EINTR {
			return n > 0
		}
	}
}

// TestKernelAgrees compares each certain judgement with what the kernel does with the packet.
func TestKernelAgrees(t *testing.T) {
	nft := func(rules string) string {
		return "nft 'table inet t { chain a { drop; }; chain b { }; chain c { type filter hook input priority 0; " + rules + "; }; }'"
	}
	ipt := func(rules ...string) string {
		return "iptables-nft " + strings.Join(rules, "; iptables-nft ")
	}
	for _, tt := range []struct {
		script     string
		fate, open Fate // open: if the client's address and port are unknown
	}{
		{nft("policy drop"), Dropped, Dropped},
		{nft("policy drop; tcp dport 80 counter accept"), Accepted, Accepted},
		{nft("policy drop; udp dport 80 accept; ip6 daddr ::1 accept"), Dropped, Dropped},
		{nft("policy drop; tcp dport { 22, 443 } accept"), Dropped, Dropped},
		{nft("policy drop; tcp dport { 22, 70-80 } accept"), Accepted, Accepted},
		{nft("policy drop; tcp dport { 70-79, 81-90 } accept"), Dropped, Dropped},
		{nft("tcp dport != { 22, 443 } reject"), Dropped, Dropped},
		{nft("tcp dport != 70-90 drop; tcp dport > 80 drop; tcp dport < 80 drop"), Accepted, Accepted},
		{nft("tcp dport 80-81 drop"), Dropped, Dropped},
		{nft("policy drop; ip saddr 10.9.0.32/27 accept"), Accepted, Unclear},
		{nft("policy drop; ip saddr { 10.9.0.0/27, 10.8.0.0/16 } accept"), Dropped, Unclear},
		{nft("policy drop; ip saddr . tcp dport { 10.9.0.51 . 22 } accept"), Dropped, Dropped},
		{nft("policy drop; tcp dport . ip saddr { 80 . 10.9.0.51 } accept"), Accepted, Unclear},
		{nft("policy drop; ip saddr . tcp dport { 10.9.0.0/24 . 80 } accept"), Unclear, Unclear},
		{nft("policy drop; ct state established,related accept; ct status dnat accept"), Dropped, Dropped},
		{nft("ct state vmap { invalid : accept, new : jump a }"), Dropped, Dropped},
		{nft("ip saddr vmap { 10.9.0.51 : drop, 10.9.0.52 : accept }; drop"), Dropped, Unclear},
		{nft("goto b; drop"), Accepted, Accepted},
		{nft("jump b; drop"), Dropped, Dropped},
		{nft("policy drop; return; accept"), Dropped, Dropped},
		{nft(`policy drop; iifname "l*" fib daddr type local meta mark 0 accept`), Accepted, Accepted},
		{nft(`iif lo iifname != { "eth0", "eth1" } tcp flags & (syn|ack) == syn drop`), Dropped, Dropped},
		{nft("policy drop; limit rate 5/second accept"), Unclear, Unclear},
		{nft("limit rate 5/second log; limit rate 5/second drop; drop"), Dropped, Dropped},
		{nft("meta mark set 1; meta mark 0 drop"), Unclear, Unclear},
		{nft("policy drop") + "; nft 'add table inet t { flags dormant; }'", Accepted, Accepted},
		{nft("policy drop") + "; nft 'table ip n { chain c { type nat hook prerouting priority -100; tcp dport 80 dnat to 10.8.0.1; }; }'", Diverted, Diverted},
		{nft("policy drop") + "; nft 'table ip n { chain c { type nat hook prerouting priority -100; tcp dport 81 dnat to 10.8.0.1; }; }'", Dropped, Dropped},
		{nft("policy drop") + "; nft 'add set inet t s { type inet_service; flags timeout; }; add rule inet t c tcp dport @s accept'", Unclear, Unclear},
		{ipt("-P INPUT DROP", "-A INPUT -p tcp --dport 80 -m comment --comment web -j ACCEPT"), Accepted, Accepted},
		{ipt("-A INPUT -p tcp ! --dport 22:79 --syn -j REJECT"), Dropped, Dropped},
		{ipt("-A INPUT -p tcp ! --syn -j DROP"), Accepted, Accepted},
		{ipt("-A INPUT -p tcp -m multiport --dports 22,70:90 -j DROP"), Dropped, Dropped},
		{ipt("-A INPUT -p tcp -m multiport ! --dports 22,80 -j DROP"), Accepted, Accepted},
		{ipt("-A INPUT -p tcp -m multiport --ports 40000 -j DROP"), Dropped, Unclear},
		{ipt("-A INPUT -m conntrack --ctstate RELATED,ESTABLISHED,DNAT -j ACCEPT", "-A INPUT -m state --state NEW -j DROP"), Dropped, Dropped},
		{ipt("-A INPUT -m conntrack ! --ctstate NEW -j DROP", "-A INPUT -m addrtype ! --dst-type LOCAL -j DROP"), Accepted, Accepted},
		{ipt("-A INPUT -j LOG", "-A INPUT -m addrtype --dst-type LOCAL -m mark ! --mark 1 -j DROP"), Dropped, Dropped},
		{ipt("-A INPUT -m recent --rcheck -j DROP"), Unclear, Unclear},
	} {
		t.Run("", func(t *testing.T) {
			shell := isolate(t, strings.Fields(tt.script)[0])
			shell("ip link set lo up; ip addr add 10.9.0.51/32 dev lo; ip addr add 10.9.0.100/32 dev lo; " + tt.script)
			rules, anyone := read(t, &Reader{}), syn
			anyone.From, anyone.FromPort = netip.Addr{}, 0
			if got := rules.Judge(anyone); got.Fate != tt.open {
				t.Errorf("%s: any client: %+v, want %d", tt.script, got, tt.open)
			}
			if got := rules.Judge(syn); got.Fate != tt.fate {
				t.Errorf("%s: %+v, want %d", tt.script, got, tt.fate)
			}
			if passes := tt.fate == Accepted; tt.fate <= Dropped && arrives(t, passes) != passes {
				t.Errorf("%s: the kernel disagrees with %d", tt.script, tt.fate)
			}
		})
	}
}

// TestKernelLimits: what was not read is unknown, and only a transaction causes a new reading.
func TestKernelLimits(t *testing.T) {
	shell := isolate(t, "nft")
	var script strings.Builder
	script.WriteString("nft -f - <<END\ntable ip t { chain c { type filter hook input priority 0; policy drop; tcp dport 22 drop\n")
	for i := range maxInOne + 1 {
		fmt.Fprintf(&script, "tcp dport %d accept\n", 1000+i)
	}
	shell(script.String() + "}; }\nEND\n")
	var r Reader
	rules, ssh := read(t, &r), syn
	ssh.ToPort = 22
	if got := rules.Judge(ssh); got.Fate != Dropped || got.Place.String() != "nft handle 2 in chain c of table ip t" {
		t.Errorf("before the limit: %+v", got)
	}
	if got := rules.Judge(syn); got.Fate != Diverted {
		t.Errorf("beyond the limit: %+v", got)
	}
	if read(t, &r) != rules {
		t.Error("an unchanged ruleset was read again")
	}
	shell("nft 'flush ruleset; table inet ipvs-ha-sync { chain c { type filter hook input priority 0; policy drop; }; }'")
	if !read(t, &r).Empty() {
		t.Error("a change went unnoticed, or a table of the agent counts")
	}
}
