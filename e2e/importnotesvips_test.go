package e2e_test

// These tests follow the notes of the import that lead to a table without services, and so need no IPVS.

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

func newVIPLab(t *testing.T) *lab {
	t.Helper()
	testenv.Need(t, testenv.Netns, testenv.Full)
	return newLab(t, aPair, withoutServices)
}

// TestImportNoteOfTheHostItself has a service whose only server is the host itself, on the port of the clients or on another.
func TestImportNoteOfTheHostItself(t *testing.T) {
	for name, c := range map[string]struct {
		kind, server string
		port         int
	}{"same port": {"DR", "10.9.0.11 80", 80}, "another port": {"NAT", "10.9.0.11 8080", 8080}} {
		t.Run(name, func(t *testing.T) {
			s := newVIPLab(t).importing(pairInstance("10.9.0.100", "") + checkedService("10.9.0.100 80", c.kind, "", c.server))
			programs := s.serveOnDirectors(c.port)

			note, _ := s.note(`Replace the whole table with the lines below. Add track to each director's configuration`)
			s.table = s.parse(note.Table)
			s.addToDirectors(note.YAML)
			if c.port != 80 {
				testenv.Program(t, "iptables")
				s.onDirectors(s.quote(`a lasting rule such as: (.*? --to-ports \d+)`))
			}

			s.launch()
			owner := s.awaitHealthy()
			for _, program := range programs {
				if program.Host == owner.ns {
					program.Close()
					s.awaitClients("after the end of the owner's program", s.otherDirector(owner).ns)
					s.serveAt(c.port, owner.ns)
				}
			}
			s.tryMoves()
		})
	}
}

// ownFile begins a script, and sets $own to the name of a file that only this host uses.
const ownFile = "#!/bin/sh\nown=$0.$(ip -o -4 address show eth0 | grep -o '10\\.9\\.0\\.1[12]/' | tr -d /)\n"

func (l *lab) writeScript(name, text string) (path string) {
	l.t.Helper()
	path = l.write(name, ownFile+text+"\n")
	must(l.t, os.Chmod(path, 0o755))
	return path
}

func tracking(command string) string {
	return `vrrp_script check {;script "` + command + `";interval 1;timeout 10;};`
}

func TestImportNoteOfAScriptThatStopsKeepalived(t *testing.T) {
	const check = `if [ -e "$own" ]; then /nonexistent/init.d/keepalived stop; fi`
	l := newVIPLab(t)
	script := l.writeScript("check", check)
	s := l.importing(tracking(script) + pairInstance("10.9.0.100", "track_script {;check;}"))
	s.serveOnDirectors(80)

	status := s.quote(`the script stops keepalived .* let it exit with status (\d+) instead`)
	s.writeScript("check", strings.Replace(check, "/nonexistent/init.d/keepalived stop", "exit "+status, 1))

	s.launch()
	owner := s.awaitHealthy()
	failure := s.write("check."+owner.address, "")
	s.awaitClients("after the failure of the owner's script", s.otherDirector(owner).ns)
	must(t, os.Remove(failure))
	s.tryMoves()
}

func TestImportNoteOfAProgramBesideTheVIP(t *testing.T) {
	l := newVIPLab(t)
	must(t, os.Mkdir(l.dir+"/init.d", 0o755))
	program := l.writeScript("init.d/dnsmasq", `case $1 in start) touch "$own" ;; stop) rm -f "$own" ;; *) test -e "$own" ;; esac`)
	s := l.importing(tracking(program+" status") +
		pairInstance("10.9.0.100", `track_script {;check;};notify_master "`+program+` start";notify_backup "`+program+` stop"`))
	s.serveOnDirectors(80)

	for _, config := range s.configs {
		overlay(firstOf(config, "track"), s.parse(s.quote(`which is also tracked.* add (owner_only: true) to its entry in track`)))
		delete(config["hooks"].(mapping), s.quote(`replace (standby_first): false`))
	}
	s.addToDirectors("hooks: {" + s.quote(`standby_first: false with (wait_for_standby: \w+)`) + "}")

	s.launch()
	owner := s.awaitHealthy()
	heir := s.otherDirector(owner)
	owner.mustHA("transfer", heir.name)
	s.await("one copy, on the new owner", func() error {
		copies, err := filepath.Glob(program + ".*")
		return unless(slices.Equal(copies, []string{program + "." + heir.address}), "%v, %v", copies, err)
	})
	s.tryMoves()
}

// TestImportNoteOfStaticRoutes has directors that reach the far client only by what keepalived has set up at its start.
func TestImportNoteOfStaticRoutes(t *testing.T) {
	const address, route, rule = "10.7.0.2/24 dev eth0", "default via 10.7.0.1 table 7", "from 10.9.0.100 table 7"
	s := newVIPLab(t).importing("static_ipaddress {;" + address + ";};static_routes {;" + route + ";};static_rules {;" + rule + ";};" + pairInstance("10.9.0.100", ""))
	s.serveOnDirectors(80)
	s.net().Address(s.gateway, "eth0", "10.7.0.1/24")
	s.onDirectors("ip route add blackhole 10.8.0.0/24")

	for _, what := range []string{"addresses", "routes", "rules"} {
		s.note("configure the " + what + " in the network settings of the host")
	}
	for i, n := range s.nodes {
		s.ip(n.ns, "address add "+strings.Replace(address, ".2/", fmt.Sprint(".", 2+i, "/"), 1), "route add "+route, "rule add "+rule)
	}

	s.launch()
	s.tryMoves()
}

// TestImportNoteOfANamedRoutingTable has directors that reach the far client only by the route of their VIP.
func TestImportNoteOfANamedRoutingTable(t *testing.T) {
	file := pairInstance("10.9.0.100", "virtual_routes {;default via 10.9.0.1 table uplink;};virtual_rules {;from 10.9.0.100 table uplink;}")
	s := newVIPLab(t).importing(file)
	s.serveOnDirectors(80)
	s.onDirectors("ip route add blackhole 10.8.0.0/24")

	s.convert(strings.ReplaceAll(file, s.quote(`table "(\w+)" is in the host's rt_tables; write that number`), "7"))

	s.launch()
	s.tryMoves()
}
