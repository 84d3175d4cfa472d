package e2e_test

import (
	"cmp"
	"fmt"
	"net/netip"
	"os"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// packetVIP has the services of BenchmarkPackets. Their real server is behind the dummy interface "out".
var packetVIP = netip.MustParseAddr("10.9.0.100")

// packetCase is a column of the table, and a service.
type packetCase struct {
	forward string
	flag    string // of ipvsadm
	port    uint16
	opens   bool // each frame is the SYN of a new TCP connection, not a packet of a known UDP flow
}

var packetCases = []packetCase{
	{"droute", "-g", 81, false},
	{"masq", "-m", 82, false},
	{"tunnel", "-i", 83, false},
	{"droute", "-g", 81, true},
	{"masq", "-m", 82, true},
	{"tunnel", "-i", 83, true},
}

func (c packetCase) String() string {
	if c.opens {
		return c.forward + " connection"
	}
	return c.forward + " packet"
}

func (c packetCase) protocol() string {
	if c.opens {
		return "tcp"
	}
	return "udp"
}

// packetVariant is a way to set up the director.
type packetVariant struct {
	name  string // of the benchmark
	title string // in the table
	vips  []int
	start func(b *testing.B, l *lab, vips []netip.Addr) (fence string) // as the agent reports it, if it does
}

// packetVariants begins with IPVS alone, because a hook in any namespace switches on code for the packets of all
// namespaces. It ends with IPVS alone too, which shows whether the others have left such code switched on.
func packetVariants() []packetVariant {
	both, current := []int{1, 1000}, os.Getenv("IPVS_HA_BIN")
	all := []packetVariant{
		{"alone", "IPVS alone", both, startAlone},
		{"default", "ipvs-ha", both, startActive(current, "", noGroups)},
		{"default_snat", "ipvs-ha, the `masq` services have `snat`", both[:1], startWith(current, "", noGroups, withSNAT)},
		{"default_beside_snat", "ipvs-ha, another service has `snat`", both[:1], startWith(current, "", noGroups, besideSNAT)},
		{"default_lists", "ipvs-ha, all services have port lists", both[:1], startWith(current, "", noGroups, withLists)},
		{"default_beside_list", "ipvs-ha, another service has a port list", both[:1], startWith(current, "", noGroups, besideList)},
		{"default_firewall", "ipvs-ha, a firewall drops invalid packets", both[:1], startBehind(current, "filter")},
		{"default_firewalld", "ipvs-ha, the same rule in firewalld's table", both[:1], startBehind(current, "firewalld")},
		{"default_all", "ipvs-ha, owner of all groups", both[1:], startActive(current, "", allGroups)},
		{"default_some", "ipvs-ha, owner of some groups", both[1:], startActive(current, "", someGroups)},
		{"nft", "ipvs-ha, `fence: nft`", both, startActive(current, "nft", noGroups)},
		{"nft_snat", "ipvs-ha, `fence: nft`, the `masq` services have `snat`", both[:1], startWith(current, "nft", noGroups, withSNAT)},
		{"nft_all", "ipvs-ha, `fence: nft`, owner of all groups", both[1:], startActive(current, "nft", allGroups)},
		{"nft_some", "ipvs-ha, `fence: nft`, owner of some groups", both[1:], startActive(current, "nft", someGroups)},
	}
	if old := os.Getenv("IPVS_HA_OLD_BIN"); old != "" {
		all = append(all, packetVariant{"release", releaseTitle(), both, startActive(old, "", noGroups)})
	}
	return append(all, packetVariant{"again", "IPVS alone, after the others", both[:1], startAlone})
}

// BenchmarkPackets counts the instructions that a director's kernel executes for a forwarded packet and for a new
// connection. It prints a table for docs/reference/benchmarks.md, even if a measurement fails.
func BenchmarkPackets(b *testing.B) {
	if os.Getenv("IPVS_HA_GUEST") == "" || os.Getenv("IPVS_HA_PACE") != "0" {
		b.Skip("needs the guest whose clock counts instructions: make bench-packets")
	}
	share := sendersShare(b)
	var rows []packetRow
	for _, v := range packetVariants() {
		b.Run(v.name, func(b *testing.B) {
			for _, count := range v.vips {
				b.Run(fmt.Sprint(count), func(b *testing.B) {
					l := loneForwarder(b)
					fence := v.start(b, l, packetVIPs(count))
					s := l.newSender(l.nodes[0])
					row := packetRow{v.title, cmp.Or(fence, "–"), count, map[packetCase]float64{}}
					for _, c := range packetCases {
						b.Run(c.String(), func(b *testing.B) {
							row.costs[c] = s.forwarded(b, c) - share
							b.ReportMetric(0, "ns/op")
							b.ReportMetric(row.costs[c], "instructions")
						})
					}
					rows = append(rows, row)
					checkSNATCost(b, v.name, row, rows)
				})
			}
		})
	}
	if !b.Failed() && (len(rows) == 0 || len(rows[0].costs) == 0) {
		b.Fatalf("nothing was selected: VIPS is 1 or 1000, and PART is a part of one of %q, with _ for the space", packetCases)
	}
	fmt.Printf("\n%s, `%s`, Linux %s. Instructions, less %.0f for the sender, and the ratio to IPVS alone with as many VIPs.\n\n%s\n",
		time.Now().Format("2 January 2006"), os.Getenv("IPVS_HA_BENCH_COMMAND"), fileText(b, "/proc/sys/kernel/osrelease"), share, packetTable(rows))
}

// checkSNATCost compares a packet with source NAT to one of IPVS alone.
func checkSNATCost(b *testing.B, variant string, row packetRow, rows []packetRow) {
	const aim = 2.5
	masq := packetCases[1]
	if plain := rows[0].costs[masq]; variant == "default_snat" && row.costs[masq] > aim*plain {
		missed(b, "a packet with snat costs %.2f times as much as with %s, more than %v", row.costs[masq]/plain, rows[0].title, aim)
	}
}

// sendersShare returns the instructions for a frame that the receiver drops because of its hardware address.
// No agent may run yet: a filter at the ingress sees such frames too, and its cost would be subtracted.
func sendersShare(b *testing.B) float64 {
	l := loneForwarder(b)
	// The guest's own hook makes every received packet pay. A guest with one processor does not need it.
	l.run("nft", "delete", "table", "netdev", "guest")
	s := l.newSender(l.nodes[0])
	s.to[5] ^= 1
	return s.cheapest(b, packetCases[0])
}

// loneForwarder returns a director and two witnesses. Standbys would switch on code in the kernel that they share
// with the active director.
func loneForwarder(b *testing.B) *lab {
	// The kernel removes the namespaces of the last lab, and their hooks, in the background, and does not tell when
	// it is done. The guest skips the idle part of this time.
	time.Sleep(2 * time.Second)
	l := newLab(b, named("d1", "w1", "w2"), withProfile("wan")) // no lease may end during a measurement
	ns := l.nodes[0].ns
	l.runIn(ns, "ip", "link", "add", "out", "type", "dummy")
	l.net().Sysctl(ns, "net.ipv4.ip_forward=1", "net.ipv6.conf.out.disable_ipv6=1") // only forwarded packets leave by it
	l.net().Change(ns, "out", netlink.LinkSetUp)
	l.net().Address(ns, "out", "10.10.0.1/24")
	return l
}

// packetVIPs returns count addresses. packetVIP is the last and the highest, the worst case for a linear search.
func packetVIPs(count int) (vips []netip.Addr) {
	for a := netip.MustParseAddr("10.8.0.1"); len(vips) < count-1; a = a.Next() {
		vips = append(vips, a)
	}
	return append(vips, packetVIP)
}

// startAlone leaves in the kernel what keepalived would: addresses, services and a master sync daemon.
func startAlone(_ *testing.B, l *lab, vips []netip.Addr) string {
	d := l.nodes[0]
	for _, vip := range vips {
		l.net().Address(d.ns, "eth0", vip.String()+"/32")
	}
	for _, c := range packetCases {
		service := fmt.Sprintf("%s:%d", packetVIP, c.port)
		d.ipvsadm("-A", "--"+c.protocol()+"-service", service, "-s", "rr")
		d.ipvsadm("-a", "--"+c.protocol()+"-service", service, "-r", fmt.Sprintf("10.10.0.21:%d", c.port), c.flag)
	}
	d.ipvsadm("--start-daemon", "master", "--mcast-interface", "eth0")
	d.awaitDaemons("master")
	return ""
}

// A packetShare says which groups a director owns. With groups, packetVIP has one to itself, and so has the first VIP.
type packetShare int

const (
	noGroups packetShare = iota
	allGroups
	someGroups // all but that of the first VIP
)

// A packetFeature says which services have source NAT or a port list.
type packetFeature int

const (
	plainServices packetFeature = iota
	withSNAT                    // those with masq
	withLists                   // all
	besideSNAT                  // only one that gets no packets
	besideList
)

// services returns the key "services" of a table.
func (f packetFeature) services() string {
	text := "services:\n"
	add := func(c packetCase, snat, list bool) {
		ports, server, keys := fmt.Sprint(c.port), fmt.Sprint("10.10.0.21:", c.port), ""
		if list {
			ports, server = fmt.Sprintf("%d,%d-%d", c.port, 100*c.port, 100*c.port+9), "10.10.0.21"
		}
		if snat {
			keys = " snat: auto,"
		}
		text += fmt.Sprintf("  - {service: '%s://%s:%s', scheduler: rr,%s destinations: [{address: '%s', forward: %s}]}\n",
			c.protocol(), packetVIP, ports, keys, server, c.forward)
	}
	for _, c := range packetCases {
		add(c, f == withSNAT && c.forward == "masq", f == withLists)
	}
	if f == besideSNAT || f == besideList {
		add(packetCase{forward: "masq", port: 84}, f == besideSNAT, f == besideList)
	}
	return text
}

// startActive returns a function that makes the director active with this binary. An empty fence leaves the key out.
func startActive(binary, fence string, share packetShare) func(*testing.B, *lab, []netip.Addr) string {
	return startWith(binary, fence, share, plainServices)
}

// startBehind adds a firewall of one rule. The name of its table decides whether the agent exempts its services.
func startBehind(binary, table string) func(*testing.B, *lab, []netip.Addr) string {
	return func(b *testing.B, l *lab, vips []netip.Addr) string {
		l.runIn(l.nodes[0].ns, "nft", "table inet "+table+" { chain c { type filter hook input priority 10; ct state invalid drop; }; }")
		return startActive(binary, "", noGroups)(b, l, vips)
	}
}

func startWith(binary, fence string, share packetShare, feature packetFeature) func(*testing.B, *lab, []netip.Addr) string {
	return func(b *testing.B, l *lab, vips []netip.Addr) (kind string) {
		b.Setenv("IPVS_HA_BIN", binary)
		var table strings.Builder
		table.WriteString(feature.services())
		outside, owned, daemons := vips, len(vips), []string{"master"}
		if share != noGroups {
			fmt.Fprintf(&table, "groups: {web: {vips: [%s]}, other: {vips: [%s]}}\n", packetVIP, vips[0])
			outside, daemons = vips[1:len(vips)-1], append(daemons, "backup")
		}
		table.WriteString("vips:\n")
		for _, vip := range outside {
			fmt.Fprintf(&table, "  - {address: %s}\n", vip)
		}
		d := l.nodes[0]
		d.config = "vip: {interface: eth0, allow: [10.8.0.0/15]" + fenceKey(fence) + "}\n"
		if share == someGroups {
			d.config += "track: [{file: /nonexistent, primary: true, groups: [other]}]\n"
			owned--
		}
		slacken(b)
		l.startAll()
		l.awaitRoles()
		d.mustApply(table.String(), "apply", "-f", "-", "--timeout", patience.String())
		l.await("director with its VIPs", func() error {
			s, err := d.sees(d)
			if err == nil && s.VIPCount != owned {
				err = fmt.Errorf("%d of %d; obstacles: %v", s.VIPCount, owned, s.Obstacles)
			}
			kind = s.FenceKind
			return err
		})
		d.awaitDaemons(daemons...)
		time.Sleep(5 * time.Second) // what the agent needs only while it takes over must not count
		return kind
	}
}

// packetRow has the instructions for the cases that were measured.
type packetRow struct {
	title string
	fence string
	vips  int
	costs map[packetCase]float64
}

// packetTable compares each row with the first one that has as many VIPs.
func packetTable(rows []packetRow) string {
	columns := slices.DeleteFunc(slices.Clone(packetCases), func(c packetCase) bool {
		return !slices.ContainsFunc(rows, func(r packetRow) bool { return r.costs[c] > 0 })
	})
	var table strings.Builder
	table.WriteString("| director | fence in use | VIPs |")
	for _, c := range columns {
		fmt.Fprintf(&table, " %s |", c)
	}
	table.WriteString("\n|---|---|---|" + strings.Repeat("---|", len(columns)) + "\n")
	for i, r := range rows {
		first := slices.IndexFunc(rows, func(o packetRow) bool { return o.vips == r.vips })
		fmt.Fprintf(&table, "| %s | %s | %d |", r.title, r.fence, r.vips)
		for _, c := range columns {
			switch cost, alone := r.costs[c], rows[first].costs[c]; {
			case cost <= 0:
				table.WriteString(" failed |")
			case i == first || alone <= 0:
				fmt.Fprintf(&table, " %.0f |", cost)
			default:
				fmt.Fprintf(&table, " %.0f (%.2f) |", cost, cost/alone)
			}
		}
		table.WriteString("\n")
	}
	return table.String()
}

// slacken gives a timer slack to the agents that this goroutine starts. Without one, Go's runtime takes half of the
// emulator's time. The thread ends with the goroutine.
func slacken(t testing.TB) {
	runtime.LockOSThread()
	must(t, unix.Prctl(unix.PR_SET_TIMERSLACK, uintptr(2*time.Millisecond), 0, 0, 0))
}
