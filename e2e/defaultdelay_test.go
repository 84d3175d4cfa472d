package e2e_test

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// defaultsTable has no key about leaving. Port 80 has no checks, port 81 is a database, and port 90 is checked.
const defaultsTable = `
services:
  - {service: "tcp://10.9.0.100:80", scheduler: rr, destinations: [10.9.0.21, 10.9.0.22, 10.9.0.23]}
  - {service: "udp://10.9.0.100:80", scheduler: rr, destinations: [10.9.0.21, 10.9.0.22, 10.9.0.23]}
  - {service: "tcp://10.9.0.100:81", name: db, checks: [tcp], destinations: [10.9.0.21]}
  - {service: "tcp://10.9.0.100:90", scheduler: rr, checks: [tcp], destinations: [10.9.0.22, 10.9.0.23]}
`

const defaultDelay = 5 * time.Minute

// A defaultsSite is a pair with the servers of defaultsTable, and six clients.
type defaultsSite struct {
	*lab
	clients []string
}

func startDefaultsSite(t *testing.T, keys string) defaultsSite {
	t.Helper()
	s := defaultsSite{lab: newLab(t, aPair, owning(withServiceKeys(keys, defaultsTable)), slowly, checkedServers(pairVIP))}
	for _, server := range s.servers {
		s.serveOn(server.ns, "81")
		s.serveOn(server.ns, "90")
		udp := &netlab.Server{Host: server.ns}
		must(t, errors.Join(udp.Listen("udp", pairVIP+":80"), udp.Listen("udp", server.address+":80")))
		t.Cleanup(udp.Close)
	}
	for _, n := range s.nodes {
		s.net().Sysctl(n.ns, "net.ipv4.ip_forward=1")
	}
	for i := range 6 {
		s.clients = append(s.clients, fmt.Sprint(s.prefix, "p", i))
		s.host(s.clients[i], fmt.Sprint("10.9.0.", 60+i))
	}
	s.start()
	s.awaitPassed(s.owner(), netip.AddrPortFrom(s.vip, 90), 2)
	return s
}

// openAll gives each client a session or a flow, and returns those of the server with that index, and the others.
func (s defaultsSite) openAll(port uint16, udp bool, server int) (its, others []session) {
	s.t.Helper()
	for _, ns := range s.clients {
		c := &netlab.Conn{To: netip.AddrPortFrom(s.vip, port), UDP: udp, Pinned: true, Roams: udp, Lossy: udp}
		must(s.t, c.Open(ns))
		s.t.Cleanup(c.Close)
		must(s.t, c.Ping(deadAfter))
		if c.Far().Server == s.servers[server].ns {
			its = append(its, c)
		} else {
			others = append(others, c)
		}
	}
	return its, others
}

func (s defaultsSite) mustBeReset(when string, sessions []session) {
	s.t.Helper()
	_, why := netlab.Lost(sessions, deadAfter)
	if err := errors.Join(why...); len(sessions) == 0 || len(why) != len(sessions) || errors.Is(err, netlab.ErrNoAnswer) {
		s.fail("%s: want a reset for each of %d sessions, got:\n%v", when, len(sessions), err)
	}
}

// TestServersLeaveByDefault shortens the delay to the time for which a server must be silent.
func TestServersLeaveByDefault(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Paced)
	s := startDefaultsSite(t, "comment: plain")
	s.checkDatabaseIsReplaced()
	s.checkDeletionOutlastsTheOwner(35 * time.Second)
}

func TestServersLeaveByDefaultAfterFiveMinutes(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Paced, testenv.Full)
	for name, keys := range map[string]string{"droute": "comment: plain", "snat": "snat: [10.9.0.101]", "persistence": "persistence: {timeout: 1h}"} {
		t.Run(name, func(t *testing.T) {
			s := startDefaultsSite(t, keys)
			s.checkDatabaseIsReplaced()
			s.checkDeletionOutlastsTheOwner(defaultDelay)
		})
	}
}

// checkDatabaseIsReplaced replaces a service's only server in one step, and then by two commands on a standby.
func (s defaultsSite) checkDatabaseIsReplaced() {
	standby := s.others(s.owner())[0]
	for former, commands := range [][]string{{"service set db --server 10.9.0.22"}, {"server add db 10.9.0.23", "server delete db 10.9.0.22"}} {
		writers, _ := s.openAll(81, false, former)
		for _, command := range commands {
			standby.mustHA(strings.Fields(command)...)
			s.awaitPassed(s.owner(), netip.AddrPortFrom(s.vip, 81), len(strings.Fields(standby.mustHA("server", "list", "db", "-o", "name"))))
		}

		s.mustBeReset("after "+commands[0], writers)
		if _, strays := s.openAll(81, false, former+1); len(strays) > 0 {
			s.fail("after %s, %d new sessions miss the new database", commands[0], len(strays))
		}
	}
}

// checkDeletionOutlastsTheOwner deletes the first server, and loses the owner. The pair then accepts no changes. The
// second server stops answering on port 90 meanwhile.
func (s defaultsSite) checkDeletionOutlastsTheOwner(delay time.Duration) {
	leaving, staying := s.openAll(80, false, 0)
	moving, settled := s.openAll(80, true, 0)
	hanging, answered := s.openAll(90, false, 1)
	staying = slices.Concat(staying, settled, answered)
	former := s.owner()
	heir := s.others(former)[0]

	deleted := time.Now()
	heir.says(0, "open connections continue to 10.9.0.21 for 5m", "server", "delete", "tcp://10.9.0.100:80", "10.9.0.21")
	heir.mustHA("server", "delete", "udp://10.9.0.100:80", "10.9.0.21")
	if delay < defaultDelay {
		heir.mustHA("server", "drain", "10.9.0.21", "--deadline", delay.String())
	}
	mustBeSpared := func(when string) {
		s.t.Helper()
		s.survive(when, slices.Concat(leaving, staying, moving))
		young, _ := s.openAll(80, false, 0)
		if len(young) > 0 || slices.ContainsFunc(moving, func(f session) bool { return f.Far().Server == s.servers[0].ns }) {
			s.fail("%s: the deleted server has got %d new sessions, or still has flows", when, len(young))
		}
	}
	spendOneDatagram(moving)
	mustBeSpared("after the deletion")

	time.Sleep(safeAge)
	s.changePort(former.ns, "eth0", netlink.LinkSetDown)
	former.kill(syscall.SIGKILL)
	s.await("the heir's service", func() error {
		return netlab.Enter(s.client, func() error { return request(netip.AddrPortFrom(s.vip, 80), attemptTime) })
	})
	s.runIn(s.servers[1].ns, "nft", "table inet silent { chain input { type filter hook input priority 0; tcp dport 90 drop; }; }")
	mustBeSpared("after the owner's loss")
	for time.Until(deleted.Add(delay)) > 5*time.Second {
		time.Sleep(min(time.Minute, time.Until(deleted.Add(delay-4*time.Second))))
		mustBeSpared("within the delay")
	}

	s.await("the end of the delay, and the removal of the silent server", func() error {
		rules := heir.ipvsadm("-Sn")
		return unless(!strings.Contains(rules, "-r 10.9.0.21:80") && !strings.Contains(rules, "-r 10.9.0.22:90"), "%s", rules)
	})
	s.mustBeReset("after the delay", leaving)
	s.mustBeReset("after 30 s of silence", hanging)
	s.survive("after the delay", slices.Concat(staying, moving))
}
