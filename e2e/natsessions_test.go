package e2e_test

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// dialFrom connects from a port that other connections may have too.
func (l *lab) dialFrom(host string, port int, to string) net.Conn {
	l.t.Helper()
	conn, err := netlab.Dial(host, net.Dialer{Timeout: deadAfter, KeepAlive: -1, LocalAddr: &net.TCPAddr{Port: port}, Control: func(_, _ string, c syscall.RawConn) error {
		return c.Control(func(fd uintptr) { _ = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1) })
	}}, to)
	if err != nil {
		l.fail("%s: %v", host, err)
	}
	l.t.Cleanup(func() { _ = conn.Close() })
	return conn
}

// throughMoves calls check at first, and after a transfer, the transfer back and a host loss in a pair. No client may have
// to repeat a SYN meanwhile.
func (l *lab) throughMoves(first *node, check func(when string, alive ...*node)) {
	l.t.Helper()
	second := l.others(first)[0]
	step := func(when string, alive ...*node) {
		before := l.repeatedHandshakes(l.client)
		check(when, alive...)
		if repeated := l.repeatedHandshakes(l.client) - before; repeated > 0 {
			l.fail("%s: %d connections have repeated their SYN", when, repeated)
		}
		time.Sleep(safeAge)
	}
	step("at first", first, second)
	for _, heir := range []*node{second, first} {
		l.awaitOwners(api.DefaultGroup)
		heir.mustHA("transfer", heir.name)
		step("transfer to "+heir.name, heir, l.others(heir)[0])
	}
	l.awaitOwners(api.DefaultGroup)
	powerCut(l, first)
	l.await("the VIP on "+second.name, func() error {
		_, err := netlab.Dial(l.client, net.Dialer{Timeout: attemptTime}, pairVIP+":1")
		return unless(errors.Is(err, syscall.ECONNREFUSED), "%v", err)
	})
	step("host loss", second)
}

// TestNATPostgreSQL has a writer's and a reader's port in front of the same server, on directors that masquerade all else.
// Short sessions to one port come from the client ports of long sessions to the other.
func TestNATPostgreSQL(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Paced)
	l := newLab(t, aPair, sourceNAT, slowly)
	l.ports = nil
	l.newDatabases(&node{lab: l, name: "db", ns: l.natServers[0], dir: filepath.Join(l.dir, "db")})[0].create()
	for _, n := range l.nodes {
		l.runIn(n.ns, "nft", "table ip own { chain out { type nat hook postrouting priority 0; oifname eth0 masquerade; }; }")
	}
	first := l.startWith(`services:
  - {service: "tcp://10.9.0.100:5000", snat: auto, destinations: ["10.9.0.21:5432"]}
  - {service: "tcp://10.9.0.100:5001", snat: auto, destinations: ["10.9.0.21:5432"]}`)
	var held []net.Conn
	l.throughMoves(first, func(when string, alive ...*node) {
		tell := func(c net.Conn, kind, body, want string) {
			_ = c.SetDeadline(time.Now().Add(deadAfter))
			if row, err := tellPostgres(c, kind, body); err != nil || row != want {
				l.fail("%s: %s to %s: %q, %v", when, c.LocalAddr(), c.RemoteAddr(), row, err)
			}
		}
		for i := range 4 {
			if len(held) == i {
				held = append(held, l.dialFrom(l.client, 10_000+i, fmt.Sprint(pairVIP, ":", 5000+i%2)))
				tell(held[i], "", postgresLogin, "")
			}
			short := l.dialFrom(l.client, 10_000+i, fmt.Sprint(pairVIP, ":", 5001-i%2))
			tell(short, "", postgresLogin, "")
			tell(held[i], "Q", "select host(inet_client_addr())\x00", pairVIP)
			tell(short, "Q", "select 2\x00", "2")
			if _, err := tellPostgres(short, "X", ""); err != io.EOF {
				l.fail("%s: the server's close does not arrive: %v", when, err)
			}
			_ = short.Close()
			tell(held[i], "Q", "select 3\x00", "3")
		}
		if len(alive) > 1 { // the wait for the agent's search is long, so only the last step has it
			return
		}
		pair := l.dialFrom(l.client, 10_000, pairVIP+":5001")
		tell(pair, "", postgresLogin, "")
		l.await("the clash in the rules", func() error {
			set := l.runIn(alive[0].ns, "nft", "list set ip ipvs-ha-nat clashes")
			return unless(strings.Contains(set, "10000 . 10.9.0.21 . 5432"), "%s", set)
		})
		tell(pair, "Q", "select 4\x00", "4")
		if _, err := tellPostgres(pair, "X", ""); err != io.EOF {
			l.fail("%s: the server's close does not pass IPVS: %v", when, err)
		}
		_ = pair.Close()
	})
}

// TestNATNginxOnDirectors: a move ends the sessions through the owner to the servers on a pair. Their clients and servers
// find out without sending anything. The sessions of a standby's programs go on, and UDP flows find a server again.
func TestNATNginxOnDirectors(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Paced)
	l := newLab(t, aPair, sourceNAT, slowly)
	l.ports = nil
	for _, n := range l.nodes {
		l.nginxServer(l.unpacked("nginx/usr/sbin/nginx"), n.ns, []byte(n.name))
		l.programs.listen(n.ns, 53)
		l.runIn(n.ns, "nft", `table inet own { chain in { type filter hook input priority 0
			tcp dport { 80, 443 } ct state new,invalid tcp flags & syn == 0 drop; }; }`) // a common rule of firewalls
	}
	const keys = `scheduler: rr, snat: auto, checks: [tcp]`
	first := l.startWith(`services:
  - {service: "tcp://10.9.0.100:443", ` + keys + `, destinations: ["10.9.0.11:80", "10.9.0.12:80"]}
  - {service: "tcp://[2001:db8::100]:80", ` + keys + `, destinations: ["2001:db8::11", "2001:db8::12"]}
  - {service: "udp://10.9.0.100:53", ` + keys + `, destinations: [10.9.0.11, 10.9.0.12]}`)
	type visit struct {
		net.Conn
		host, server string
	}
	var (
		ending, lasting []visit
		flows           []session
		ownPort         = 20_000
	)
	l.throughMoves(first, func(when string, alive ...*node) {
		get := func(c net.Conn) string {
			_ = c.SetDeadline(time.Now().Add(deadAfter))
			_, _ = io.WriteString(c, "GET /file HTTP/1.1\r\nHost: web\r\n\r\n")
			answer, err := http.ReadResponse(bufio.NewReader(c), nil)
			if err != nil {
				l.fail("%s: %v", when, err)
			}
			server, _ := io.ReadAll(answer.Body)
			return string(server)
		}
		if len(alive) == 1 {
			ending = slices.DeleteFunc(ending, func(v visit) bool { return v.host == first.ns })
			lasting = slices.DeleteFunc(lasting, func(v visit) bool { return v.server == first.name })
		}
		began := time.Now()
		for _, v := range ending {
			_ = v.SetDeadline(began.Add(deadAfter))
			if _, err := v.Read(make([]byte, 1)); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
				l.fail("%s: the client on %s of %s is not told: %v", when, v.host, v.server, err)
			}
			_ = v.Close()
		}
		for _, v := range lasting {
			get(v)
			_ = v.Close()
		}
		for _, n := range alive {
			for sessions := "?"; sessions != ""; time.Sleep(50 * time.Millisecond) {
				if time.Since(began) > deadAfter {
					l.fail("%s: nginx on %s is not told:\n%s", when, n.name, sessions)
				}
				sessions = l.runIn(n.ns, "awk", `$2 ~ /:0050$/ && $4 == "01"`, "/proc/net/tcp", "/proc/net/tcp6")
			}
		}
		t.Logf("%s: both ends of %d sessions are told within %v", when, len(ending), time.Since(began).Round(time.Millisecond))
		l.await("the weights", func() error {
			out := alive[0].ipvsadm("-Sn")
			return unless(strings.Count(out, " -m -w 1") == 3*len(alive), "%s", out)
		})

		ending, lasting = nil, nil
		for i, to := range []string{pairVIP + ":443", pairVIP + ":443", "[2001:db8::100]:80", "[2001:db8::100]:80"} {
			c := l.dialFrom(l.client, 10_000+i, to)
			ending = append(ending, visit{c, l.client, get(c)})
		}
		for i, n := range alive {
			for _, to := range []string{pairVIP + ":443", pairVIP + ":443", "[2001:db8::100]:80", "[2001:db8::100]:80"} {
				ownPort++
				if c := l.dialFrom(n.ns, ownPort, to); i == 0 { // the owner
					ending = append(ending, visit{c, n.ns, get(c)})
				} else {
					lasting = append(lasting, visit{c, n.ns, get(c)})
				}
			}
		}
		for len(flows) < 2 {
			f := &netlab.Conn{UDP: true, Lossy: true, To: netip.MustParseAddrPort("10.9.0.100:53")}
			must(t, f.Open(l.client))
			t.Cleanup(f.Close)
			flows = append(flows, f)
		}
		for _, f := range flows {
			l.await(when+": an answer for "+f.String(), func() error { return f.Ping(200 * time.Millisecond) })
		}
		time.Sleep(mature) // the standby has copies, and the former owner has swept
		for _, v := range slices.Concat(ending, lasting) {
			get(v)
		}
	})
}
