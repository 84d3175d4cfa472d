package keepalived_test

import (
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/importer/keepalived"
)

func machine(addresses ...string) *keepalived.Host {
	host := &keepalived.Host{Name: "lb1.example.com"}
	for _, a := range append(addresses, "127.0.0.1") {
		host.Addresses = append(host.Addresses, netip.MustParseAddr(a))
	}
	return host
}

// importOn converts a file whose lines end with semicolons.
func importOn(t *testing.T, host *keepalived.Host, id, conf string) *keepalived.Import {
	t.Helper()
	im, err := keepalived.Read([]byte(strings.ReplaceAll(conf, ";", "\n")), "file", keepalived.Options{ID: id, Files: keepalived.Disk{}, Host: host})
	if err != nil || im.Incomplete != nil {
		t.Fatal(conf, err, im)
	}
	return im
}

func lone(service, settings, server, inServer string) string {
	return "virtual_server " + service + " {;delay_loop 2;lb_kind DR;protocol TCP;" + settings + ";real_server " + server + " {;" + inServer + ";};};"
}

func TestWhenALoneServerIsTheHostItself(t *testing.T) {
	script := filepath.Join(t.TempDir(), "down.sh")
	if err := os.WriteFile(script, []byte("#!/bin/sh\npkill keepalived\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	const is, seems, source = " is the host itself (", " seems to be the host itself (", "unicast_src_ip 10.9.0.11"
	db := func(instance, server, inServer string) string {
		return vrrp("A", 100, instance) + lone("10.9.0.100 3306", "", server+" 3306", inServer)
	}
	stop, lb1, laptop := "notify_down "+script, machine("10.9.0.11", "10.9.0.100"), machine("192.168.1.5")
	installed := machine("10.9.0.11")
	installed.Config = []byte(strings.ReplaceAll(db("", "10.9.0.21", stop), ";", "\n"))
	for name, c := range map[string]struct {
		host           *keepalived.Host
		id, conf, want string
	}{
		"on the director":           {lb1, "", db("", "10.9.0.11", ""), is},
		"by its source":             {laptop, "", db(source, "10.9.0.11", ""), is},
		"in a list of all hosts":    {lb1, "", db("unicast_peer {;10.9.0.11;10.9.0.12;}", "10.9.0.11", ""), is},
		"loopback":                  {nil, "", db("", "127.0.0.1", ""), is},
		"without VRRP":              {lb1, "", lone("10.9.0.100 80", "", "10.9.0.11 80", ""), "no VIP of this file"},
		"by its script":             {laptop, "", db("", "10.9.0.11", stop), seems},
		"by its command":            {nil, "", db("", "10.9.0.11", `notify_down "killall keepalived"`), seems},
		"by a script that is away":  {laptop, "", db("", "10.9.0.11", stop+".missing"), seems},
		"by nopreempt":              {laptop, "", db("nopreempt", "10.9.0.11", ""), seems},
		"the other host's file":     {lb1, "", db("unicast_peer {;10.9.0.11;}", "10.9.0.12", stop), seems},
		"a source in another net":   {laptop, "", db("unicast_src_ip 10.1.0.11", "10.9.0.11", stop), seems},
		"a line for one host":       {lb1, "lb2", vrrp("A", 100, "") + "virtual_server 10.9.0.100 80 {;@lb2 real_server 10.9.0.12 80 {;};};", seems},
		"remote":                    {laptop, "", db("", "10.9.0.21", ""), ""},
		"remote, on the director":   {lb1, "", db("nopreempt", "10.9.0.21", ""), ""},
		"remote, by the source":     {laptop, "", db(source, "10.9.0.21", stop), ""},
		"remote, the file in use":   {installed, "", db("", "10.9.0.21", stop), ""},
		"the peer":                  {lb1, "", db("unicast_peer {;10.9.0.11;}", "10.9.0.11", ""), ""},
		"the VIP":                   {lb1, "", db("", "10.9.0.100", stop), ""},
		"one of two":                {lb1, "", db("", "10.9.0.11", stop+";};real_server 10.9.0.12 3306 {"), ""},
		"the peer is sorry server":  {lb1, "", vrrp("A", 100, "unicast_peer {;10.9.0.12;}") + lone("10.9.0.100 80", "sorry_server 10.9.0.12 80", "10.9.0.11 80", ""), ""},
		"another is a sorry server": {lb1, "", vrrp("A", 100, "") + lone("10.9.0.100 80", "sorry_server 10.9.0.29 80", "10.9.0.11 80", ""), is},
	} {
		im := importOn(t, c.host, c.id, c.conf)
		if first := im.Notes[0].Reason; !strings.Contains(first, c.want) || noted(im, keepalived.Todo, "the host itself (") != (c.want != "") {
			t.Errorf("%s: want %q:\n%s", name, c.want, render(t, im))
		}
		if c.want == is && noted(im, keepalived.Todo, "a director too") {
			t.Errorf("%s: advice for a service that is to be deleted:\n%s", name, render(t, im))
		}
		if !strings.Contains(render(t, im), "destinations:") {
			t.Errorf("%s: the table has lost the service", name)
		}
	}
}

func TestWhatReplacesAServiceOfTheHostItself(t *testing.T) {
	const (
		timing = ", interval: 2s, timeout: 5s, retry_interval: 1s, rise: 1, fall: 2"
		whole  = "vips: [10.9.0.100]\nsync: {enabled: false}\nservices: []"
		tcp    = "TCP_CHECK {;}"
	)
	one := vrrp("A", 100, "")
	db := lone("10.9.0.100 3306", "", "10.9.0.11 3306", tcp)
	for name, c := range map[string]struct{ conf, table, track, advice string }{
		"MySQL": {one + db, whole, `{tcp: "127.0.0.1:3306"` + timing + "}", "Replace the whole table"},
		"another port": {
			one + lone("10.9.0.100 80", "lb_kind NAT", "10.9.0.11 8080", tcp), whole, `{tcp: "127.0.0.1:8080"` + timing + "}",
			"iptables -t nat -A PREROUTING -d 10.9.0.100 -p tcp --dport 80 -j REDIRECT --to-ports 8080",
		},
		"keepalived is stopped": {one + lone("10.9.0.100 80", "", "10.9.0.11 80", `notify_down "pkill keepalived"`), whole, "80", "can get the VIP again"},
		"no check":              {one + lone("10.9.0.100 80", "", "10.9.0.11 80", ""), whole, `{tcp: "127.0.0.1:80"}`, "listen on all addresses"},
		"UDP":                   {one + lone("10.9.0.100 514", "protocol UDP", "10.9.0.11 514", ""), whole, "{process: PROGRAM}", "replace PROGRAM"},
		"HTTPS": {
			one + lone("10.9.0.100 443", "", "10.9.0.11 443", "SSL_GET {;connect_port 8443;url {;path /up;status_code 200 301-302;};}"), whole,
			`{http: "https://127.0.0.1:8443/up", status: [200, 301-302], interval: 2s`, "",
		},
		"DNS": {
			one + lone("10.9.0.100 53", "protocol UDP", "10.9.0.11 53", "DNS_CHECK {;name example.com;}"), whole,
			`{exec: [/usr/bin/dig, "@127.0.0.1", "-p", "53", "+tries=1", "-q", example.com, "-t", SOA]`, "needs dig",
		},
		"a command": {
			one + lone("10.9.0.100 80", "", "10.9.0.11 80", `MISC_CHECK {;misc_path "/opt/check -h10.9.0.11 10.9.0.110";}`), whole,
			`{exec: [/opt/check, "-h127.0.0.1", 10.9.0.110]`, "add primary: true",
		},
		"IPv6": {
			strings.Replace(one, "10.9.0.100", "fd09::100", 1) + lone("fd09::100 3306", "", "fd09::11 3306", tcp),
			strings.Replace(whole, "10.9.0.100", `"fd09::100"`, 1), `{tcp: "[::1]:3306"`, "",
		},
		"two services": {
			one + db + lone("10.9.0.100 6379", "", "10.9.0.11 6379", tcp), whole,
			`3306"` + timing + "}\n  - {tcp: \"127.0.0.1:6379\"", "tcp://10.9.0.100:3306 and tcp://10.9.0.100:6379",
		},
		"another service stays": {one + db + lone("10.9.0.100 80", "", "10.9.0.21 80", ""), "vips: [10.9.0.100]", "3306", "In the table, delete tcp://10.9.0.100:3306, and"},
		"groups":                {vrrp("B", 101, "state MASTER") + one + db, "sync: {enabled: false}\nservices: []", timing + ", groups: [a]}", "its VIPs stay"},
		"more is tracked":       {vrrp("A", 100, "track_interface {;eth1;}") + db, whole, "3306", "add the entries below to track"},
	} {
		im := importOn(t, machine("10.9.0.11", "fd09::11"), "", c.conf)
		first := im.Notes[0]
		if first.Table != c.table || !strings.Contains(first.YAML, c.track) || !strings.Contains(first.Reason, c.advice) {
			t.Errorf("%s:\n%s", name, render(t, im))
			continue
		}
		checkNode(t, keepalived.Node{Title: name, YAML: im.Nodes[0].YAML + first.YAML + "\n"})
		if c.table == whole {
			if _, err := configs.ParseTable([]byte(first.Table), name); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		}
	}
}

func TestTheHostFindsItselfAmongThePeers(t *testing.T) {
	const both = "unicast_peer {;10.9.0.11;10.9.0.12;}"
	lb1, withAnotherFile := machine("10.9.0.11", "10.9.0.100"), machine("10.9.0.11")
	withAnotherFile.Config = []byte("vrrp_instance")
	fromWindows := machine("10.9.0.11")
	fromWindows.Config = []byte("\ufeff" + strings.NewReplacer(";", " \r\n", "\n", "\r\n").Replace(vrrp("A", 100, both)))
	for name, c := range map[string]struct {
		host            *keepalived.Host
		id, lines, join string
		used            bool
	}{
		"a list of all":         {lb1, "", both, "10.9.0.11, 10.9.0.12], pair", true},
		"on the second host":    {machine("10.9.0.12"), "", both, "10.9.0.12, 10.9.0.11], pair", true},
		"as Windows saves it":   {fromWindows, "", both, "10.9.0.11, 10.9.0.12], pair", true},
		"its own id":            {lb1, "lb1", both, "10.9.0.11, 10.9.0.12], pair", true},
		"on a laptop":           {machine("192.168.1.5"), "", both, "ADDRESS-OF-THIS-HOST, 10.9.0.11, 10.9.0.12]", false},
		"another id":            {lb1, "lb3", both, "ADDRESS-OF-THIS-HOST, 10.9.0.11, 10.9.0.12]", false},
		"another file":          {withAnotherFile, "", both, "ADDRESS-OF-THIS-HOST, 10.9.0.11, 10.9.0.12]", false},
		"another source":        {lb1, "", "unicast_src_ip 10.9.0.13;" + both, "10.9.0.13, 10.9.0.11, 10.9.0.12]", false},
		"the only peer":         {lb1, "", "unicast_peer {;10.9.0.11;}", "ADDRESS-OF-THIS-HOST, 10.9.0.11], pair", false},
		"a VIP is not the host": {lb1, "", "unicast_peer {;10.9.0.100;10.9.0.12;}", "ADDRESS-OF-THIS-HOST, 10.9.0.100, 10.9.0.12]", false},
	} {
		im := importOn(t, c.host, c.id, vrrp("A", 100, c.lines))
		if !strings.Contains(im.Nodes[0].YAML, "join: ["+c.join) || noted(im, keepalived.Differs, "machine that runs the import") != c.used {
			t.Errorf("%s:\n%s", name, render(t, im))
		}
	}
}

func TestARealServerOnTheMachineIsADirector(t *testing.T) {
	conf := vrrp("A", 100, "") + lone("10.9.0.100 80", "", "10.9.0.11 80", "};real_server 10.9.0.12 80 {")
	for host, want := range map[*keepalived.Host]bool{machine("10.9.0.11"): true, machine("10.9.0.100"): false, nil: false} {
		if im := importOn(t, host, "", conf); noted(im, keepalived.Todo, "a director too (the machine that runs the import") != want {
			t.Errorf("%v:\n%s", host, render(t, im))
		}
	}
}
