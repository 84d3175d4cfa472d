package natrules

import (
	"net"
	"net/netip"
	"path/filepath"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

func TestSharesOfPortsAreDisjoint(t *testing.T) {
	for others := range 64 {
		taken := commonPorts.last
		for rank := range others + 1 {
			ports := Share{Rank: rank, Others: others}.ports()
			if ports.first <= taken || ports.last < ports.first {
				t.Fatalf("member %d of %d has the ports %v, and those up to %d are taken", rank, others+1, ports, taken)
			}
			taken = ports.last
		}
	}
}

func TestKernelUDPPorts(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.EachKernel)
	for name, ipv6 := range map[string]bool{"IPv4": false, "IPv6": true} {
		t.Run(name, func(t *testing.T) {
			l := newLab(t, ipv6)
			share := Share{Rank: 1, Others: 62} // 128 ports
			var settled []netip.Addr
			l.keeper.cfg.Share = func() Share { return share }
			l.keeper.cfg.Settled = func() []netip.Addr { return settled }
			l.serve(translated("udp://@9.100:53", "@9.21"), translated("udp://@9.102:53", "@9.22"))
			busy, calm := l.listen("server", "@9.21:53"), l.listen("server", "@9.22:53")

			expect := func(what string, flows int, service string, server *net.UDPConn, want portRange) {
				t.Helper()
				l.keeper.Check()
				for i := range flows {
					from := l.exchange(must(l.dial("client", "udp", "", service)), server)
					if from.Port() < want.first || from.Port() > want.last {
						t.Fatalf("%s: flow %d has the port %d, want one of %v", what, i, from.Port(), want)
					}
				}
			}
			expect("a new owner", 96, "@9.100:53", busy, share.ports())
			expect("a server that has used up the share", 4, "@9.100:53", busy, commonPorts)
			expect("another server", 4, "@9.102:53", calm, share.ports())

			settled = []netip.Addr{l.at("@9.102:0").Addr()}
			expect("a settled owner", 4, "@9.102:53", calm, commonPorts)
			saved := filepath.Join(t.TempDir(), "saved")
			shell(t, "nft list ruleset >"+saved+"; nft --check -f "+saved)

			settled = nil
			expect("after a loss of the lease", 4, "@9.102:53", calm, share.ports())
			share = Share{Rank: 0, Others: 2}
			expect("with other members", 4, "@9.100:53", busy, share.ports())
		})
	}
}
