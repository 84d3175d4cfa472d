package e2e_test

import (
	"encoding/binary"
	"net"
	"net/netip"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// TestNATLateAnswers: the owner opens UDP flows of which its standby never hears, and is lost. The server answers them only
// after the next owner has opened as many for another client. With ports drawn from one range, about 15 would be in both.
func TestNATLateAnswers(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Paced)
	const flows, window = 1000, 50
	s := newLab(t, aPair, sourceNAT, slowly)
	s.ports = s.ports[:1]
	owner := s.startWith(natPortTable + `  - {service: "udp://10.9.0.100:53", snat: auto, destinations: [{address: 10.9.0.21, forward: masq}]}` + "\n")
	server := netlab.Open(s.net(), s.natServers[0], func() (*net.UDPConn, error) { return net.ListenUDP("udp4", &net.UDPAddr{Port: 53}) })
	openClient := func(last int) *net.IPConn {
		return netlab.Open(s.net(), s.client, func() (*net.IPConn, error) {
			return net.DialIP("ip4:udp", &net.IPAddr{IP: natAddress(0, last).AsSlice()}, &net.IPAddr{IP: natAddress(0, 100).AsSlice()})
		})
	}
	early, late := openClient(61), openClient(62)

	// ask opens the flows, and returns the sources that the server has seen.
	packet := make([]byte, 100)
	ask := func(client *net.IPConn) (sources []netip.AddrPort) {
		for len(sources) < flows {
			for i := range window {
				request, _ := binary.Append(nil, binary.BigEndian, [4]uint16{uint16(2000 + len(sources) + i), 53, 8, 0})
				_, err := client.Write(request)
				must(t, err)
			}
			must(t, server.SetReadDeadline(time.Now().Add(deadAfter)))
			for range window {
				_, from, err := server.ReadFromUDPAddrPort(packet)
				if err != nil {
					s.fail("only %d of %d flows have reached the server: %v", len(sources), flows, err)
				}
				sources = append(sources, from)
			}
		}
		return sources
	}

	// The kernel of a frozen agent serves until the lease ends, and nobody copies its translations.
	must(t, owner.cmd.Process.Signal(syscall.SIGSTOP))
	unknown := ask(early)
	s.changePort(owner.ns, "eth0", netlink.LinkSetDown)
	owner.kill(syscall.SIGKILL)
	s.awaitTranslated()
	known := ask(late)

	answer := func(to netip.AddrPort, text string) {
		_, err := server.WriteToUDPAddrPort([]byte(text), to)
		must(t, err)
	}
	for _, to := range unknown {
		answer(to, "for the early client")
	}
	answer(known[0], "for the late client")

	strays := 0
	must(t, late.SetReadDeadline(time.Now().Add(deadAfter)))
	for {
		n, _, err := late.ReadFromIP(packet)
		must(t, err)
		if string(packet[8:n]) == "for the late client" {
			break
		}
		strays++
	}
	if strays > 0 {
		t.Errorf("the late client has got %d of the %d answers for the early one", strays, flows)
	}
}
