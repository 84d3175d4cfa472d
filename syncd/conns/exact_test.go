package conns

import (
	"context"
	"io"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// service returns a service with one destination.
func service(key, server string, forward ipvs.Forward, persistence ipvs.Seconds) ipvs.Service {
	k, err := ipvs.ParseServiceKey(key)
	if err != nil {
		panic(err)
	}
	return ipvs.Service{
		Key: k, Scheduler: "rr", Persistence: ipvs.Persistence{Timeout: persistence},
		Destinations: []ipvs.Destination{{Addr: netip.MustParseAddrPort(server), Forward: forward, Weight: 1}},
	}
}

// listed returns the last entry of lines, which have the format of originsFile.
func listed(t *testing.T, l *lister, lines ...string) (last Connection) {
	t.Helper()
	const header = "Pro FromIP   FPrt ToIP     TPrt DestIP   DPrt State       Origin Expires\n"
	if err := l.each([]byte(header+strings.Join(lines, "\n")), func(c *Connection) error { last = *c; return nil }); err != nil {
		t.Fatal(err)
	}
	return last
}

// These lines are from 192.0.2.1:80 to serverA, unless their name says otherwise.
const (
	tcpLine      = "TCP 0A000001 0FA0 C0000201 0050 0A010001 0050 ESTABLISHED LOCAL      899"
	udpLine      = "UDP 0A000001 0FA0 C0000201 0050 0A010001 0050 UDP         SYNC       299"
	sctpLine     = "SCTP 0A000001 0FA0 C0000201 0050 0A010001 0050 ESTABLISHED SYNC       899"
	highPortLine = "TCP 0A000001 0FA0 C0000201 C000 0A010001 C000 ESTABLISHED SYNC       899"
	mark7Line    = "IP  0A000001 0000 00000007 0000 0A010001 0000 ASSURED     SYNC       100"
)

// TestAttribution: what the table says about a line of the list, and when that is a guess.
func TestAttribution(t *testing.T) {
	const portless, route, tunnel = "10.1.0.1:0", Route | NoOutput, Tunnel | NoOutput
	mark3, mark7 := service("fwmark://3", portless, ipvs.DRoute, 0), service("fwmark://7", portless, ipvs.DRoute, 0)
	type result struct {
		Mark    uint32
		Method  Flag
		Guessed bool
	}
	type all = []ipvs.Service
	for name, tt := range map[string]struct {
		services all
		line     string
		want     result
	}{
		"one mark":           {all{mark7}, tcpLine, result{7, route, false}},
		"two marks":          {all{mark3, mark7}, tcpLine, result{0, route, true}},
		"two marks, SCTP":    {all{mark3, mark7}, sctpLine, result{0, route, true}},
		"two marks, UDP":     {all{mark3, mark7}, udpLine, result{3, route, true}},
		"two marks, tunnel":  {all{service("fwmark://3", portless, ipvs.Tunnel, 0), mark7}, tcpLine, result{3, tunnel, true}},
		"a mark's template":  {all{mark3, service("fwmark://7", portless, ipvs.Tunnel, 60)}, mark7Line, result{7, tunnel, false}},
		"a port and none":    {all{mark3, service("fwmark://7", serverA, ipvs.Masq, 0)}, tcpLine, result{0, route, true}},
		"different ports":    {all{service("fwmark://3", "10.1.0.1:443", ipvs.Masq, 0), mark7}, tcpLine, result{7, route, false}},
		"persistence":        {all{service("fwmark://3", "10.1.0.1:443", ipvs.DRoute, 60)}, tcpLine, result{3, route, false}},
		"address and mark":   {all{service("tcp://192.0.2.1:80", serverA, ipvs.Masq, 0), mark7}, tcpLine, result{0, Masq, true}},
		"other servers":      {all{service("tcp://192.0.2.1:80", serverB, ipvs.Masq, 0), mark7}, tcpLine, result{7, route, false}},
		"another protocol":   {all{service("udp://192.0.2.1:80", serverA, ipvs.Masq, 0), mark7}, tcpLine, result{7, route, false}},
		"port 0":             {all{service("tcp://192.0.2.1:0", portless, ipvs.Tunnel, 60)}, tcpLine, result{0, tunnel, false}},
		"port 0 with a port": {all{service("tcp://192.0.2.1:0", "10.1.0.1:8080", ipvs.Masq, 60), mark7}, tcpLine, result{0, Masq, true}},
		"FTP data":           {all{service("tcp://192.0.2.1:21", "10.1.0.1:21", ipvs.DRoute, 60)}, highPortLine, result{0, route, false}},
	} {
		c := listed(t, newLister(ipvs.TableOf(tt.services...)), tt.line)
		if got := (result{c.Mark, c.Flags & (methods | NoOutput), c.Guessed}); got != tt.want || c.Local != (tt.line == tcpLine) || c.Left < 100 {
			t.Errorf("%s: %+v, want %+v; %+v", name, got, tt.want, c)
		}
	}
}

// TestChangedMethod: the connections of a destination are guesses after a change of its method, and later ones are not.
func TestChangedMethod(t *testing.T) {
	with := func(f ipvs.Forward) ipvs.Table { return ipvs.TableOf(service("tcp://192.0.2.1:80", serverA, f, 0)) }
	for name, tables := range map[string][]ipvs.Table{
		"changed":           {with(ipvs.Masq), with(ipvs.DRoute)},
		"removed and added": {with(ipvs.Masq), {}, with(ipvs.DRoute)},
		"same":              {with(ipvs.DRoute), {}, with(ipvs.DRoute)},
	} {
		var h history
		now := time.Now()
		for _, table := range tables {
			h.observe(table, now)
		}
		guessed := func(lines ...string) bool {
			now = now.Add(2 * applyTime)
			l := newLister(with(ipvs.DRoute))
			l.doubts = h.current()
			defer h.listed(now, l.older)
			return listed(t, l, lines...).Guessed
		}
		later := strings.Replace(tcpLine, "0FA0", "0FA1", 1)
		got := []bool{guessed(tcpLine), guessed(tcpLine, later), guessed(later, tcpLine), guessed(later), guessed(tcpLine)}
		if diff := cmp.Diff([]bool{name != "same", false, name != "same", false, false}, got); diff != "" {
			t.Errorf("%s: -want +got\n%s", name, diff)
		}
	}
}

// TestRounds: what a standby's kernel gets in several rounds if its entries never change, and what the last round says.
func TestRounds(t *testing.T) { synctest.Test(t, testRounds) }

func testRounds(t *testing.T) {
	const portless = "10.1.0.1:0"
	marks := []ipvs.Service{service("fwmark://3", portless, ipvs.DRoute, 0), service("fwmark://7", portless, ipvs.DRoute, 0)}
	plain := []ipvs.Service{service("tcp://192.0.2.1:80", serverA, ipvs.DRoute, 60)}
	a, b := tcp(1, serverA), tcp(1, serverB)
	marked := func(mark uint32) Connection { return with(a, func(c *Connection) { c.Mark, c.Exact = mark, true }) }
	guess := with(a, func(c *Connection) { c.Guessed = true })
	method := func(f Flag) Connection { return with(a, func(c *Connection) { c.Flags = f }) }
	call := func(id, server string) Connection {
		return with(template(1, server), func(c *Connection) { c.Engine, c.Data = "sip", []byte(id) })
	}
	invalid := func(server string) Connection {
		return with(template(1, server), func(c *Connection) { c.Virtual = netip.MustParseAddrPort("192.0.2.1:65535") })
	}
	type result struct {
		Messages, Guessed, Unlike int
		Unproven                  bool
	}
	type all = []Connection
	const rounds = 6
	for name, tt := range map[string]struct {
		services    []ipvs.Service
		active, own all
		use         Use
		onlyAdds    bool
		want        result
	}{
		"a stale copy":                {own: all{a}, want: result{Messages: rounds / staleAfter}},
		"an own connection":           {own: all{a}, use: Own},
		"a shared template":           {own: all{template(1, serverA)}, use: Shared},
		"an own port, used again":     {active: all{a}, own: all{b}, use: Own, want: result{Unlike: 1}},
		"an own connection, closed":   {active: all{a}, own: all{with(a, func(c *Connection) { c.Flags, c.Left = c.Flags|Inactive, 2 })}, use: Own},
		"a held template":             {active: all{template(1, serverA)}, own: all{template(1, serverB)}, use: Shared, want: result{Messages: (heldAfter-1)*comparisons + 2, Unlike: 1}},
		"the same mark":               {services: marks, active: all{marked(7)}, own: all{marked(7)}},
		"another mark":                {services: marks, active: all{marked(7)}, own: all{marked(3)}, want: result{Messages: 1, Unlike: 1}},
		"another mark, own":           {services: marks, active: all{marked(7)}, own: all{marked(3)}, use: Own, want: result{Unlike: 1}},
		"another mark, in a group":    {services: marks, active: all{marked(7)}, own: all{marked(3)}, onlyAdds: true, want: result{Unlike: 1}},
		"the active director guesses": {services: plain, active: all{guess}, own: all{marked(7)}, want: result{Guessed: 1}},
		"the standby guesses":         {services: plain, active: all{marked(7)}, own: all{guess}, want: result{Guessed: 1}},
		"a guess in a group":          {services: plain, active: all{guess}, own: all{a}, onlyAdds: true, want: result{Guessed: 1}},
		"an unflagged guess":          {services: marks, active: all{with(a, func(c *Connection) { c.Mark = 3 })}, own: all{marked(7)}, want: result{Guessed: 1}},
		"an earlier method":           {services: plain, active: all{method(Masq)}, own: all{a}, want: result{Unlike: 1}},
		"a foreign service":           {active: all{method(Masq)}, own: all{a}},
		"a destination with a port":   {services: []ipvs.Service{service("fwmark://7", "10.1.0.1:443", ipvs.DRoute, 60)}, active: all{marked(7)}, own: all{marked(7)}, want: result{Unlike: 1}},
		"a tunnel":                    {services: plain, active: all{method(Tunnel)}, want: result{Messages: rounds * comparisons, Unproven: true}},
		"a tunnel without a server":   {active: all{method(Tunnel)}},
		"two calls":                   {active: all{call("1", serverA), call("2", serverB)}, own: all{call("2", serverB), call("1", serverA)}},
		"a missing call":              {active: all{call("1", serverA), call("2", serverA)}, own: all{call("1", serverA)}, want: result{Messages: rounds * comparisons, Unproven: true}},
		"templates given up":          {active: all{invalid("10.1.0.1:65535"), invalid("10.1.0.2:65535")}, own: all{invalid("10.1.0.2:65535")}},
	} {
		daemon, table := newKernel(t), ipvs.TableOf(tt.services...)
		f := &Follower{
			Fetch: func(ctx context.Context, _ string) (io.ReadCloser, error) { return stream(ctx, fixed(tt.active)), nil },
			Table: fixed(tt.own), Empty: func() bool { return false }, OnlyAdds: tt.onlyAdds,
			Open:     func(ipvs.Daemon) (Daemon, error) { return daemon, nil },
			Services: func() (written, effective ipvs.Table) { return table, table },
			Uses:     func() func(*Connection) Use { return func(*Connection) Use { return tt.use } },
		}
		var s Status
		for range rounds {
			s = f.Round(t.Context(), Target{"d1", backup})
		}
		if got := (result{daemon.sent, s.Guessed, s.Unlike, s.Proven != s.Began}); got != tt.want || s.Failure != nil {
			t.Errorf("%s: %+v, want %+v; %v", name, got, tt.want, s.Failure)
		}
	}
}

// fixed is a table that never changes.
type fixed []Connection

func (f fixed) Each(_ context.Context, each func(*Connection) error) error {
	for _, c := range f {
		if err := each(&c); err != nil {
			return err
		}
	}
	return nil
}
