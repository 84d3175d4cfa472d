package e2e_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"
)

// userCalls are command lines and routes, in the order in which they run. All connections go through $SERVICE to
// $SERVER, whose name is $MACHINE. writeCallFiles describes the files.
var userCalls = []string{
	"--version", "status", "status --check", "status sync", "get", "service list", "server list rs1", "health", "health rs1",
	"why 100.64.0.7 $SERVICE", "outages", "outages $SERVICE", "events", "doctor", "doctor -f unprepared.yaml",
	"validate -f reweighted.yaml", "import keepalived keepalived.conf", "backup first.backup",
	"plan -f reweighted.yaml", "apply -f reweighted.yaml", "history", "rollback",
	"service add tcp://10.9.0.100:999 --server 10.9.0.21,10.9.0.22 --forward droute", "service set tcp://10.9.0.100:999 --scheduler wrr",
	"service delete tcp://10.9.0.100:999", "server add --like rs2 --name rs3 10.9.0.23", "server delete rs3",
	"server drain $MACHINE", "GET /v1/drains/connections?address=$SERVER", "server undrain $MACHINE",
	"backup second.backup", "restore second.backup --dry-run", "restore first.backup --yes",
	"token create anna --role read --address 10.9.0.11:9443", "token list", "reload",
	"GET /v1/status", "GET /v1/table", "GET /v1/services", "GET /v1/health", "GET /v1/vips", "GET /v1/outages", "GET /v1/timeline",
	"GET /v1/stream", "GET /v1/openapi.yaml", "GET /metrics",
	"turn --config $CONFIG -- true", "transfer $NODE", // the first moves the VIPs away, and the second back
}

// A callSite is what a pair has while it is called.
type callSite struct {
	name                  string
	services, connections int
}

// BenchmarkCalls times each command and route once on a pair's active director, and prints a table.
func BenchmarkCalls(b *testing.B) {
	if os.Getenv("IPVS_HA_GUEST") == "" || os.Getenv("IPVS_HA_PACE") != "0" {
		b.Skip("needs the guest whose clock counts instructions: make bench-calls")
	}

	heading, rule, rows := "| call |", "|---|", make([]string, len(userCalls))
	for _, site := range []callSite{{"20 services", 20, 0}, {"2000 services", 2000, 0}, {"100000 connections", 20, 100_000}} {
		for _, build := range [][2]string{{"old", os.Getenv("IPVS_HA_OLD_BIN")}, {"new", os.Getenv("IPVS_HA_BIN")}} {
			if build[1] == "" {
				continue
			}
			b.Run(site.name+" "+build[0], func(b *testing.B) {
				cells := site.measure(b, build[1])
				heading, rule = heading+" "+site.name+", "+build[0]+" |", rule+"---|"
				for i, cell := range cells {
					rows[i] += " " + cell + " |"
				}
			})
		}
	}

	printHeading(b)
	fmt.Printf("Milliseconds until the answer, and millions of instructions of the command and both agents.\n\n%s\n%s\n", heading, rule)
	for i, row := range rows {
		fmt.Printf("| `%s` |%s\n", userCalls[i], row)
	}
}

// measure returns a cell for each call. That of a call which a release lacks is a dash.
func (s callSite) measure(b *testing.B, program string) (cells []string) {
	slacken(b)
	l := newLab(b, aPair, withVIPs, urgent, withSecret, slowly, playedHosts, withProgram(program))
	s.addServers(l)
	active := l.startWith(s.table(1))
	standby := l.others(active)[0]
	l.awaitWarm(standby)

	service, server, machine := sizedService(s.services/2), "10.9.0.21", "rs1"
	if s.connections > 0 {
		service, server, machine = floodService, playedServer(0).Addr().String(), "played"
		p := l.newPlayer(b, active, "droute")
		for ; p.opened < s.connections; time.Sleep(5 * time.Millisecond) {
			p.open(min(burstSize, s.connections-p.opened))
		}
		p.check(standby)
	}

	dir := s.writeCallFiles(b)
	names := strings.NewReplacer(
		"$SERVICE", "tcp://"+service.String(), "$SERVER", server, "$MACHINE", machine, "$NODE", active.name, "$CONFIG", active.dir+".yaml",
	)
	agents := func() time.Duration { return active.processorTime() + standby.processorTime() }
	for _, call := range userCalls {
		time.Sleep(time.Second) // for what the last call has left to do
		began, before := time.Now(), agents()
		own, err := active.call(dir, names.Replace(call))
		cell := fmt.Sprintf("%d, %d", time.Since(began).Milliseconds(), (own + agents() - before).Milliseconds())

		fmt.Printf("%s: %s: %s; the command alone: %d\n", b.Name(), call, cell, own.Milliseconds())
		if err != nil {
			cell = "–"
			if program == os.Getenv("IPVS_HA_BIN") {
				b.Errorf("%s: %v", call, err)
			}
		}
		cells = append(cells, cell)
	}
	return cells
}

// addServers adds three machines that are prepared for direct routing, and listen on the ports of all services.
func (s callSite) addServers(l *lab) {
	for i := range 3 {
		ns := fmt.Sprint(l.prefix, "rs", i+1)
		l.host(ns, fmt.Sprint("10.9.0.", 21+i))
		l.net().Sysctl(ns, "net.ipv4.conf.all.arp_ignore=1", "net.ipv4.conf.all.arp_announce=2")
		l.net().Address(ns, "lo", "10.9.0.100/32", "10.9.0.101/32")
		for port := 999; port < 1000+min(s.services, 1000); port++ {
			l.serveOn(ns, strconv.Itoa(port))
		}
	}
}

// table returns the site's table. Each service has two servers with that weight, and no health checks.
func (s callSite) table(weight int) string {
	var text strings.Builder
	text.WriteString("sync: {transport: cluster}\nservices:\n")
	for i := range s.services {
		text.WriteString(onTwoMachines(sizedService(i), weight))
	}
	if s.connections > 0 {
		fmt.Fprintf(&text, "  - {service: 'tcp://%s', destinations: [{address: '%s', name: played, forward: droute}]}\n", floodService, playedServer(0))
	}
	return text.String()
}

// onTwoMachines returns an item of the key "services".
func onTwoMachines(service netip.AddrPort, weight int) string {
	text := fmt.Sprintf("  - service: tcp://%s\n    destinations:\n", service)
	for i := range 2 {
		text += fmt.Sprintf("      - {address: '10.9.0.%d:%d', name: rs%d, forward: droute, weight: %d}\n", 21+i, service.Port(), 1+i, weight)
	}
	return text
}

// writeCallFiles returns a directory with the site's table with other weights, the same services for keepalived, and a
// table of seven services whose servers lack the VIP.
func (s callSite) writeCallFiles(b *testing.B) string {
	unprepared := "services:\n"
	for port := range uint16(7) {
		unprepared += onTwoMachines(netip.AddrPortFrom(netip.MustParseAddr("10.9.0.110"), 1000+port), 1)
	}

	var keepalived strings.Builder
	for i := range s.services {
		at := sizedService(i)
		fmt.Fprintf(&keepalived, "virtual_server %s %d {\n  lb_algo wlc\n  lb_kind DR\n  protocol TCP\n", at.Addr(), at.Port())
		fmt.Fprintf(&keepalived, "  real_server 10.9.0.21 %d {\n    weight 1\n  }\n  real_server 10.9.0.22 %[1]d {\n    weight 1\n  }\n}\n", at.Port())
	}

	dir := b.TempDir()
	for name, text := range map[string]string{"reweighted.yaml": s.table(2), "unprepared.yaml": unprepared, "keepalived.conf": keepalived.String()} {
		must(b, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644))
	}
	return dir
}

// call makes one of userCalls on the node's host, and returns the processor time of the command.
func (n *node) call(dir, line string) (time.Duration, error) {
	if path, isRoute := strings.CutPrefix(line, "GET "); isRoute {
		return 0, n.readRoute(path)
	}

	args := strings.Fields(line)
	if args[0] == "doctor" {
		args = append(args, "--config", n.dir+".yaml")
	}
	var complaint strings.Builder
	cmd := exec.Command(n.binary(), args...)
	cmd.Dir, cmd.Env, cmd.Stderr = dir, append(os.Environ(), "IPVS_HA_API=unix://"+n.socket), &complaint
	n.lab.net().Do(n.ns, cmd.Start)
	err := cmd.Wait()

	used := cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	hasFindings := cmd.ProcessState.ExitCode() == 1 && complaint.Len() == 0 // as doctor may
	if err != nil && !hasFindings {
		return used, fmt.Errorf("%w: %s", err, &complaint)
	}
	return used, nil
}

// readRoute reads an answer to its end, or a stream until it has told of the services.
func (n *node) readRoute(path string) error {
	client := http.Client{Timeout: patience, Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext:       func(context.Context, string, string) (net.Conn, error) { return net.Dial("unix", n.socket) },
	}}
	response, err := client.Get("http://localhost" + path)
	if err != nil {
		return err
	}
	defer response.Body.Close()

	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("status %s", response.Status)
	}
	if path != "/v1/stream" {
		_, err = io.Copy(io.Discard, response.Body)
		return err
	}
	for lines := bufio.NewReader(response.Body); ; {
		if line, err := lines.ReadString('\n'); err != nil || line == "event: services\n" {
			return err
		}
	}
}
