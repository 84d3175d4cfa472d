package e2e_test

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// TestAnycastFigures checks that each connection counts once, whichever director carries it, and however many know it.
func TestAnycastFigures(t *testing.T) {
	testenv.Need(t, testenv.IPVS)
	const count, server = 60, "10.8.0.21" // half of the connections use IPv4
	services := edge("") + tunnelled("tcp", echoPort, byLoad, 1) + tunnelled("udp", echoPort, byLoad, 1)
	tcp := ipvs.ServiceAt(ipvs.TCP, netip.AddrPortFrom(anycastVIPs[0], echoPort)).String()
	a := newLab(t, threeNodes, anycast(1))
	a.startWith(services)
	asked := a.but(a.awaitLeader())[0]
	client := apiclient.NewClient("unix://" + asked.socket)

	for _, settings := range []string{"", withoutSync} {
		a.apply(settings + services)
		a.awaitAnycast(a.directors...)
		sessions := a.openMany(count)
		if settings == "" {
			a.awaitKnown(sessions, a.directors...)
		}
		a.await("each connection once in the list and in the details", func() error {
			for _, query := range []api.ServicesQuery{{Match: tcp}, {Service: tcp}} {
				r, err := client.Services(t.Context(), query)
				if err != nil || len(r.Services) != 1 || r.Services[0].Open != count/2 || len(r.Unknown) > 0 {
					return fmt.Errorf("%+v, %v", r, err)
				}
			}
			return nil
		})
		why := asked.mustHA("why", "10.7.0.2", tcp)
		if t.Log(why); !strings.Contains(why, "nothing is wrong on d1, d2, d3") {
			t.Error("why finds a fault, or does not ask all directors")
		}
		if out, code := asked.ha("destination", "drain", server, "--wait", "--timeout", "3s"); code == 0 || !strings.Contains(out, fmt.Sprintf("open connections: %d\n", count/2)) {
			t.Errorf("a drain with open connections: exit status %d: %s", code, out)
		}
		for _, s := range sessions {
			s.Close()
		}
		asked.mustHA("destination", "drain", server, "--wait", "--timeout", "1m")
		asked.mustHA("destination", "undrain", server)
	}
	if why, _ := asked.ha("why", "198.51.100.7", tcp); !strings.Contains(why, "none of d1, d2, d3 has a connection") {
		t.Errorf("about a client that never came: %s", why)
	}

	// Half of the flows use IPv4, and each sends 10 datagrams a second. No director comes near all of them.
	const flows, packetSize = 48, 20 + 8 // at least
	a.flowsDuring(flows, 100*time.Millisecond, func() {
		a.await("the traffic of all directors", func() error {
			s, err := asked.status()
			if err != nil {
				return err
			}
			var packets uint64
			for _, n := range s.Nodes {
				if g := n.Group("edge"); g.Traffic != nil && g.Seconds > 0 {
					packets += g.Traffic.PacketsPerSecond
				}
			}
			r, err := client.Services(t.Context(), api.ServicesQuery{Match: "udp://" + anycastVIPs[0].String()})
			if err != nil || packets < flows*9 || len(r.Services) != 1 || r.Services[0].IncomingBytesPerSecond < flows/2*9*packetSize {
				return fmt.Errorf("%d packets a second; %+v, %v", packets, r, err)
			}
			return nil
		})
		t.Log(asked.mustHA("status"), asked.mustHA("service", "list"))
	})
}
