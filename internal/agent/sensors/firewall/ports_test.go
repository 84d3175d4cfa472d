package firewall

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/reply"
	"github.com/ipvs-ha/ipvs-ha/internal/health/track"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// admitting returns a script for a firewall that admits ssh, and what the rules accept.
func admitting(rules string) string {
	return "nft 'flush ruleset; table inet filter { chain input { type filter hook input priority 0; policy drop\n" +
		"ct state established accept; iif lo accept; tcp dport 22 accept\n" + rules + "\n}; }'\n"
}

func commandOf(f fault.Fault) string {
	_, command, _ := strings.Cut(f.Remedy, "run: ")
	return strings.ReplaceAll(command, "iptables -", "iptables-nft -")
}

func settings(t *testing.T, tracked string) *configs.Config {
	t.Helper()
	cfg, err := configs.Parse([]byte("node: d1\ncluster: {name: lb, address: 10.9.0.11, expect: 1}\ntrack: ["+tracked+"]"), "config.yaml")
	if err != nil {
		t.Fatal(err)
	}
	return &cfg
}

func TestKernelProgramPorts(t *testing.T) {
	w, run := beside(t)
	run(links)
	const (
		one, nginx = `"vips":[{"address":"10.9.0.100"}]`, "{process: nginx}"
		groups     = one + `,"groups":{"b":{"vips":["10.9.0.101"]}}`
		redirect   = "}; chain nat { type nat hook prerouting priority -100; tcp dport 80 redirect to 8080"
	)
	for _, tt := range []struct{ name, table, track, listens, rules, want string }{
		{"closed", one, nginx, "0.0.0.0:80 [::]:80", "", "port 80/tcp (chain input"},
		{"two VIPs", groups, nginx, "0.0.0.0:80", "", "vip 10.9.0.100 (and 1 more): "},
		{"another program is open", one, nginx, "0.0.0.0:8404 0.0.0.0:80", "tcp dport 9100 accept", "ports 80/tcp, 8404/tcp"},
		{"statistics", one, nginx, "0.0.0.0:80 0.0.0.0:8404", "tcp dport 80 accept", ""},
		{"some clients", one, nginx, "0.0.0.0:80", "ip saddr 192.0.2.0/24 tcp dport 80 accept", ""},
		{"only the VIP", one, nginx, "0.0.0.0:80", "ip daddr 10.9.0.100 tcp dport 80 accept", ""},
		{"only the host", one, nginx, "10.9.0.100:80", "ip daddr 10.9.0.11 accept", "port 80/tcp"},
		{"redirected", one, nginx, "0.0.0.0:8080", "ct status dnat accept;" + redirect, ""},
		{"listens elsewhere", one, nginx, "127.0.0.1:80 10.9.0.11:80 [::]:80", "", ""},
		{"UDP", one, nginx, "0.0.0.0:53/udp", "tcp dport 53 accept", "port 53/udp"},
		{"IPv6", `"vips":[{"address":"10.9.0.100"},{"address":"fd00::100"}]`, nginx, "0.0.0.0:80 [::]:80", "meta nfproto ipv4 accept", "vip fd00::100"},
		{"its group", groups, "{process: nginx, groups: [b]}", "0.0.0.0:80", "", "vip 10.9.0.101"},
		{"the default group", groups, "{process: nginx, groups: [default]}", "0.0.0.0:80", "", "vip 10.9.0.100"},
		{"another program's VIP", `"vips":[{"address":"10.9.0.102"}]`, nginx, "0.0.0.0:80", "tcp dport 25 accept", ""},
		{"a service", `"services":[{"service":"tcp://10.9.0.100:443"}]`, nginx, "0.0.0.0:80", "", ""},
		{"a script's program", one, nginx + ", {exec: [/bin/true]}", "0.0.0.0:80", "tcp dport 9100 accept", ""},
		{"a script and sshd", one, nginx + ", {exec: [/bin/true]}", "0.0.0.0:80", "", "port 80/tcp"},
		{"a check", one, `{tcp: "127.0.0.1:80"}`, "0.0.0.0:80", "tcp dport 9100 accept", "port 80/tcp"},
		{"a check of statistics", one, `{http: "http://127.0.0.1:8404/"}`, "0.0.0.0:80 0.0.0.0:8404", "tcp dport 80 accept", ""},
		{"a check of loopback", one, `{tcp: "127.0.0.1:8404"}`, "127.0.0.1:8404", "", ""},
		{"a check of another host", one, `{tcp: "10.9.0.21:80"}`, "0.0.0.0:80", "", ""},
	} {
		var table ipvs.Table
		if err := table.UnmarshalJSON([]byte("{" + tt.table + "}")); err != nil {
			t.Fatalf("%s: %v", tt.name, err)
		}
		w.cfg.Table = func() ipvs.Table { return table }
		p := programs{cfg: settings(t, tt.track)}
		for _, other := range []string{"0.0.0.0:22", "0.0.0.0:9100", "10.9.0.102:25"} {
			p.sockets = append(p.sockets, host.Socket{Protocol: unix.IPPROTO_TCP, Local: netip.MustParseAddrPort(other), Cgroup: 1})
		}
		for text := range strings.FieldsSeq(tt.listens) {
			text, udp := strings.CutSuffix(text, "/udp")
			at := netip.MustParseAddrPort(text)
			p.sockets = append(p.sockets, host.Socket{Protocol: either[uint8](udp, unix.IPPROTO_UDP, unix.IPPROTO_TCP), Local: at, Cgroup: 2})
			if o := p.cfg.Track[0]; o.Process != "" {
				p.listeners = append(p.listeners, track.Listener{Address: at, UDP: udp, Program: o.Process, Groups: o.Groups})
			}
		}
		after := func(script string) []fault.Fault {
			run(script)
			h, err := w.read()
			if err != nil {
				t.Fatal(err)
			}
			return w.door(h).closedVIPs(p)
		}
		switch notes := after(admitting(tt.rules)); {
		case len(notes) == 0 && tt.want == "":
		case len(notes) != 1 || tt.want == "" || !strings.Contains(reply.Lasting(notes[0], time.Now(), false).Cause(), tt.want):
			t.Errorf("%s: %+v, want %q", tt.name, notes, tt.want)
		case len(after(commandOf(notes[0]))) > notes[0].More || strings.Contains(notes[0].Remedy, "8404"):
			t.Errorf("%s: wrong remedy: %s", tt.name, notes[0].Remedy)
		}
	}
}

func TestKernelPortThatHadClients(t *testing.T) {
	w, run := beside(t)
	run(links)
	var table ipvs.Table
	if err := table.UnmarshalJSON([]byte(`{"vips":[{"address":"10.9.0.100"}]}`)); err != nil {
		t.Fatal(err)
	}
	w.cfg.Table = func() ipvs.Table { return table }
	p := programs{
		cfg:     settings(t, ""),
		sockets: []host.Socket{{Protocol: unix.IPPROTO_TCP, Local: netip.MustParseAddrPort("0.0.0.0:80")}},
		served:  []netip.AddrPort{netip.MustParseAddrPort("10.9.0.100:80")},
	}

	for rules, closed := range map[string]bool{
		"":                                       true,
		"ip saddr 192.0.2.7 tcp dport 80 accept": false,
		"iifname docker0 tcp dport 80 accept":    false,
	} {
		run(admitting(rules))
		h, err := w.read()
		if err != nil {
			t.Fatal(err)
		}

		found := w.door(h).closedVIPs(p)
		if got := len(found) == 1 && found[0].Code == fault.ServedPortClosed; got != closed {
			t.Errorf("with %q: %+v", rules, found)
		}
	}

	for _, port := range []uint16{81, 83} {
		p.sockets = append(p.sockets, host.Socket{Protocol: unix.IPPROTO_TCP, Local: netip.AddrPortFrom(netip.IPv4Unspecified(), port)})
		p.served = append(p.served, netip.AddrPortFrom(p.served[0].Addr(), port))
	}
	run(admitting("tcp dport 81 accept"))
	h, err := w.read()
	if err != nil {
		t.Fatal(err)
	}
	found := w.door(h).closedVIPs(p)
	if len(found) != 1 || found[0].Ports.String() != "tcp://10.9.0.100:80,83" || !strings.Contains(found[0].Message, "ports 80, 83, which have") {
		t.Errorf("with two of three ports closed: %+v", found)
	}
}

func TestKernelClusterPorts(t *testing.T) {
	testenv.Program(t, "iptables-nft")
	w, run := beside(t)
	run(links)
	cfg, members := settings(t, ""), []netip.Addr{netip.MustParseAddr("10.9.0.13"), netip.MustParseAddr("10.9.0.12")}
	ports := w.Ports(func() *configs.Config { return cfg }, func() []netip.Addr { return members }, nil, func() []netip.AddrPort { return nil })
	after := func(script string) []fault.Fault {
		run(script)
		notes, err := ports.look(nil)
		if err != nil {
			t.Fatal(err)
		}
		return notes
	}
	for script, want := range map[string]string{
		"nft flush ruleset; iptables-nft -P INPUT DROP":                                           "from 10.9.0.12, 10.9.0.13 to the cluster's ports 7400/tcp, 7401/tcp, 7400/udp, 7401/udp",
		admitting("ip saddr 10.9.0.12 accept; tcp dport 7400-7401 accept; udp dport 7400 accept"): "from 10.9.0.13 to the cluster's port 7401/udp",
	} {
		notes := after(script)
		if len(notes) != 1 || !strings.Contains(notes[0].Message, want) {
			t.Fatalf("%+v, want %q", notes, want)
		}
		left := after(commandOf(notes[0]))
		stranger := w.ExamineCluster(cfg.Cluster, []netip.Addr{netip.MustParseAddr("10.9.0.51")})
		if len(left) > 0 || !slices.ContainsFunc(stranger, func(f Finding) bool { return f.Cause == Drops }) {
			t.Errorf("after %s: members: %+v, a stranger: %+v", notes[0].Remedy, left, stranger)
		}
	}
	for _, version := range []string{"1", "2"} {
		const want = "--zone dmz --add-rich-rule 'rule family=ipv4 source address=10.9.0.13 port port=7400-7401 protocol=udp accept'"
		if notes := after("nft flush ruleset; nft -f testdata/firewalld-" + version + ".nft"); len(notes) != 1 || !strings.Contains(notes[0].Remedy, want) {
			t.Errorf("firewalld %s: %+v", version, notes)
		}
	}
	if notes := after("nft add table inet firewalld_policy_drop"); len(notes) > 0 {
		t.Errorf("during a reload: %+v", notes)
	}
}

func TestNotesOnDemand(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		closed, results := []fault.Fault{{Code: fault.VIPPortsClosed}}, make(chan []fault.Fault, 2)
		defer close(results)
		p := &Ports{look: func([]fault.Fault) ([]fault.Fault, error) { return <-results, nil }}
		ask := func(name string, pause time.Duration, want []fault.Fault, looks ...[]fault.Fault) {
			for _, notes := range looks {
				results <- notes
			}
			time.Sleep(pause)
			if got := p.Notes(); !slices.Equal(got, want) {
				t.Errorf("%s: %v, want %v", name, got, want)
			}
		}
		ask("a reload", 0, nil, closed, nil)
		ask("closed", time.Hour, closed, closed, closed)
		ask("asked again at once", 0, closed, nil)
		ask("repaired", 2*time.Second, nil)
		ask("closed again", time.Hour, closed, closed, closed)
		ask("the look hangs", time.Hour, closed)
	})
}
