package e2e_test

import (
	"bufio"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"sync/atomic"
	"testing"
	"time"
	"unsafe"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/conntrack"
	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
)

// pausesTable has the held flows on port 80, and a service with these source addresses on port 81.
const pausesTable = "vips: [10.9.0.100, 10.9.0.101, '2001:db8::100']\n" + natPortTable +
	"  - {service: 'tcp://10.9.0.100:81', snat: %s, destinations: [{address: 10.9.0.21, forward: masq}]}\n"

const (
	oneSource  = "auto"
	twoSources = "[10.9.0.100, 10.9.0.101]"

	// listingsApart is the longest time between two listings of conntrack, and a little more.
	listingsApart = 65 * time.Second
)

// BenchmarkNATPauses measures how long the listings and resizes of conntrack hold up a client.
func BenchmarkNATPauses(b *testing.B) {
	timed(b)
	netlab.HurryPackets(b)
	var f figureTable
	defer f.print(b, "of")

	forBuilds := func(part string, measure func(b *testing.B, build pausesBuild)) {
		b.Run(part, func(b *testing.B) {
			b.Run("new", func(b *testing.B) { measure(b, pausesBuild{title: "ipvs-ha"}) })
			if old := os.Getenv("IPVS_HA_OLD_BIN"); old != "" {
				b.Run("old", func(b *testing.B) { measure(b, pausesBuild{releaseTitle(), old}) })
			}
		})
	}
	forBuilds("rest", func(b *testing.B, build pausesBuild) { benchRestingPauses(b, &f, build) })
	forBuilds("ramp", func(b *testing.B, build pausesBuild) { benchRampPauses(b, &f, build) })
}

type pausesBuild struct {
	title   string
	program string // empty: this checkout
}

// A pausesLab is a pair with the default lease, whose owner may size the conntrack table.
type pausesLab struct {
	*lab
	first   *node
	longest atomic.Int64 // pause of the client since the last look
}

func newPausesLab(b *testing.B, build pausesBuild, sources string) *pausesLab {
	slacken(b)
	s := &pausesLab{lab: newLab(b, aPair, sourceNAT, withProgram(build.program))}
	s.ports, s.first = s.ports[:1], s.nodes[0]
	s.first.becomeFirstNamespace()

	// The guest's first namespace outlives the lab.
	b.Cleanup(func() {
		for _, n := range s.nodes {
			n.cleanup()
		}
		s.runIn(s.first.ns, s.first.binary(), "release", "--all", "--config", s.first.dir+".yaml")
		s.first.ipvsadm("-C")
		s.runIn(s.first.ns, "ip", "link", "del", "eth0")
	})

	if s.startWith(fmt.Sprintf(pausesTable, sources)) != s.first {
		s.first.mustHA("transfer", s.first.name)
	}
	s.startExchange()
	s.awaitShortLease()
	return s
}

// pauseDuring returns the client's longest pause while do runs.
func (s *pausesLab) pauseDuring(do func()) time.Duration {
	s.longest.Store(0)
	do()
	return time.Duration(s.longest.Load()).Round(100 * time.Microsecond)
}

func (s *pausesLab) buckets() string { return s.first.setting("net/netfilter/nf_conntrack_buckets") }

// movesSince returns how often a director has become the owner since then.
func (s *pausesLab) movesSince(then time.Time) (moves int) {
	for _, n := range s.nodes {
		events, err := n.events()
		must(s.t, err)
		for _, e := range events.Events {
			if e.Node == n.name && e.Kind == "active" && e.Time.After(then) {
				moves++
			}
		}
	}
	return moves
}

// benchRestingPauses compares one source address with a pool, in a nearly empty table.
func benchRestingPauses(b *testing.B, f *figureTable, build pausesBuild) {
	s := newPausesLab(b, build, oneSource)
	measure := func(what string) time.Duration {
		pause := s.pauseDuring(func() { time.Sleep(listingsApart) })
		f.add(b, "longest pause at rest, with "+what, build.title, "%s; %s buckets", pause, s.buckets())
		return pause
	}

	alone := measure("one source address")
	s.mustTake(fmt.Sprintf(pausesTable, twoSources))
	if pooled := measure("a pool"); pooled > 2*alone && build.program == "" {
		missed(b, "a pool may at most double the longest pause")
	}
}

// benchRampPauses fills the table of a pair with a pool, lets the entries expire, and waits for the buckets to shrink.
func benchRampPauses(b *testing.B, f *figureTable, build pausesBuild) {
	const (
		rate     = 10_000 // entries a second
		emptyFor = 10*time.Minute + 5*time.Second
	)
	count, err := strconv.Atoi(os.Getenv("IPVS_HA_CONNECTIONS"))
	if err != nil || count < 1 {
		b.Fatal("CONNECTIONS must be a number")
	}

	s := newPausesLab(b, build, twoSources)
	standby, held, began := s.others(s.first)[0], s.openFlows(natHeld), time.Now()
	var lost []error
	phase := func(what string, do func()) {
		pause := s.pauseDuring(do)
		f.add(b, "longest pause "+what, build.title, "%s; then %d and %d entries in %s buckets; %d moves of the VIP so far",
			pause, s.first.tracked(), standby.tracked(), s.buckets(), s.movesSince(began))
	}
	use := func() { // an idle UDP flow would expire
		_, why := netlab.Lost(held, deadAfter)
		lost = append(lost, why...)
		b.Logf("%d of %d held flows fail", len(why), len(held))
	}

	// No entry expires before the last has come.
	lifetime := time.Duration(count)*time.Second/rate*3/2 + 5*time.Second
	phase("while the entries rise", func() { s.first.addTranslations(count, rate, lifetime) })
	use()
	phase("while they expire", func() {
		s.awaitWithin(lifetime+5*time.Minute, "the entries' end", func() error {
			time.Sleep(time.Second)
			entries := s.first.tracked() + standby.tracked()
			return unless(entries < 4*natHeld, "%d entries", entries)
		})
	})
	use()
	phase("in the next minute", func() { time.Sleep(listingsApart) })
	use()
	phase("until the buckets have shrunk", func() {
		for range 4 {
			time.Sleep((emptyFor - listingsApart) / 4)
			use()
		}
	})
	phase("afterwards", func() { time.Sleep(listingsApart) })
	use()

	moves := s.movesSince(began)
	f.add(b, "the whole ramp", build.title, "%d moves of the VIP; %d failed exchanges on %d held flows", moves, len(lost), len(held))
	if build.program == "" && (moves > 0 || len(lost) > 0) {
		missed(b, "the ramp must move no VIP and break no flow: %v", lost)
	}
}

// addTranslations gives the node's kernel those of so many open connections to port 81. Its agent copies them like any other.
func (n *node) addTranslations(count, rate int, lifetime time.Duration) {
	const perServer = 30_000 // no source address runs out of ports
	table := netlab.Open(n.lab.net(), n.ns, func() (*conntrack.Table, error) { return conntrack.Open(0) })
	defer table.Close()

	service, began := netip.AddrPortFrom(natAddress(0, 100), 81), time.Now()
	changes := make([]conntrack.Change, 0, rate/20)
	for i := range count {
		host, port := byte(i/perServer), uint16(2000+i%perServer)
		changes = append(changes, conntrack.Change{Hint: conntrack.Absent, Translation: conntrack.Translation{
			Protocol: unix.IPPROTO_TCP, State: nl.TCP_CONNTRACK_ESTABLISHED, Assured: true, Timeout: uint32(lifetime.Seconds()),
			Client: netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 10, 1, host}), port), Service: service,
			Server: netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 10, 2, host}), 81), Source: netip.AddrPortFrom(service.Addr(), port),
		}})
		if len(changes) < cap(changes) && i < count-1 {
			continue
		}

		table.Apply(changes)
		for _, c := range changes {
			must(n.lab.t, c.Err)
		}
		changes = changes[:0]
		time.Sleep(time.Until(began.Add(time.Duration(i) * time.Second / time.Duration(rate))))
	}
}

// exchangeVariable makes the test program exchange bytes. In the benchmark's own process, the client would wait for
// Go's scheduler and collector.
const exchangeVariable = "IPVS_HA_EXCHANGE"

func init() {
	if os.Getenv(exchangeVariable) != "" {
		fmt.Fprintln(os.Stderr, "exchange a byte:", exchangeBytes(3, 4))
		os.Exit(1)
	}
}

// startExchange connects to port 81, and gives both ends to a process with a real-time priority.
func (s *pausesLab) startExchange() {
	listener := netlab.Open(s.net(), s.natServers[0], func() (net.Listener, error) { return net.Listen("tcp4", ":81") })
	defer listener.Close()
	client := s.dialFrom(s.client, 0, pairVIP+":81")
	server, err := listener.Accept()
	must(s.t, err)

	program, err := os.Executable()
	must(s.t, err)
	cmd := exec.Command(program)
	cmd.Env, cmd.Stderr = append(os.Environ(), exchangeVariable+"=1", "GODEBUG=asyncpreemptoff=1"), os.Stderr
	for _, end := range []net.Conn{client, server} {
		file, err := end.(*net.TCPConn).File()
		must(s.t, err)
		defer file.Close()
		cmd.ExtraFiles = append(cmd.ExtraFiles, file)
		_ = end.Close()
	}
	out, err := cmd.StdoutPipe()
	must(s.t, err)

	// All threads of the process inherit the priority.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	must(s.t, unix.SchedSetAttr(0, &unix.SchedAttr{Policy: unix.SCHED_FIFO, Priority: 50}, 0))
	err = cmd.Start()
	must(s.t, unix.SchedSetAttr(0, &unix.SchedAttr{Policy: unix.SCHED_NORMAL}, 0))
	must(s.t, err)

	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for lines := bufio.NewScanner(out); lines.Scan(); {
			if pause, _ := strconv.ParseInt(lines.Text(), 10, 64); pause > s.longest.Load() {
				s.longest.Store(pause)
			}
		}
	}()
	s.t.Cleanup(func() {
		_ = cmd.Process.Kill()
		<-ended
		if _ = cmd.Wait(); cmd.ProcessState.Exited() {
			s.t.Error("the client has lost its connection")
		}
	})
}

// exchangeBytes sends a byte to the server and back every 5 ms, until that fails. It prints the nanoseconds by which
// an exchange is late, from a millisecond on.
func exchangeBytes(client, server uintptr) error {
	const every = 5 * time.Millisecond
	for _, fd := range []uintptr{client, server} {
		if err := unix.SetNonblock(int(fd), false); err != nil {
			return err
		}
	}

	// Go's runtime does not learn of raw system calls, and so stays asleep.
	steps := [][2]uintptr{{unix.SYS_WRITE, client}, {unix.SYS_READ, server}, {unix.SYS_WRITE, server}, {unix.SYS_READ, client}}
	var one byte
	for last := time.Now(); ; {
		for rest := unix.NsecToTimespec(int64(every)); ; {
			if _, _, errno := unix.RawSyscall(unix.SYS_NANOSLEEP, uintptr(unsafe.Pointer(&rest)), uintptr(unsafe.Pointer(&rest)), 0); errno != unix.EINTR {
				break
			}
		}
		for _, step := range steps {
			if n, _, errno := unix.RawSyscall(step[0], step[1], uintptr(unsafe.Pointer(&one)), 1); n != 1 {
				return fmt.Errorf("the connection has ended: %w", errno)
			}
		}

		now := time.Now()
		if pause := now.Sub(last) - every; pause >= time.Millisecond {
			fmt.Println(int64(pause))
		}
		last = now
	}
}
