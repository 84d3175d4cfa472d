package firewall

import (
	"net/netip"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestForeignServicesOnVIPs(t *testing.T) {
	document, err := configs.ParseTable([]byte("{vips: [10.9.0.100, 10.9.0.101], groups: {edge: {everywhere: true, vips: ['fd09::53']}}, services: [{service: 'tcp://10.9.0.100:80'}]}"), "table")
	if err != nil {
		t.Fatal(err)
	}
	table, err := document.Table()
	if err != nil {
		t.Fatal(err)
	}

	started := []vip.Address{{Prefix: netip.MustParsePrefix("10.9.0.100/24")}} // keepalived still has the other
	onVIP := New(Config{Table: func() ipvs.Table { return table }, VIPs: func() []vip.Address { return started }}).OnVIP()
	for service, want := range map[string]bool{
		"tcp://10.9.0.100:81": true, "udp://10.9.0.100:0": true, "udp://[fd09::53]:53": true,
		"tcp://10.9.0.100:80": false, "tcp://10.9.0.101:81": false, "tcp://10.9.0.102:81": false, "fwmark://7": false,
	} {
		if key, err := ipvs.ParseServiceKey(service); err != nil || onVIP(key) != want {
			t.Errorf("%s: %v, want %t", service, err, want)
		}
	}
}

func TestKernelForeignMarksOnVIPs(t *testing.T) {
	testenv.Program(t, "iptables-nft")
	w, look := beside(t)
	foreign := ipvs.ServiceMarked(ipvs.IPv4, 7)
	w.cfg.Foreign = func() []ipvs.ServiceKey { return []ipvs.ServiceKey{foreign} }

	nft := func(rule string) string {
		return "nft 'table inet own { chain c { type filter hook prerouting priority -150; " + rule + "; }; }'"
	}
	const mangle = "iptables-nft -t mangle -A PREROUTING "
	for script, want := range map[string]bool{
		"true": false,
		nft("ip daddr 10.9.0.100 tcp dport 81 meta mark set 7"):                           true,
		nft("ip daddr { 10.9.0.7, 10.9.0.100 } udp dport 53 meta mark set 7"):             true,
		nft("ip daddr 10.9.0.100 meta mark set 8"):                                        false,
		nft("ip daddr 10.9.0.101 meta mark set 7"):                                        false,
		nft("tcp dport 81 meta mark set 7"):                                               false,
		mangle + "-d 10.9.0.100 -p tcp -m multiport --dports 80,443 -j MARK --set-mark 7": true,
		mangle + "-d 10.9.0.0/24 -j MARK --set-mark 7":                                    true,
		mangle + "-d 10.9.0.101 -p tcp -m multiport --dports 80,443 -j MARK --set-mark 7": false,
	} {
		look("nft flush ruleset; " + script)
		w.lookAtMarks()
		if onVIP := w.OnVIP(); onVIP(foreign) != want || onVIP(ipvs.ServiceMarked(ipvs.IPv6, 7)) {
			t.Errorf("%s: want %t, and only for IPv4", script, want)
		}
	}
}
