package e2e_test

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
)

// routerConfig is BIRD's configuration on the router, without its sessions.
const routerConfig = `
router id 10.8.0.1;
protocol device {}
protocol bfd { interface "*" { interval 100 ms; multiplier 3; }; }
protocol kernel { ipv4 { export all; }; merge paths on; }
protocol kernel { ipv6 { export all; }; merge paths on; }
template bgp director { local as 65000; bfd on; passive on; error wait time 1, 1; debug { routes }; }
`

// manual returns the code blocks of docs/reference/anycast.md that have this language.
func (l *lab) manual(language string) []string {
	return l.blocks("../docs/reference/anycast.md", language)
}

func (l *lab) blocks(file, language string) (blocks []string) {
	l.t.Helper()
	for _, rest := range strings.Split(fileText(l.t, file), "```"+language+"\n")[1:] {
		block, _, _ := strings.Cut(rest, "```")
		blocks = append(blocks, block)
	}
	if len(blocks) == 0 {
		l.t.Fatalf("%s has no block of %s", file, language)
	}
	return blocks
}

// unpacked returns the path of a file that e2e/guest/install has unpacked.
func (l *lab) unpacked(name string) string {
	l.t.Helper()
	path, err := filepath.Abs("../.guest/" + name)
	if err == nil {
		_, err = os.Stat(path)
	}
	if err != nil {
		l.t.Fatalf("%v; run: make guest", err)
	}
	return path
}

// routingProgram returns the command line that starts a program of BIRD or FRR: that of the release IPVS_HA_DEBIAN, or
// the one at this path of this machine's package.
func (l *lab) routingProgram(path string) []string {
	l.t.Helper()
	if suite := os.Getenv("IPVS_HA_DEBIAN"); suite != "" {
		dir := l.unpacked("routing-" + suite)
		return []string{dir + "/ld-linux-x86-64.so.2", "--library-path", dir, filepath.Join(dir, filepath.Base(path))}
	}
	if strings.HasPrefix(path, "frr/") {
		return []string{"env", "LD_LIBRARY_PATH=" + l.unpacked("frr/usr/lib/x86_64-linux-gnu/frr"), l.unpacked(path)}
	}
	return []string{l.unpacked(path)}
}

func (l *lab) write(name, text string) (path string) {
	l.t.Helper()
	path = filepath.Join(l.dir, name)
	must(l.t, os.WriteFile(path, []byte(text), 0o644))
	return path
}

// daemon runs a routing daemon until the test ends. It has priority, because a late BFD packet withdraws a route.
func (l *lab) daemon(ns string, command []string) *node {
	l.t.Helper()
	var output strings.Builder
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Stdout, cmd.Stderr = &output, &output
	process := &node{lab: l, ns: ns, nice: -18, cmd: cmd}
	process.run()
	l.t.Cleanup(func() {
		process.cleanup()
		if l.t.Failed() {
			l.t.Logf("routing daemon on %s:\n%s", ns, output.String())
		}
	})
	return process
}

func (l *lab) startBIRD(ns, config string) []*node {
	l.t.Helper()
	return l.runBIRD(l.routingProgram("bird2/usr/sbin/bird"), ns, config)
}

func (l *lab) runBIRD(program []string, ns, config string) []*node {
	l.t.Helper()
	file := l.write(ns+".bird", "log stderr all;\n"+config)
	return []*node{l.daemon(ns, append(program, "-f", "-c", file, "-s", file+".ctl"))}
}

// frrHost runs a command with the accounts and the directories without which FRR does not start. Other processes do not see them.
const frrHost = `mount -o bind "$0/passwd" /etc/passwd; mount -o bind "$0/group" /etc/group
	mount -t tmpfs frr /var; mkdir -p -m 777 /var/tmp /var/run/frr /var/lib/frr; exec "$@"`

func (l *lab) startFRR(ns, config string) (processes []*node) {
	l.t.Helper()
	dir := filepath.Join(l.dir, ns+".frr")
	must(l.t, errors.Join(os.RemoveAll(dir), os.Mkdir(dir, 0o777), os.Chmod(dir, 0o777)))
	l.write(ns+".frr/passwd", "root:x:0:0::/:/bin/sh\nfrr:x:101:101::/:/bin/false\n")
	l.write(ns+".frr/group", "root:x:0:\nfrr:x:101:\nfrrvty:x:102:frr\n")
	bfd, bgp, _ := strings.Cut(config, "\nexit\n") // each daemon reads its own part
	for _, d := range []struct{ name, config string }{{"zebra", ""}, {"bfdd", bfd + "\nexit\n"}, {"bgpd", bgp}} {
		file := l.write(ns+".frr/"+d.name, d.config)
		command := append([]string{"unshare", "-m", "sh", "-ec", frrHost, dir}, l.routingProgram("frr/usr/lib/frr/"+d.name)...)
		processes = append(processes, l.daemon(ns, append(command,
			"-f", file, "-i", file+".pid", "-z", dir+"/zserv", "--vty_socket", dir, "-P", "0", "--log", "stdout")))
		l.await(d.name+" on "+ns, func() error { _, err := os.Stat(file + ".vty"); return err })
	}
	return processes
}

// startRouting starts the router's BIRD, and the directors' daemons.
func (l *lab) startRouting() {
	l.t.Helper()
	config := fmt.Sprintf("log %q { trace };", l.write("routes.log", "")) + routerConfig
	if l.slowBFD { // the slower side counts
		config = strings.Replace(config, "100 ms", "10 s", 1)
	}
	for i := range l.directors {
		config += fmt.Sprintf("protocol bgp from director { neighbor 10.1.%d.2 as 65001; ipv4 { import all; export none; }; }\n", i+1)
		config += fmt.Sprintf("protocol bgp from director { neighbor 2001:db8:%d::2 as 65001; ipv6 { import all; export none; }; }\n", i+1)
	}
	l.runBIRD([]string{l.unpacked("bird2/usr/sbin/bird")}, l.router, config) // with BIRD 3 here, some changes took a minute
	for _, n := range l.directors {
		l.restartRouting(n)
	}
}

// restartRouting starts the daemon that IPVS_HA_ROUTING names on a director, instead of any that runs there. The first
// director has the configuration of a release, and the others that of the manual.
func (l *lab) restartRouting(n *node) {
	l.t.Helper()
	language, start := "bird", l.startBIRD
	switch chosen := os.Getenv("IPVS_HA_ROUTING"); chosen {
	case "", "bird":
	case "frr":
		language, start = chosen, l.startFRR
	default:
		l.t.Fatalf("IPVS_HA_ROUTING=%s: must be bird or frr", chosen)
	}
	number, blocks := slices.Index(l.directors, n)+1, l.manual(language)
	if number == 1 {
		blocks = l.blocks("testdata/routing-be7b6915.txt", language)
	}
	config := blocks[0]
	switch {
	case l.oneOwner && language == "bird":
		config = strings.Replace(config, strings.Replace(blocks[1], `, "vip0"`, "", 1), blocks[1], 1)
	case l.oneOwner:
		config += blocks[1]
	}
	for _, process := range l.routing[n] {
		process.cleanup()
	}
	l.routing[n] = start(n.ns, strings.NewReplacer("10.1.1.", fmt.Sprintf("10.1.%d.", number), "2001:db8:1::", fmt.Sprintf("2001:db8:%d::", number)).Replace(config))
}

// nextHops returns the names of the directors to which the router sends an address, sorted.
func (l *lab) nextHops(vip netip.Addr) (names []string, err error) {
	family := unix.AF_INET6
	if vip.Is4() {
		family = unix.AF_INET
	}
	err = netlab.Enter(l.router, func() error {
		routes, err := netlink.RouteListFiltered(family, &netlink.Route{Dst: netlink.NewIPNet(vip.AsSlice())}, netlink.RT_FILTER_DST)
		for _, r := range routes {
			for _, hop := range append(r.MultiPath, &netlink.NexthopInfo{LinkIndex: r.LinkIndex}) {
				if n := l.behind[hop.LinkIndex]; n != nil {
					names = append(names, n.name)
				}
			}
		}
		return err
	})
	slices.Sort(names)
	return names, err
}

// routes returns an error unless the router sends each of the addresses to exactly these directors.
func (l *lab) routes(vips []netip.Addr, to ...*node) error {
	var want []string
	for _, n := range to {
		want = append(want, n.name)
	}
	slices.Sort(want)
	for _, vip := range vips {
		if got, err := l.nextHops(vip); err != nil || !slices.Equal(got, want) {
			return errors.Join(fmt.Errorf("the router sends %s to %v, want %v", vip, got, want), err)
		}
	}
	return nil
}

// avoids returns an error unless the router sends both anycast addresses to other directors than n.
func (l *lab) avoids(n *node) error {
	for _, vip := range anycastVIPs {
		if got, err := l.nextHops(vip); err != nil || len(got) == 0 || slices.Contains(got, n.name) {
			return errors.Join(fmt.Errorf("the router sends %s to %v", vip, got), err)
		}
	}
	return nil
}

// awaitRoute waits until the router sends both anycast addresses to exactly these directors.
func (l *lab) awaitRoute(to ...*node) {
	l.t.Helper()
	l.await("route", func() error { return l.routes(anycastVIPs, to...) })
}

// A detour makes the router send the packets for the anycast addresses that match an nft expression to one director.
type detour struct {
	match string
	to    *node
}

// steer replaces the detours. The first that matches counts; other packets follow BGP.
func (l *lab) steer(detours ...detour) {
	l.t.Helper()
	rules := "add table inet steer; delete table inet steer; table inet steer { chain in { type filter hook prerouting priority mangle;\n"
	for _, d := range detours {
		for _, vip := range []string{"ip daddr " + anycastVIPs[0].String(), "ip6 daddr " + anycastVIPs[1].String()} {
			rules += fmt.Sprintf("%s %s meta mark set %d accept\n", vip, d.match, slices.Index(l.directors, d.to)+1)
		}
	}
	l.runIn(l.router, "nft", rules+"}; }")
	if l.steered {
		return
	}
	l.steered = true
	for i := range l.directors {
		l.runIn(l.router, "ip", "-6", "rule", "add", "fwmark", fmt.Sprint(i+1), "table", fmt.Sprint(i+1))
		l.ip(l.router, strings.ReplaceAll(`rule add fwmark N table N
			route add default via 10.1.N.2 table N
			route add ::/0 via 2001:db8:N::2 table N`, "N", fmt.Sprint(i+1)))
	}
}

// sever makes the router drop the packets that match any of the nft expressions, instead of those of the last call.
func (l *lab) sever(matches ...string) {
	l.t.Helper()
	rules := "add table inet sever; delete table inet sever; table inet sever { chain through { type filter hook forward priority 0;\n"
	for _, m := range matches {
		rules += m + " drop\n"
	}
	l.runIn(l.router, "nft", rules+"}; }")
}
