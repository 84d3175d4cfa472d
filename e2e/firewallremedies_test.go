package e2e_test

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

const (
	// The last VIP is that of the tracked program.
	walledVIPs = `vips: [10.9.0.100, 10.9.0.101, "2001:db8::100", 10.9.0.103]` + "\n"
	// manualService is the example of docs/reference/firewall.md.
	manualService = `services:
  - {service: "tcp://10.9.0.100:80", destinations: [{address: 10.9.1.22, forward: masq}]}
`
	furtherServices = `  - {service: "tcp://10.9.0.101:80,7000-7500", destinations: [{address: 10.9.0.21}]}
  - {service: "tcp://[2001:db8::100]:80", destinations: [{address: "2001:db8:1::22", forward: masq}]}
`
)

// TestFirewallRemedies opens a real firewall on a pair's director, either with the commands that doctor prints or with
// those of the manual. Clients must connect, also after a reload and a restart, and no other port may open or close.
// Without IPVS, plain connections with the services' addresses and ports stand in for them.
func TestFirewallRemedies(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	archives := testenv.Given(t, "IPVS_HA_FIREWALLS", "make firewall-test")
	for _, c := range []struct{ name, suite, command string }{
		{"firewalld1", "bookworm", "firewall-cmd"}, {"firewalld2", "trixie", "firewall-cmd"}, {"ufw", "bookworm", "ufw"},
	} {
		for _, source := range []string{"doctor", "manual"} {
			t.Run(c.name+"-"+source, func(t *testing.T) {
				if c.command != "ufw" && testenv.Offered(testenv.Guest) {
					hideXTables(t)
				}
				if native {
					t.Parallel()
				}
				l := newWalledPair(t)
				f := l.nodes[0].startFirewall(filepath.Join(archives, c.suite+".tar"), c.command)
				f.open(2222)
				targets := []string{"10.9.0.100:80"}
				if source == "manual" {
					f.followManual()
					l.startAll()
					l.serveWalled(manualService)
				} else {
					f.followDoctor()
					targets = append(targets, "10.9.0.101:80", "[2001:db8::100]:80")
				}
				reboot := func() {
					f.node.kill(syscall.SIGTERM)
					f.restart()
					f.node.start()
				}
				for _, step := range []func(){func() {}, f.reload, reboot} {
					step()
					l.checkWalled(targets)
				}
				f.node.awaitCheck()
				if source == "doctor" {
					l.awaitConnection(l.client, "", "10.9.0.103:8080")
					l.refuses("10.9.0.11:80")
				}
				if left := f.remedies("-f", l.dir+"/table"); len(left) > 0 {
					t.Errorf("clients are served, but doctor still advises %q", left)
				}
				if !native && source == "manual" {
					l.checkWalledSNAT()
				}
			})
		}
	}
}

// TestFirewallRemediesBesideATrustedPeer admits the other director to all ports, which must not hide that a program
// and a service are closed to clients.
func TestFirewallRemediesBesideATrustedPeer(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	archives := testenv.Given(t, "IPVS_HA_FIREWALLS", "make firewall-test")
	const trustedZone = "firewall-cmd --zone trusted --add-source 10.9.0.12"
	for _, c := range []struct{ name, suite, command, trust string }{
		{"firewalld1", "bookworm", "firewall-cmd", trustedZone},
		{"firewalld2", "trixie", "firewall-cmd", trustedZone},
		{"ufw", "bookworm", "ufw", "ufw allow from 10.9.0.12"},
		{"nftables", "", "nft", `nft 'table inet filter { chain input {
			type filter hook input priority 0; policy drop; ct state established accept; iif lo accept; ip saddr 10.9.0.12 accept; }; }'`},
	} {
		t.Run(c.name, func(t *testing.T) {
			l := newWalledPair(t)
			d1 := l.nodes[0]
			f, run := &hostFirewall{node: d1}, func(script string) { l.runIn(d1.ns, "sh", "-ec", script) }
			if c.suite != "" {
				f = d1.startFirewall(filepath.Join(archives, c.suite+".tar"), c.command)
				run = f.run
			}
			run(c.trust)
			for _, n := range l.nodes {
				n.config += `track: [{tcp: "127.0.0.1:8080"}]` + "\n"
				l.serveOn(n.ns, "8080")
			}
			l.startAll()
			follow := func(table, target string) {
				l.mustTake(table)
				l.await("d1 as the owner", func() error { out, code := d1.ha("transfer", "d1"); return unless(code == 0, "%s", out) })
				noted := func() bool { out, _ := d1.ha("status"); return strings.Contains(out, "let no client in") }
				l.awaitWithin(3*patience, "the note", func() error { return unless(noted(), "none") })
				l.refuses(target)
				if c.name != "ufw" { // it also drops the packets that close a service's connections, which is a fault
					d1.awaitCheck()
				}
				for _, command := range f.remedies() {
					run(command)
				}
				l.awaitConnection(l.client, "", target)
				l.awaitWithin(3*patience, "end of the note", func() error { return unless(!noted(), "it stays") })
				d1.awaitCheck()
			}
			follow("vips: [10.9.0.101]\nservices: []", "10.9.0.101:8080")
			if !native {
				follow(`{vips: [10.9.0.101], services: [{service: "tcp://10.9.0.101:80", destinations: [{address: 10.9.0.21}]}]}`, "10.9.0.101:80")
			}
		})
	}
}

// hideXTables takes the extensions of iptables from the guest, like a cloud image of RHEL 10.
func hideXTables(t *testing.T) {
	if _, err := os.Stat("/sys/module/nft_compat"); err == nil {
		t.Fatal("an earlier test has loaded nft_compat")
	}
	must(t, os.MkdirAll("/etc/modprobe.d", 0o755))
	must(t, os.WriteFile("/etc/modprobe.d/xtables.conf", []byte("install nft_compat /bin/false\n"), 0o644))
	t.Cleanup(func() { must(t, os.Remove("/etc/modprobe.d/xtables.conf")) })
}

// newWalledPair returns a pair with a client, a server for droute, and one for masq behind d1.
func newWalledPair(t *testing.T) *lab {
	l := newLab(t, aPair, withVIPs, urgent, slowly, echoing, withoutSyncKey, withKey("vip.allow", `[10.9.0.0/24, "2001:db8::/64"]`))
	d1, inside, server := l.nodes[0], l.bridge+"i", l.prefix+"r22"
	for _, port := range []string{"2222", "2223"} { // not on the VIPs, where they would count as ports of the tracked program
		netlab.Open(l.net(), d1.ns, func() (net.Listener, error) { return net.Listen("tcp", "10.9.0.11:"+port) })
	}
	l.realServer("r21", "10.9.0.21", "10.9.0.101")
	l.net().AddSegment(inside)
	for i, n := range l.nodes {
		l.link(inside, n.ns, "eth1", fmt.Sprintf("10.9.1.%d/24", 11+i), fmt.Sprintf("2001:db8:1::%d/64", 11+i))
		l.net().Sysctl(n.ns, "net.ipv4.ip_forward=1", "net.ipv6.conf.all.forwarding=1")
	}
	l.client = l.prefix + "c"
	for _, h := range [][]string{
		{server, inside, "10.9.1.22/24", "2001:db8:1::22/64", "10.9.1.11", "2001:db8:1::11"},
		{l.client, l.bridge, "10.9.0.61/24", "2001:db8::61/64", "10.9.0.11", "2001:db8::11"},
	} {
		l.namespace(h[0])
		l.link(h[1], h[0], "eth0", h[2:4]...)
		for _, gateway := range h[4:] {
			l.runIn(h[0], "ip", "route", "add", "default", "via", gateway)
		}
		l.serveOn(h[0], "2222")
	}
	if !native {
		l.serve(server)
	}
	return l
}

// remedies returns the commands that doctor prints for the firewall.
func (f *hostFirewall) remedies(args ...string) (commands []string) {
	for _, line := range f.node.consult(0, args...).end().lines {
		if _, command, ok := strings.Cut(line, "run: "); ok && strings.HasPrefix(line, "firewall: ") {
			commands = append(commands, command)
		}
	}
	return commands
}

// followDoctor runs the remedies for the cluster's ports, then for a tracked program, and then for services.
func (f *hostFirewall) followDoctor() {
	l, ran := f.node.lab, map[string]bool{}
	follow := func(what string, args ...string) {
		var commands []string
		l.awaitWithin(3*patience, "remedy for "+what, func() error { commands = f.remedies(args...); return unless(len(commands) > 0, "none") })
		for ; len(commands) > 0; commands = f.remedies(args...) {
			for _, command := range commands {
				if ran[command] {
					l.t.Fatalf("this remedy has not helped: %s", command)
				}
				ran[command] = true
				f.run(command)
			}
			if what == "the program" { // doctor repeats the agent's note, which lasts a moment longer
				l.await("end of the note", func() error { return unless(!slices.Equal(f.remedies(), commands), "it stays") })
			}
		}
	}
	if f.daemon != nil {
		f.run("firewall-cmd --add-port 2223/tcp")
	}
	for _, n := range l.nodes {
		n.config += `track: [{tcp: "127.0.0.1:8080"}]` + "\n"
		l.serveOn(n.ns, "8080")
	}
	l.startAll()
	follow("the cluster")
	l.serveWalled("services: []")
	follow("the program")
	if f.daemon != nil { // only a new policy may cost a port that is not permanent
		l.awaitConnection(l.client, "", "10.9.0.11:2223")
	}
	l.serveWalled(manualService + furtherServices)
	follow("the services", "-f", l.dir+"/table")
}

// followManual runs each block of the manual that is for this firewall.
func (f *hostFirewall) followManual() {
	page, err := os.ReadFile("../docs/reference/firewall.md")
	must(f.node.lab.t, err)
	for _, block := range regexp.MustCompile("(?s)```\\w*\n(.*?)```").FindAllStringSubmatch(string(page), -1) {
		if strings.Contains(block[1], f.command+" ") {
			f.run(block[1])
		}
	}
}

// serveWalled applies the VIPs and, with IPVS, these services. The file "table" gets both.
func (l *lab) serveWalled(services string) {
	must(l.t, os.WriteFile(l.dir+"/table", []byte(walledVIPs+services), 0o644))
	if native {
		services = "services: []"
	}
	l.mustTake(walledVIPs + services)
}

// checkWalled moves the VIPs to d1, and tries what must pass its firewall and what must not.
func (l *lab) checkWalled(targets []string) {
	d1, server := l.nodes[0], l.prefix+"r22"
	l.await("d1 as the owner", func() error { out, code := d1.ha("transfer", "d1"); return unless(code == 0, "%s", out) })
	l.await("the VIPs on d1", func() error { // through d2, no packet would meet the firewall
		out := l.runIn(d1.ns, "ip", "address")
		return unless(strings.Contains(out, " 10.9.0.100/"), "%s", out)
	})
	for _, target := range targets {
		from := l.awaitConnection(l.client, "", target)
		if native {
			continue
		}
		l.await("end of the connection from "+from, func() error { // its RST is invalid for conntrack
			out := strings.Join(strings.Fields(l.runIn(d1.ns, "ipvsadm", "-Lnc")), " ")
			return unless(strings.Contains(out, "CLOSE "+from+" "), "%s", out)
		})
	}
	if native {
		l.awaitConnection(server, "10.9.1.22:80", "10.9.0.61:2222")
	}
	l.awaitConnection(l.client, "", "10.9.0.11:2222")
	l.awaitConnection(l.nodes[1].ns, "10.9.0.12:0", "10.9.0.11:7400")
	l.refuses("10.9.0.11:7400", "10.9.0.11:7401", "10.9.1.22:2222")
	if _, err := knock(server, "", "10.9.0.61:2222"); err == nil {
		l.t.Error("the director forwards more than the replies of the server")
	}
}

// checkWalledSNAT requires that snat needs only the open port, and that why names a DNAT rule in front of it.
func (l *lab) checkWalledSNAT() {
	d1 := l.nodes[0]
	l.applyOn(d1, walledVIPs+`services: [{service: "tcp://10.9.0.100:80", snat: auto, destinations: [{address: 10.9.0.21}]}]`, "--force", "--wait", "all", "--allow-deletes", "100")
	l.awaitConnection(l.client, "", "10.9.0.100:80")
	l.runIn(d1.ns, "nft", "table ip own { chain c { type nat hook prerouting priority -100; tcp dport 8000 dnat to 10.9.0.100:80; }; }")
	l.refuses("10.9.0.100:8000")
	for _, asked := range []string{"10.9.0.100:80", "10.9.0.100:8000"} {
		out, _ := d1.ha("why", "10.9.0.61", asked)
		if l.t.Log(out); !strings.Contains(out, "remove the rule") {
			l.t.Errorf("why %s does not blame the DNAT rule", asked)
		}
	}
}

// knock opens a connection and resets it. It returns the local address. from may be empty.
func knock(host, from, to string) (string, error) {
	d := net.Dialer{Timeout: 300 * time.Millisecond}
	if from != "" {
		d.LocalAddr = net.TCPAddrFromAddrPort(netip.MustParseAddrPort(from))
	}
	conn, err := netlab.Dial(host, d, to)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	return conn.LocalAddr().String(), conn.(*net.TCPConn).SetLinger(0)
}

func (l *lab) awaitConnection(host, from, to string) (local string) {
	l.t.Helper()
	l.await("connection to "+to, func() (err error) { local, err = knock(host, from, to); return err })
	return local
}

// refuses fails the test if the client reaches one of these ports.
func (l *lab) refuses(targets ...string) {
	l.t.Helper()
	for _, to := range targets {
		if _, err := knock(l.client, "", to); err == nil {
			l.t.Errorf("a stranger reaches %s", to)
		}
	}
}
