package e2e_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

const firewalledTable = `
services:
  - service: tcp://10.9.0.100:80
    destinations: [{address: "10.9.0.21:80"}]
  - service: tcp://10.9.0.101:80
    destinations: [{address: "10.9.0.22:80", forward: masq}]
`

// TestOtherSoftware breaks services with a firewall and a stand-in for kube-proxy. What status and why say must be
// what the kernel does, and their remedies must repair it.
func TestOtherSoftware(t *testing.T) {
	testenv.Need(t, testenv.IPVS)
	t.Parallel()
	l := newLab(t, named("d1"))
	d := l.nodes[0]
	d.expect, d.cluster, d.config = 1, unhurried, "vip: {interface: eth0}\nreconcile: {interval: 1s}\n"
	l.net().Sysctl(d.ns, "net.ipv4.ip_forward=1", "net.ipv4.conf.all.send_redirects=0", "net.ipv4.conf.eth0.send_redirects=0")
	l.realServer("r1", "10.9.0.21", "10.9.0.100")
	l.realServer("r2", "10.9.0.22")
	l.run("ip", "-n", l.prefix+"r2", "route", "add", "10.9.0.51", "via", "10.9.0.11")
	client := l.prefix + "c"
	l.host(client, "10.9.0.51")
	l.runIn(d.ns, "nft", `table inet filter {
		chain input { type filter hook input priority 0; ct state established accept; ct state invalid drop; tcp dport 8080 drop; }
		chain forward { type filter hook forward priority 0; policy drop; ct state established accept; }; }`)
	l.startAll()
	l.awaitLeader().mustApply(firewalledTable, "apply", "-f", "-")

	faults := func(code string, want int) (list []api.Fault) {
		t.Helper()
		l.await(fmt.Sprintf("%d faults %s", want, code), func() error {
			s, err := d.status()
			if list = slices.DeleteFunc(s.Faults, func(f api.Fault) bool { return f.Code != code }); err == nil && (len(list) != want || !s.Nodes[0].Eligible) {
				err = fmt.Errorf("%+v", s)
			}
			return err
		})
		return list
	}
	explained := func(service string, want ...api.CauseCode) {
		t.Helper()
		l.await(fmt.Sprint("causes ", want), func() error {
			var why api.Why
			out, _ := d.ha("why", "10.9.0.51", service, "-o", "json")
			if json.Unmarshal([]byte(out), &why) != nil || len(why.Services) != 1 ||
				!slices.EqualFunc(why.Services[0].Causes, want, func(c api.Cause, code api.CauseCode) bool { return c.Code == code }) {
				return errors.New(out)
			}
			return nil
		})
	}
	// use opens a connection and closes it. It returns the client's address.
	use := func(vip string, works bool) (from string) {
		t.Helper()
		l.await("answer of "+vip, func() error {
			conn, err := connect(client, netip.AddrPortFrom(netip.MustParseAddr(vip), 80))
			if err != nil {
				return err
			}
			defer conn.Close()
			if from = conn.From.String(); !works {
				return nil
			}
			return conn.Ping(patience)
		})
		return from
	}
	state := func(from, want string) {
		t.Helper()
		l.await(from+" in "+want, func() error {
			out := l.runIn(d.ns, "ipvsadm", "-Lnc")
			return unless(strings.Contains(strings.Join(strings.Fields(out), " "), want+" "+from+" "), "%s", out)
		})
	}

	closed := use("10.9.0.100", true)
	state(use("10.9.0.101", false), "SYN_RECV")
	explained("tcp://10.9.0.100:80", api.CauseFirewall)
	explained("tcp://10.9.0.101:80", api.CauseFirewall, api.CauseFirewall) // and not the real server's route
	explained("tcp://10.9.0.100:8080", api.CauseFirewall, api.CauseNoService)
	list := faults("firewall", 2)
	state(closed, "ESTABLISHED")
	list = append(list, api.Fault{Remedy: strings.Replace(list[0].Remedy, "10.9.0.100", "10.9.0.101", 1)})
	for _, f := range list {
		_, command, _ := strings.Cut(f.Remedy, "run: ")
		l.runIn(d.ns, "sh", "-c", command)
	}
	state(use("10.9.0.100", true), "CLOSE")
	state(use("10.9.0.101", true), "CLOSE")
	faults("firewall", 0)

	l.run("ip", "-n", d.ns, "link", "add", "kube-ipvs0", "type", "dummy")
	for range 2 {
		before := l.repaired(d)
		d.ipvsadm("-D", "-t", "10.9.0.100:80")
		l.await("repair", func() error {
			return unless(l.repaired(d) != before, "none")
		})
	}
	faults("kube-proxy", 1)
	if out := d.mustHA("why", "10.9.0.51", "tcp://10.9.0.100:80"); !strings.Contains(out, "ipvs.excludeCIDRs") {
		t.Error(out)
	}
}

// TestFirewallOfAStandby: status names a firewall that would break a service after a failover.
func TestFirewallOfAStandby(t *testing.T) {
	testenv.Need(t, testenv.IPVS)
	t.Parallel()
	l := newLab(t, named("d1", "d2"), twoVoters, slowly, withVIPs)
	l.startAll()
	leader := l.awaitLeader()
	standby := l.others(leader)[0]
	l.runIn(standby.ns, "nft", "table inet filter { chain input { type filter hook input priority 0; tcp dport 80 reject; }; }")
	leader.mustApply(firewalledTable, "apply", "-f", "-")
	l.await("fault of the standby", func() error {
		s, err := leader.status()
		if err == nil && !slices.ContainsFunc(s.Faults, func(f api.Fault) bool {
			return f.Code == "firewall" && f.Severity == "attention" && !f.Blocks && slices.Equal(f.Nodes, []string{standby.name})
		}) {
			err = fmt.Errorf("%+v", s.Faults)
		}
		return err
	})
}
