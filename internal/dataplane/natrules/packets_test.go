package natrules

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/conntrack"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/kernel"
	"github.com/ipvs-ha/ipvs-ha/syncd"
)

// A lab is a client, a router, a director and a host with two servers, in a row. The director is the test's thread. The
// servers have no route to the client. In texts, @A.B is the address B in the network A, and @A.B:PORT has a port.
type lab struct {
	*testing.T
	ipv6   bool
	keeper *Keeper
}

const director = ""

func (l *lab) text(s string) string {
	if !l.ipv6 {
		return strings.NewReplacer("@", "10.0.", "/NET", "/24", "IP", "ip").Replace(s)
	}
	s = regexp.MustCompile(`@(\d+)\.(\d+):`).ReplaceAllString(s, "[fd0$1::$2]:")
	return strings.NewReplacer("/NET", "/64 nodad", "IP", "ip6").Replace(regexp.MustCompile(`@(\d+)\.(\d+)`).ReplaceAllString(s, "fd0$1::$2"))
}

func (l *lab) at(s string) netip.AddrPort { return netip.MustParseAddrPort(l.text(s)) }

func (l *lab) sh(script string) string { l.Helper(); return shell(l.T, l.text(script)) }

// inHost calls do in the namespace of a host.
func inHost[T any](l *lab, host string, do func() (T, error)) (v T, err error) {
	if host == director {
		return do()
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		runtime.LockOSThread() // the thread ends with the goroutine
		ns := must(os.Open("/run/netns/" + host))
		defer ns.Close()
		if err = unix.Setns(int(ns.Fd()), unix.CLONE_NEWNET); err == nil {
			v, err = do()
		}
	}()
	<-done
	if c, ok := any(v).(io.Closer); ok && err == nil {
		l.Cleanup(func() { _ = c.Close() })
	}
	return v, err
}

func newLab(t *testing.T, ipv6 bool) *lab {
	testenv.Isolate(t)
	l := &lab{T: t, ipv6: ipv6, keeper: newKeeper(t, t.TempDir(), nil)}
	t.Cleanup(func() { shell(t, "for h in client router server; do ip netns del $h; done") })
	l.sh(`prepare='echo 0 >/proc/sys/net/ipv6/conf/default/accept_dad; ip link set lo up'
	forward='echo 1 >/proc/sys/net/ipv4/ip_forward; echo 1 >/proc/sys/net/ipv6/conf/all/forwarding'
	for h in client router server; do ip netns add $h; ip netns exec $h sh -c "$prepare"; done
	sh -c "$prepare; $forward"; ip netns exec router sh -c "$forward"
	printf '%s\n' 'link add up0 type veth peer name down0 netns router' 'link add down0 type veth peer name up0 netns server' \
		'link set up0 up' 'link set down0 up' 'addr add @2.11/NET dev up0' 'addr add @9.100/NET dev down0' 'addr add @9.102/NET dev down0' \
		'addr add @9.11/NET dev down0' 'route add default via @2.1' 'route add @9.21 dev down0 src @9.11' | ip -b -
	printf '%s\n' 'link add up0 type veth peer name down0 netns client' 'link set up0 up' 'link set down0 up' \
		'addr add @2.1/NET dev down0' 'addr add @1.1/NET dev up0' 'route add default via @2.11' | ip -n router -b -
	printf '%s\n' 'link set down0 up' 'addr add @1.2/NET dev down0' 'route add default via @1.1' | ip -n client -b -
	printf '%s\n' 'link set up0 up' 'addr add @9.21/NET dev up0' 'addr add @9.22/NET dev up0' | ip -n server -b -`)
	return l
}

// serve gives the director these services, as the converge loop would.
func (l *lab) serve(services ...string) {
	l.Helper()
	table, k := tableOf(l.text(strings.Join(services, ", "))), must(kernel.Dial())
	defer k.Close()
	l.keeper.Extend(table, timeouts)
	var want []ipvs.Service
	for s := range table.ForKernel().Services() {
		want = append(want, s.Bare())
	}
	if err := errors.Join(k.Apply(l.Context(), ipvs.Diff(must(k.Table(l.Context())), ipvs.TableOf(want...)))...); err != nil {
		l.Fatal(err)
	}
	l.keeper.apply(l.T, table)
}

func translated(key, server string) string {
	return fmt.Sprintf(`{service: "%s", snat: auto, scheduler: rr, destinations: [{address: "%s", forward: masq}]}`, key, server)
}

func (l *lab) dial(host, network, from, to string) (net.Conn, error) {
	d := net.Dialer{Timeout: patience}
	if from != "" {
		d.LocalAddr = net.UDPAddrFromAddrPort(l.at(from))
	}
	c, err := inHost(l, host, func() (net.Conn, error) { return d.Dial(network, l.text(to)) })
	if err == nil {
		_ = c.SetDeadline(time.Now().Add(patience))
	}
	return c, err
}

// connect returns both ends of a connection that a program on the host from opens to a service, and one on the host to accepts.
func (l *lab) connect(from, service, to, server string) (near, far net.Conn) {
	l.Helper()
	listener := must(inHost(l, to, func() (*net.TCPListener, error) { return net.ListenTCP("tcp", net.TCPAddrFromAddrPort(l.at(server))) }))
	defer listener.Close()
	near, err := l.dial(from, "tcp", "", service)
	if err != nil {
		l.Fatal(err)
	}
	_ = listener.SetDeadline(time.Now().Add(patience))
	far = must(listener.Accept())
	_ = far.SetDeadline(time.Now().Add(patience))
	l.Cleanup(func() { _, _ = near.Close(), far.Close() })
	return near, far
}

func (l *lab) listen(host, at string) *net.UDPConn {
	c := must(inHost(l, host, func() (*net.UDPConn, error) { return net.ListenUDP("udp", net.UDPAddrFromAddrPort(l.at(at))) }))
	_ = c.SetDeadline(time.Now().Add(patience))
	return c
}

// exchange sends a datagram and its answer, and returns the source that the server sees.
func (l *lab) exchange(client net.Conn, server *net.UDPConn) netip.AddrPort {
	l.Helper()
	b, word := make([]byte, 100), fmt.Sprint(time.Now().UnixNano())
	must(io.WriteString(client, word))
	n, from, err := server.ReadFromUDPAddrPort(b)
	if err != nil || string(b[:n]) != word {
		l.Fatalf("the server gets %q from %v, %v", b[:n], from, err)
	}
	must(server.WriteToUDPAddrPort(b[:n], from))
	if n, err = client.Read(b); err != nil || string(b[:n]) != word {
		l.Fatalf("the client gets %q, %v", b[:n], err)
	}
	return from
}

func (l *lab) sees(what string, from netip.AddrPort, want string) {
	l.Helper()
	if from.Addr() != l.at(want+":0").Addr() || from.Port() < firstPort {
		l.Errorf("%s: the server sees %s, want %s", what, from, l.text(want))
	}
}

func peer(c net.Conn) netip.AddrPort  { return netip.MustParseAddrPort(c.RemoteAddr().String()) }
func local(c net.Conn) netip.AddrPort { return netip.MustParseAddrPort(c.LocalAddr().String()) }

// count counts the packets that match in a hook of the director.
func (l *lab) count(name, hook, match string) func() string {
	l.sh(fmt.Sprintf("nft 'table IP host { chain %s { type filter hook %s; %s counter; }; }'", name, hook, match))
	return func() string { return l.packets("host", name) }
}

// packets returns the sum of the counters of a chain.
func (l *lab) packets(table, chain string) string {
	sum := 0
	for _, found := range regexp.MustCompile(`packets (\d+)`).FindAllStringSubmatch(l.sh("nft list chain IP "+table+" "+chain), -1) {
		sum += must(strconv.Atoi(found[1]))
	}
	return strconv.Itoa(sum)
}

// awaitDrop calls do, and waits until a chain of the agent counts a packet.
func (l *lab) awaitDrop(chain string, do func()) {
	l.Helper()
	before := l.packets(TableName, chain)
	do()
	for end := time.Now().Add(patience); l.packets(TableName, chain) == before; {
		if time.Now().After(end) {
			l.Fatalf("the chain %s stops no packet", chain)
		}
	}
}

func (l *lab) forget(protocol uint8, client net.Conn) {
	if err := conntrack.Forget(protocol, local(client), peer(client)); err != nil {
		l.Fatal(err)
	}
}

func TestKernelPackets(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.EachKernel)
	for name, ipv6 := range map[string]bool{"IPv4": false, "IPv6": true} {
		t.Run(name, func(t *testing.T) {
			if kernel := os.Getenv("IPVS_HA_KERNEL"); ipv6 && kernel != "" && kernel != "default" {
				testenv.Need(t, testenv.Full) // make test-all has IPv6 on the default kernel
			}

			l := newLab(t, ipv6)
			older := must(l.dial("client", "udp", "", "@9.100:53"))
			l.count("older", "input priority 0", "ct state new")
			must(older.Write(nil))
			if _, err := older.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNREFUSED) {
				t.Fatalf("before the service: %v", err)
			}
			l.testLostConnection()
			l.serve(
				translated("tcp://@9.100:80", "@9.21:8080"), translated("udp://@9.100:53", "@9.21:5353"), translated("tcp+udp://@9.100:82,7000-7999", "@9.21"),
				translated("tcp://@9.100:81", "@9.11:8081"), translated("udp://@9.100:54", "@9.22:5353"), translated("udp://@9.100:55", "@2.11:5355"),
				translated("tcp://@9.103:81", "@9.11:8081"), translated("tcp://@9.103:8081-8082", "@9.11"), // another director has this VIP
				translated("tcp://@9.22:88", "@9.21:88"), // and a server stands for the owner of this one
				`{service: "udp://@9.22:54", destinations: [{address: "@9.21"}]}`,
				`{service: "udp://@9.100:20000-20009", destinations: [{address: "@9.22"}]}`,
			)
			l.testEvents()
			dns := l.listen("server", "@9.21:5353")
			l.testTranslation(dns)
			l.testLists()
			l.testRouted()
			l.testWrongEntries(older, dns)
			l.testStrays(dns)
			l.testLostEntry()
			l.testICMP()
			l.testReload(dns)
			l.testFullTable(dns)
		})
	}
}

func (l *lab) testTranslation(dns *net.UDPConn) {
	_, far := l.connect("client", "@9.100:80", "server", "@9.21:8080")
	l.sees("TCP", peer(far), "@9.100")
	l.sees("UDP from a low port", l.exchange(must(l.dial("client", "udp", "@1.2:123", "@9.100:53")), dns), "@9.100")
	l.sees("a client on the director", l.exchange(must(l.dial(director, "udp", "@9.11:0", "@9.100:53")), dns), "@9.11")
	_, far = l.connect("server", "@9.100:80", "server", "@9.21:8080")
	l.sees("the server as its own client", peer(far), "@9.100")
	near, far := l.connect("client", "@9.100:81", director, "@9.11:8081")
	l.sees("a server on the director", peer(far), "@1.2")
	l.download(near, far)
	for _, ofStandby := range []string{"@9.103:81", "@9.103:8081"} {
		l.download(l.connect(director, ofStandby, director, "@9.11:8081"))
	}
	everywhere := must(net.ListenUDP("udp", &net.UDPAddr{Port: 5355}))
	defer everywhere.Close()
	_ = everywhere.SetDeadline(time.Now().Add(patience))
	l.exchange(must(l.dial("client", "udp", "", "@9.100:55")), everywhere)
}

func (l *lab) testLists() {
	l.sh(`nft 'table IP host { chain own { type filter hook prerouting priority -150; meta mark set 5; }
		chain require { type filter hook input priority 0; meta mark != 5 drop; }; }'`)
	// Linux's own multicast reports seem to have a mark: sk_buff keeps their reserved tailroom in the same field.
	leaked := l.count("leaked", "postrouting priority 0", "meta mark > 5 fib daddr type != multicast")
	if l.ipv6 { // a new address causes such a report
		l.sh("ip addr add @2.12/NET dev up0 preferred_lft 0")
	}
	for _, port := range []string{"82", "7000", "7300", "7999"} {
		_, far := l.connect("client", "@9.100:"+port, "server", "@9.21:"+port)
		l.sees("TCP to port "+port, peer(far), "@9.100")
	}
	server := l.listen("server", "@9.21:7500")
	l.sees("UDP to a list", l.exchange(must(l.dial("client", "udp", "", "@9.100:7500")), server), "@9.100")
	l.sees("a client of a list on the director", l.exchange(must(l.dial(director, "udp", "@9.11:0", "@9.100:7500")), server), "@9.11")
	for _, port := range []string{"6999", "8000"} {
		l.connect("client", "@9.100:"+port, director, "@9.100:"+port)
	}
	untracked := l.count("direct", "output priority 0", "udp dport 20001 ct state untracked")
	must(must(l.dial(director, "udp", "", "@9.100:20000")).Write(nil))
	must(must(l.dial("client", "udp", "", "@9.100:20001")).Write(nil))
	l.exchange(must(l.dial("client", "udp", "", "@9.100:7500")), server) // it comes later
	if leaked() != "0" || untracked() != "1" {
		l.Errorf("%s packets leave with a list's mark; %s of droute are untracked", leaked(), untracked())
	}
}

// A container on a standby reaches a service with droute on the owner, for which a server stands.
func (l *lab) testRouted() {
	l.sh("nft 'table IP host { chain containers { type nat hook postrouting priority 100; udp dport 54 snat to @9.11; }; }'")
	l.sees("a masqueraded client", l.exchange(must(l.dial("client", "udp", "", "@9.22:54")), l.listen("server", "@9.22:54")), "@9.11")
	l.sh("nft flush chain IP host containers")
}

// An entry without a translation, or for another server, is deleted.
func (l *lab) testWrongEntries(older net.Conn, dns *net.UDPConn) {
	table := must(conntrack.Open(0))
	defer table.Close()
	put := func(client net.Conn, server, source string) {
		one := conntrack.Translation{Protocol: unix.IPPROTO_UDP, Client: local(client), Service: peer(client), Server: l.at(server), Source: l.at(source), Timeout: 100}
		if err := table.Put(one, true); err != nil {
			l.Fatal(err)
		}
	}
	otherHost, otherPort, ofList := must(l.dial("client", "udp", "", "@9.100:53")), must(l.dial("client", "udp", "", "@9.100:53")), must(l.dial("client", "udp", "", "@9.100:7001"))
	put(otherHost, "@9.22:5353", "@9.100:4000")
	put(otherPort, "@9.21:5354", "@9.100:4000")
	put(ofList, "@9.22:7001", "@9.100:4000")
	for client, server := range map[net.Conn]*net.UDPConn{older: dns, otherHost: dns, otherPort: dns, ofList: l.listen("server", "@9.21:7001")} {
		l.awaitDrop("unmatched", func() { must(client.Write([]byte("wrong"))) })
		l.keeper.Check()
		l.sees("after a wrong entry", l.exchange(client, server), "@9.100")
	}

	// A source port that is also a port of a service with droute.
	client := must(l.dial("client", "udp", "", "@9.100:53"))
	put(client, "@9.21:5353", "@9.100:20005")
	l.exchange(client, dns)

	// IPVS does not know this one.
	put(must(l.dial("client", "udp", "", "@9.100:53")), "@9.21:5353", "@9.100:4001")
	l.awaitDrop("routed-answer", func() { must(dns.WriteToUDPAddrPort(nil, l.at("@9.100:4001"))) })
}

func (l *lab) testStrays(dns *net.UDPConn) {
	l.awaitDrop("stray", func() { must(dns.WriteToUDPAddrPort(nil, l.at("@9.100:4002"))) })
	// From the same port, the server is a client of a program on the VIP, and of a service.
	for to, listener := range map[string]*net.UDPConn{"@9.100:4003": l.listen(director, "@9.100:4003"), "@9.100:54": l.listen("server", "@9.22:5353")} {
		must(dns.WriteToUDPAddrPort(nil, l.at(to)))
		if _, _, err := listener.ReadFrom(make([]byte, 1)); err != nil {
			l.Errorf("the server as a client of %s: %v", to, err)
		}
	}
	l.sees("a check from the VIP", l.exchange(must(l.dial(director, "udp", "@9.100:7002", "@9.21:5353")), dns), "@9.100")
}

// Without its entry, a TCP connection never continues from another port.
func (l *lab) testLostEntry() {
	near, far := l.connect("client", "@9.100:80", "server", "@9.21:8080")
	sent := l.count("sent", "postrouting priority 200", "tcp dport 8080")
	l.forget(unix.IPPROTO_TCP, near)
	l.awaitDrop("stray", func() { must(far.Write([]byte("x"))) })
	must(near.Write([]byte("x")))
	if _, err := near.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) || sent() != "0" {
		l.Errorf("the client gets %v, and the server %s packets", err, sent())
	}
	near, _ = l.connect("client", "@9.100:7100", "server", "@9.21:7100")
	l.forget(unix.IPPROTO_TCP, near)
	l.awaitDrop("guard", func() { _ = near.Close() }) // a FIN is invalid
}

// A new owner may have a translation whose connection IPVS has never got, or has ended together with its server.
func (l *lab) testLostConnection() {
	table := must(conntrack.Open(0))
	defer table.Close()

	var clients []net.Conn
	for _, port := range []string{"85", "8100"} {
		near, _ := l.connect("client", "@9.100:"+port, director, "@9.100:"+port) // so IPVS has not seen it
		clients = append(clients, near)
	}
	l.serve(translated("tcp://@9.100:85", "@9.21:85"), translated("tcp://@9.100:86,8100", "@9.21"),
		translated("tcp://@9.102:87", "@9.21:87"), translated("tcp://@9.100:87", "@9.102:87"))

	for i, near := range clients {
		lost := conntrack.Translation{
			Protocol: unix.IPPROTO_TCP, Client: local(near), Service: peer(near), Timeout: 100,
			Server: l.at(fmt.Sprint("@9.21:", peer(near).Port())), Source: l.at(fmt.Sprint("@9.100:", 4010+i)),
		}
		l.forget(unix.IPPROTO_TCP, near)
		if err := table.Put(lost, true); err != nil {
			l.Fatal(err)
		}
	}

	sent := time.Now()
	for _, near := range clients {
		must(near.Write([]byte("x")))
	}
	for _, near := range clients {
		_, err := near.Read(make([]byte, 1))
		if waited := time.Since(sent); !errors.Is(err, syscall.ECONNRESET) || waited.Round(time.Second) < syncd.FlushTime {
			l.Errorf("the client of %s gets %v after %s, want a reset when no sync record can come any more", peer(near), err, waited)
		}
	}

	// The source is also changed for a server on this host, if another connection has the same ends.
	l.sh("nft 'table IP host { chain clash { type nat hook input priority 100; tcp dport 87 snat to :4005; }; }'")
	near, far := l.connect("client", "@9.100:87", director, "@9.102:87")
	l.download(far, near)
}

func (l *lab) download(to, from net.Conn) {
	l.Helper()
	const size = 20_000
	must(from.Write(make([]byte, size)))
	if n, err := io.ReadFull(to, make([]byte, size)); err != nil {
		l.Errorf("%d of %d bytes arrive: %v", n, size, err)
	}
}

func (l *lab) testICMP() {
	closed := must(l.dial("client", "udp", "", "@9.100:7600"))
	must(closed.Write(nil))
	if _, err := closed.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNREFUSED) {
		l.Errorf("a closed port of the server: %v", err)
	}
	// Each is narrower than the one before, which the hosts remember. Without offloads, the packets have their real size.
	l.sh("ip -n server link set up0 gso_max_segs 1; ip -n client link set down0 gso_max_segs 1")
	for _, narrow := range []string{"ip route add @1.2 via @2.1 mtu lock 1400", "ip -n router route add @1.2 dev up0 mtu lock 1300"} {
		near, far := l.connect("client", "@9.100:80", "server", "@9.21:8080")
		l.sh(narrow)
		l.download(near, far)
	}
	if route := l.sh("ip -n server route get @9.100"); !strings.Contains(route, "mtu 1300") {
		l.Errorf("the server has not learned the MTU: %s", route)
	}
}

func (l *lab) testFullTable(dns *net.UDPConn) {
	old, young := must(l.dial("client", "udp", "", "@9.100:53")), must(l.dial("client", "udp", "", "@9.100:53"))
	l.exchange(old, dns)
	l.awaitDrop("guard", func() {
		l.keeper.count = func() (int, int, error) { return full, 100, nil }
		l.keeper.Check()
		must(young.Write([]byte("refused")))
	})
	l.exchange(old, dns)
	l.exchange(must(l.dial(director, "udp", "", "@9.21:5353")), dns)
	l.keeper.count = func() (int, int, error) { return 0, 40, nil }
	l.keeper.Check()
	flood := func(to string) { // before the agent counts again
		for range 100 {
			must(must(l.dial("client", "udp", "", to)).Write([]byte("flood")))
		}
	}
	warnings := func() []fault.Fault { // apart from the note that only the first network namespace can enlarge the table
		l.keeper.Check()
		return slices.DeleteFunc(l.keeper.allFaults(), func(f fault.Fault) bool { return f.Code == fault.NATTuning })
	}
	l.sh("nft 'table IP wall { chain c { type filter hook input priority 0; udp dport 54 drop; }; }'")
	if flood("@9.100:54"); len(warnings()) > 0 {
		l.Errorf("a flood that the firewall drops: %+v", warnings())
	}
	l.awaitDrop("admit", func() { flood("@9.100:53") })
	l.awaitDrop("admit", func() { flood("@9.100:55") }) // its server is on the director
	if got := warnings(); len(got) != 1 || got[0].Code != fault.ConntrackFull {
		l.Errorf("after a flood: %+v", got)
	}
	_ = dns.Close() // it holds the flood
	dns = l.listen("server", "@9.21:5353")
	l.exchange(old, dns)
	l.keeper.count = conntrack.Count
	l.keeper.Check()
	l.exchange(young, dns)
}
