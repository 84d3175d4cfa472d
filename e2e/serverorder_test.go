package e2e_test

import (
	"fmt"
	"net"
	"net/netip"
	"syscall"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// TestSourceHashAfterAReboot adds a server between two others, empties the standby's kernel, and moves the VIP there.
func TestSourceHashAfterAReboot(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Paced, testenv.Full)
	const clients = 30
	l := newLab(t, aPair, withVIPs, urgent, slowly)
	for i := 1; i <= 3; i++ {
		l.realServer(fmt.Sprint("r", i), fmt.Sprint("10.9.0.2", i), "10.9.0.100", "10.9.0.101")
	}
	ns := l.prefix + "many"
	l.host(ns, "10.9.0.149")
	for i := range clients {
		l.runIn(ns, "ip", "address", "add", fmt.Sprintf("10.9.0.%d/24", 150+i), "dev", "eth0")
	}
	owner := l.startWith(`services:
- {service: "tcp://10.9.0.100:80", scheduler: sh, destinations: [10.9.0.21, 10.9.0.23]}
- {service: "tcp://10.9.0.101:80,443", scheduler: sh, destinations: [10.9.0.21, 10.9.0.23]}
`)
	for _, service := range []string{"tcp://10.9.0.100:80", "tcp://10.9.0.101:80,443"} {
		owner.mustHA("destination", "add", service, "10.9.0.22", "--wait", "all")
	}
	choices := func(n *node, port int) map[string]string {
		for i := range 2 * clients {
			l.net().Do(ns, func() error {
				dialer := net.Dialer{Timeout: patience, LocalAddr: &net.TCPAddr{IP: net.IPv4(10, 9, 0, byte(150+i/2)), Port: port + i%2}}
				conn, err := dialer.Dial("tcp", fmt.Sprintf("10.9.0.%d:80", 100+i%2))
				if err != nil {
					return err
				}
				return conn.Close()
			})
		}
		chosen := map[string]string{}
		// The kernel's list skips entries while others expire, so it may take several readings to see all.
		l.await("all connections on "+n.name, func() error {
			for _, f := range n.listed() {
				if f[0] != "TCP" {
					continue
				}
				if from := netip.MustParseAddrPort(f[3]); int(from.Port())/2 == port/2 {
					chosen[from.Addr().String()+" to "+f[4]] = f[5]
				}
			}
			return unless(len(chosen) == 2*clients, "it lists %d, want %d", len(chosen), 2*clients)
		})
		return chosen
	}

	standby := l.others(owner)[0]
	standby.kill(syscall.SIGTERM)
	standby.forgetFlows()
	standby.start()
	l.awaitWhole()
	before := choices(owner, 2000)
	standby.mustHA("transfer", standby.name)
	for client, server := range choices(standby, 3000) {
		if server != before[client] {
			t.Errorf("%s: moved from %s to %s", client, before[client], server)
		}
	}
}
