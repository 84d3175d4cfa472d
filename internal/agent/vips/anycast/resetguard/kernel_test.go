package resetguard

import (
	"encoding/binary"
	"log/slog"
	"net"
	"net/netip"
	"os/exec"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

const (
	syn, rst, ack = 0x02, 0x04, 0x10
	patience      = 20 * time.Second
)

// A host is a network namespace with an anycast address, and a client that writes its own TCP headers.
type host struct {
	*testing.T
	words       *strings.Replacer
	client, vip netip.Addr
	socket      *net.IPConn
	keeper      *Keeper
	marker      uint16 // the last source port of isReset's own packets
}

func (h *host) must(err error) {
	h.Helper()
	if err != nil {
		h.Fatal(err)
	}
}

func (h *host) shell(script string) string {
	h.Helper()
	out, err := exec.Command("sh", "-ec", h.words.Replace(script)).CombinedOutput()
	if err != nil {
		h.Fatalf("%s: %v: %s", script, err, out)
	}
	return string(out)
}

func (h *host) apply(text string) {
	h.Helper()
	doc, err := configs.ParseTable([]byte(h.words.Replace(text)), "table")
	h.must(err)
	table, err := doc.Table()
	h.must(err)
	h.keeper.update(table)
	if f := h.keeper.Fault(); f != nil {
		h.Fatal(f.Message)
	}
}

func (h *host) send(from, to uint16, flags byte) {
	h.Helper()
	segment := []byte{12: 5 << 4, 13: flags, 19: 0}
	binary.BigEndian.PutUint32(segment, uint32(from)<<16|uint32(to))
	sum := uint32(unix.IPPROTO_TCP + len(segment))
	for b := append(append(h.client.AsSlice(), h.vip.AsSlice()...), segment...); len(b) > 0; b = b[2:] {
		sum += uint32(binary.BigEndian.Uint16(b))
	}
	for sum > 0xffff {
		sum = sum>>16 + sum&0xffff
	}
	binary.BigEndian.PutUint16(segment[16:], ^uint16(sum))
	_, err := h.socket.WriteToIP(segment, &net.IPAddr{IP: h.vip.AsSlice()})
	h.must(err)
}

// isReset sends a packet, and reports whether the host resets it. A SYN to a closed port follows it, whose reset ends
// the wait.
func (h *host) isReset(from, to uint16, flags byte) (reset bool) {
	h.Helper()
	h.marker++
	h.send(from, to, flags)
	h.send(h.marker, 9, syn)
	h.must(h.socket.SetDeadline(time.Now().Add(patience)))
	for b := make([]byte, 100); ; {
		_, _, err := h.socket.ReadFromIP(b)
		h.must(err)
		port := binary.BigEndian.Uint16(b[2:])
		if port == h.marker {
			return reset
		}
		reset = reset || port == from && b[13]&rst != 0
	}
}

func TestKernelStrays(t *testing.T) {
	testenv.Need(t, testenv.Netns, testenv.EachKernel)
	t.Run("IPv4", func(t *testing.T) { testStrays(t, "ip4", "192.0.2.6", "192.0.2.6", "10.9.0.11", "10.8.0.21", "/32") })
	t.Run("IPv6", func(t *testing.T) {
		testStrays(t, "ip6", "fd00::6", "[fd00::6]", "fd00::11", "[fd08::21]", "/128 nodad")
	})
}

func testStrays(t *testing.T, network, vip, bracketed, client, server, suffix string) {
	h := &host{
		T: t, client: netip.MustParseAddr(client), vip: netip.MustParseAddr(vip), marker: 40000,
		words:  strings.NewReplacer("VIP", vip, "HOST", bracketed, "CLIENT", client, "SERVER", server, "/LEN", suffix, "SAVED", t.TempDir()+"/saved"),
		keeper: New(Config{Logger: slog.New(slog.DiscardHandler)}),
	}
	testenv.Isolate(t)
	var cpus, one unix.CPUSet // packets of one CPU stay in order
	h.must(unix.SchedGetaffinity(0, &cpus))
	for cpu := 0; one.Count() == 0; cpu++ {
		if cpus.IsSet(cpu) {
			one.Set(cpu)
		}
	}
	h.must(unix.SchedSetaffinity(0, &one))
	defer h.keeper.guard.Close()
	h.shell(`ip link set lo up; ip addr add CLIENT/LEN dev lo; ip addr add VIP/LEN dev lo
		for a in CLIENT VIP; do until ip route get $a | grep -q ^local; do sleep 0.1; done; done`)
	var err error
	h.socket, err = net.ListenIP(network+":tcp", &net.IPAddr{IP: h.client.AsSlice()})
	h.must(err)
	defer h.socket.Close()
	const (
		group = "groups: {edge: {vips: [\"VIP\"], everywhere: true}}\n"
		web   = `{service: "tcp://HOST:80", scheduler: wlc}`
		mail  = `{service: "tcp://HOST:25", scheduler: mh}`
		table = group + "services: [" + web + "]"
	)
	port := uint16(1000)
	expect := func(what string, to uint16, flags byte, want bool) {
		t.Helper()
		port++
		if have := h.isReset(port, to, flags); have != want {
			t.Errorf("%s: reset is %t, want %t", what, have, want)
		}
	}

	h.apply(table)
	expect("a SYN", 80, syn, true)
	expect("a port without a service", 25, ack, true)
	local, err := net.Listen("tcp", net.JoinHostPort(vip, "53"))
	h.must(err)
	defer local.Close()
	conn, err := net.DialTimeout("tcp", local.Addr().String(), patience)
	h.must(err)
	h.must(conn.Close())
	if rules := h.shell("nft list ruleset"); strings.Count(rules, "counter packets") != strings.Count(rules, "counter packets 0 ") {
		t.Errorf("the guard has handled packets of a local server:\n%s", rules)
	}
	began := time.Now()
	expect("an unknown flow", 80, ack, false)
	for !h.isReset(port, 80, ack) {
		if time.Since(began) > patience {
			t.Fatal("a flow that stays unknown gets no reset")
		}
		time.Sleep(50 * time.Millisecond)
	}
	if took := time.Since(began); took < 900*time.Millisecond {
		t.Errorf("the reset came after %v", took)
	}
	h.apply(group + "services: [" + web + ", " + mail + "]")
	if !h.isReset(port, 80, ack) {
		t.Error("a new service has made the guard forget the flow")
	}
	expect("mh beside wlc", 25, ack, false)
	h.keeper.cfg.StandIn = func() bool { return true }
	h.apply(group + "services: [" + mail + "]")
	expect("another scheduler in place of mh", 25, ack, false)
	h.keeper.cfg.StandIn = nil
	h.apply(table)
	expect("a deleted service", 25, ack, true)

	h.shell("nft list ruleset >SAVED; nft flush ruleset")
	expect("flushed", 80, ack, true)
	h.apply(table)
	expect("repaired", 80, ack, false)
	h.shell("nft flush ruleset; nft -f SAVED")
	expect("a saved ruleset", 80, ack, false)
	h.apply(group + `services: [{service: "tcp://HOST:0", persistence: {timeout: 60s}}]`)
	expect("a service on all ports", 443, ack, false)

	for what, text := range map[string]string{
		"only mh": group + "services: [" + mail + "]", "no groups": "services: [" + web + "]", "no sync": table + "\nsync: {enabled: false}",
	} {
		h.apply(table)
		h.apply(text)
		if left := h.shell("nft list tables"); left != "" {
			t.Errorf("%s: %s is left", what, left)
		}
	}

	h.apply(table)
	if testenv.Offered(testenv.IPVS) {
		// IPVS comes first: it forwards what it knows, and leaves the rest to the guard.
		h.shell(`ip link add out type dummy; ip link set out up; ip route add 10.8.0.0/24 dev out; ip route add fd08::/64 dev out
			ip addr add fd08::1/128 dev out nodad; ipvsadm -A -t HOST:80; ipvsadm -a -t HOST:80 -r SERVER:80`)
		expect("unknown to IPVS", 80, ack, false)
		expect("scheduled", 80, syn, false)
		if h.isReset(port, 80, ack) || !strings.Contains(h.shell("ipvsadm -Lnc"), "ESTABLISHED") {
			t.Error("IPVS did not get the packet of its connection")
		}
	}
	h.must(Remove())
	expect("released", 80, ack, true)
}
