package natrules

import (
	"fmt"
	"net"
	"net/netip"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestKernelPool(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.EachKernel)
	for name, ipv6 := range map[string]bool{"IPv4": false, "IPv6": true} {
		t.Run(name, func(t *testing.T) {
			l := newLab(t, ipv6)
			l.sh("for a in @9.98 @9.99; do ip addr add $a/NET dev down0; done")
			serve := func(pool string) {
				const both = `scheduler: rr, destinations: [{address: "@9.21"}, {address: "@9.22"}]}`
				l.serve(
					`{service: "tcp://@9.100:80", snat: [`+pool+`], destinations: [{address: "@9.21"}]}`,
					`{service: "udp://@9.100:53", snat: [`+pool+`], `+both,
					`{service: "udp://@9.100:82,7168-7423", snat: ["@9.100", "@9.102"], `+both,
				)
			}
			var open [][2]net.Conn
			for _, pool := range []string{`"@9.100"`, `"@9.100", "@9.102"`, `"@9.98", "@9.99", "@9.100", "@9.102"`} {
				serve(pool)
				for range 4 {
					near, far := l.connect("client", "@9.100:80", "server", "@9.21:80")
					open = append(open, [2]net.Conn{near, far})
				}
				for _, c := range open {
					l.download(c[0], c[1])
				}
				l.reports(route{"client", "@9.100:80", "server", "@9.21:80"}, ending{}, true)
			}

			// Services and servers take turns, so a counter would give each server only some of the addresses.
			const flows = 800
			sizes, seen := map[uint16]int{53: 4, 7200: 2}, map[netip.AddrPort]map[netip.Addr]int{}
			arrived := make(chan [2]netip.AddrPort, 4)
			for _, at := range []string{"@9.21:53", "@9.22:53", "@9.21:7200", "@9.22:7200"} {
				server := l.listen("server", at)
				seen[local(server)] = map[netip.Addr]int{}
				go func() {
					for err := error(nil); err == nil; {
						var from netip.AddrPort
						_, from, err = server.ReadFromUDPAddrPort(make([]byte, 1))
						arrived <- [2]netip.AddrPort{local(server), from}
					}
				}()
			}
			from, services := l.at("@1.2:0").Addr(), []netip.AddrPort{l.at("@9.100:53"), l.at("@9.100:7200")}
			must(inHost(l, "client", func() (any, error) {
				for i := range uint16(flows) {
					c := must(net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(from, 2000+i))))
					for _, to := range services {
						must(c.WriteToUDPAddrPort(nil, to))
						got := <-arrived
						if !got[1].IsValid() {
							return nil, fmt.Errorf("flow %d to %s does not arrive", i, to)
						}
						seen[got[0]][got[1].Addr()]++
					}
					_ = c.Close()
				}
				return nil, nil
			}))
			t.Log(seen)
			for server, sources := range seen {
				for source, n := range sources {
					if mean := flows / 2 / sizes[server.Port()]; n < mean-60 || n > mean+60 { // six standard deviations
						t.Errorf("%s gets %d flows from %s, want about %d", server, n, source, mean)
					}
				}
				if len(sources) != sizes[server.Port()] {
					t.Errorf("%s sees %v", server, sources)
				}
			}
		})
	}
}

func TestKernelLargestPool(t *testing.T) {
	isolate(t)
	service := func(key, source, server string) string {
		var pool []string
		for i := range ipvs.MaxSNATAddresses {
			pool = append(pool, fmt.Sprintf(`"%s%d"`, source, i+1))
		}
		return fmt.Sprintf(`{service: "tcp+udp://%s:82,7168-7423", snat: [%s], destinations: [{address: %q}]}`, key, strings.Join(pool, ","), server)
	}
	k, saved := newKeeper(t, t.TempDir(), defaultSysctls()), filepath.Join(t.TempDir(), "saved")
	k.apply(t, tableOf(examples[0]))
	single := ruleset(t)
	k.apply(t, tableOf(examples[0], service("10.9.0.100", "10.9.1.", "10.9.0.21"), service("[fd09::100]", "fd09::1:", "fd09::21")))
	k.rules.nft.Forget()
	if err := k.rules.verify(); err != nil {
		t.Error(err)
	}
	shell(t, "nft list ruleset >"+saved)
	if k.apply(t, tableOf(examples[0])); ruleset(t) != single || strings.Contains(single, "meta random") {
		t.Errorf("without a pool: %s", ruleset(t))
	}
	chances := regexp.MustCompile(`meta random < 67108864 .*@sources64\b(?s:.*)meta random < 2147483648 .*@sources2\b`) // of 2^32
	if loaded := shell(t, "nft flush ruleset; nft -f "+saved+"; nft list ruleset"); !chances.MatchString(loaded) {
		t.Errorf("the saved ruleset gives %s", loaded)
	}
}
