package impact

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// translated returns an entry of services with one server that has masq.
func translated(protocol, ports, server, keys string) string {
	return fmt.Sprintf("{service: '%s://10.9.0.100:%s', destinations: [{address: '%s', forward: masq}], %s},", protocol, ports, server, keys)
}

func withServices(t *testing.T, entries string) state {
	t.Helper()
	return state{table(t, "services: ["+entries+"]")}
}

func TestProtocolsThatNeedTheirClients(t *testing.T) {
	for _, c := range []struct{ protocol, ports, server, keys, want string }{
		{"tcp", "21", "", "", "even with ip_vs_ftp"},
		{"tcp", "20-21,30000-30999", "", "", "active mode"},
		{"tcp", "2121", ":21", "", "no data ports"},
		{"tcp+udp", "21", "", "", "no data ports"},
		{"tcp", "514", "", "", "rsh"},
		{"tcp", "514", "", "", "syslog"},
		{"tcp", "80", "", "persistence: {timeout: 5m}", ""},
		{"udp", "69", "", "", "TFTP"},
		{"udp", "6969", ":69", "", "TFTP"},
		{"tcp", "69", "", "", ""},
		{"udp", "5060,10000-20000", "", "", "SIP"},
		{"udp", "5080", "", "persistence: {timeout: 5m, engine: sip}", "SIP"},
		{"tcp+udp", "111,2049", "", "", "NFS"},
		{"udp", "1812-1813", "", "", "RADIUS"},
		{"udp", "500,4500", "", "", "IKE"},
		{"udp", "514", ":5514", "", "syslog"},
		{"tcp+udp", "1-65535", "", "", ""},
		{"tcp+udp", "53", "", "", ""},
	} {
		for snat, want := range map[string]string{"snat: auto, ": c.want, "": ""} {
			got := Of(state{}, withServices(t, translated(c.protocol, c.ports, "10.1.0.21"+c.server, snat+c.keys))).Warnings
			if slices.ContainsFunc(got, func(w api.Warning) bool { return w.Code == SNATProtocol }) != (want != "") || !strings.Contains(fmt.Sprint(got), want) {
				t.Errorf("%s%+v: %v", snat, c, got)
			}
		}
	}
	pool := withServices(t, translated("tcp", "21,30000-30999", "10.1.0.21", "snat: [10.9.0.101, 10.9.0.102]"))
	if got := Of(state{}, pool).Warnings; !strings.Contains(fmt.Sprint(got), "give snat one address") {
		t.Errorf("FTP with a pool: %v", got)
	}
	for keys, want := range map[string]string{"": "", "persistence: {timeout: 5m}": "another source"} {
		got := Of(state{}, withServices(t, translated("tcp", "80", "10.1.0.21", "snat: [10.9.0.101, 10.9.0.102], "+keys))).Warnings
		expect(t, keys, slices.DeleteFunc(got, func(w api.Warning) bool { return w.Code != SNATProtocol }), want)
	}
}

func TestServicesThatShareAServersPort(t *testing.T) {
	const db, snat = "10.1.0.21:5432", "snat: auto"
	writer, reader := translated("tcp", "5000", db, ""), translated("tcp", "5001", db, "")
	natWriter, natReader := translated("tcp", "5000", db, snat), translated("tcp", "5001", db, snat)
	for name, c := range map[string]struct{ before, after, want string }{
		"masq":             {writer, writer + reader, "services tcp://10.9.0.100:5000, tcp://10.9.0.100:5001: "},
		"snat":             {"", natWriter + natReader, ""},
		"one has snat":     {writer, writer + natReader, "service tcp://10.9.0.100:5000: "},
		"one loses snat":   {natWriter + natReader, natWriter + reader, "service tcp://10.9.0.100:5001: "},
		"a list":           {"", writer + translated("tcp+udp", "5400-5500", "10.1.0.21", ""), "give both services snat"},
		"another port":     {"", writer + translated("tcp", "5001", "10.1.0.21:5433", ""), ""},
		"another protocol": {"", writer + translated("udp", "5001", db, ""), ""},
		"another host":     {"", writer + translated("tcp", "5001", "10.1.0.22:5432", ""), ""},
		"droute":           {"", writer + "{service: 'tcp://10.9.0.100:5432', destinations: [10.1.0.21]}", ""},
		"nothing is worse": {writer + reader, writer + reader + translated("tcp", "80", "10.1.0.21", ""), ""},
	} {
		next := withServices(t, c.after)
		got := Of(withServices(t, c.before), next).Warnings
		expect(t, name, slices.DeleteFunc(got, func(w api.Warning) bool { return w.Code != SharedPort }), c.want)
		for s := range next.table.Services() {
			if c.want != "" && slices.Contains(Conflicts(next.table, s), sharedPort) != s.SNAT.IsZero() {
				t.Errorf("%s: %s has the conflicts %v", name, s.Key, Conflicts(next.table, s))
			}
		}
	}
}

func TestServersOnDirectors(t *testing.T) {
	const d2 = "10.9.0.12"
	plain := translated("tcp", "80", d2, "")
	for name, c := range map[string]struct{ before, after, want string }{
		"masq":         {"", plain, "give the service snat"},
		"own rules":    {"", plain, "unless your own rules rewrite the source"},
		"SCTP":         {"", translated("sctp", "80", d2, ""), "snat is not possible"},
		"snat":         {plain, translated("tcp", "80", d2, "snat: auto"), "to keep them, use droute"},
		"droute":       {"", strings.Replace(plain, "masq", "droute", 1), ""},
		"no VIP":       {"", strings.Replace(translated("tcp", "80", d2, "vip: false"), "masq", "droute", 1), "add the address to vips"},
		"another host": {"", translated("tcp", "80", "10.9.0.21", ""), ""},
		"another key":  {plain, translated("tcp", "80", d2, "scheduler: rr"), ""},
		"deleted":      {plain, "", ""},
	} {
		expect(t, name, OfDirectors(withServices(t, c.before).table, withServices(t, c.after).table, func(a netip.Addr) bool { return a.String() == d2 }), c.want)
	}
}

func TestSharedPortsWhereSNATIsRefused(t *testing.T) {
	const server, own = "10.1.0.21:53", "its own port or address"
	for _, c := range []struct{ protocol, port, server, keys, want string }{
		{"sctp", "54", server, "", own},
		{"tcp", "0", "10.1.0.21:0", "persistence: {timeout: 5m}", own},
		{"udp", "54", server, "flags: [one-packet]", ""},
	} {
		got := Of(state{}, withServices(t, translated(c.protocol, "53", server, "")+translated(c.protocol, c.port, c.server, c.keys))).Warnings
		expect(t, c.protocol, slices.DeleteFunc(got, func(w api.Warning) bool { return w.Code != SharedPort }), c.want)
	}
}
