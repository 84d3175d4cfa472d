package hostneeds

import (
	"net"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"golang.org/x/net/ipv6"

	"github.com/ipvs-ha/ipvs-ha/internal/rules/needs"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

func shell(t *testing.T, script string) string {
	t.Helper()
	out, err := exec.Command("unshare", "--mount", "sh", "-ec", script).CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v: %s", script, err, out)
	}
	return string(out)
}

func TestKernelForwardingKeepsAnAdvertisedRoute(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	testenv.Isolate(t)
	shell(t, `sysctl -w net.ipv6.conf.all.forwarding=0 net.ipv6.conf.default.accept_ra=1 net.ipv6.conf.default.accept_ra_from_local=1
		ip link add eth0 type veth peer name router
		sysctl -w net.ipv6.conf.router.accept_ra=0
		ip link set eth0 up; ip link set router up
		ip address add fd01::11/64 dev eth0 nodad; ip address add fe80::1/64 dev router nodad`)

	router, err := net.ListenPacket("ip6:ipv6-icmp", "fe80::1%router")
	if err == nil {
		defer router.Close()
		err = ipv6.NewPacketConn(router).SetMulticastHopLimit(255)
	}
	if err != nil {
		t.Fatal(err)
	}
	hasRoute := func() bool { return strings.Contains(shell(t, "ip -6 route show default"), "via fe80::1 dev eth0") }
	advertisement := []byte{byte(ipv6.ICMPTypeRouterAdvertisement), 7: 255, 15: 0} // a router for 255 s
	for deadline := time.Now().Add(time.Minute); !hasRoute(); time.Sleep(50 * time.Millisecond) {
		_, err := router.WriteTo(advertisement, &net.IPAddr{IP: net.IPv6linklocalallnodes, Zone: "router"}) // fails until the link is up
		if time.Now().After(deadline) {
			t.Fatalf("the kernel has not learned the route: %v", err)
		}
	}

	e, list := Examiner{Host: &Linux{}}, needs.Of(table(t, masq("tcp://[fd01::100]:80", "", "fd01::21")))
	e.Config.VIP.Interface = "eth0"
	remedies := func() (commands []string) {
		for _, r := range e.Examine(list) {
			if r.Sysctl != "" {
				commands = append(commands, regexp.MustCompile(`sysctl -w( \S+=\d)+`).FindString(r.Remedy))
			}
		}
		return commands
	}

	commands := remedies()
	shell(t, strings.Join(commands, "\n"))
	if len(commands) != 1 || len(remedies()) > 0 || !hasRoute() {
		t.Errorf("after %q, the remedies are %q, and the default route is %q", commands, remedies(), shell(t, "ip -6 route show default"))
	}
}

// TestKernelRecipesOutlastUdev ends each recipe with what udev runs for a new interface, on a host with RHEL 9's default.
func TestKernelRecipesOutlastUdev(t *testing.T) {
	testenv.Need(t, testenv.Netns, testenv.Full)
	apply := testenv.Program(t, "/lib/systemd/systemd-sysctl")
	for device, page := range map[string]string{"vm0": "groups.md", "tunl0": "forwarding.md"} {
		t.Run(device, func(t *testing.T) {
			testenv.Isolate(t)
			text, err := os.ReadFile("../../../../docs/reference/" + page)
			if err != nil {
				t.Fatal(err)
			}
			recipe := regexp.MustCompile("```sh\n([^`]*" + device + " up[^`]*)```").FindSubmatch(text)[1]

			out := shell(t, `mount -t tmpfs none /etc/sysctl.d
				echo 'net.ipv4.conf.*.rp_filter = 1' >/etc/sysctl.d/50-redhat.conf
				ip link add eth0 type veth
				modprobe() { [ -e /proc/sys/net/ipv4/conf/tunl0 ] || ip link add tunl0 type veth; }
				{ `+string(recipe)+` } >/dev/null
				`+apply+` --prefix=/net/ipv4/conf/`+device+`
				cat /proc/sys/net/ipv4/conf/`+device+`/rp_filter`)
			if out != "0\n" {
				t.Errorf("rp_filter is %s", out)
			}
		})
	}
}
