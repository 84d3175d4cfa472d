package impact

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/natsets"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func natService(key, keys string) string {
	return "- {service: '" + key + "', destinations: [{address: 10.1.0.21, forward: masq}, {address: 10.1.0.22, forward: masq}], " + keys + "}\n"
}

func TestWarningsAboutSNATAndLists(t *testing.T) {
	const services = "services:\n"
	snat, list := natService("tcp://10.9.0.100:25", "snat: auto"), natService("tcp://10.9.0.100:80,443", "")
	plain := natService("tcp://10.9.0.100:81", "")
	pool := func(list string) string { return services + natService("tcp://10.9.0.100:25", "snat: ["+list+"]") }
	for name, tt := range map[string]struct{ before, after, want string }{
		"the first snat":     {noServices, services + snat, "host-wide with the first snat service"},
		"another one":        {services + snat, services + snat + natService("tcp://10.9.0.100:26", "snat: auto"), ""},
		"the first list":     {noServices, services + list, "host-wide with the first port list"},
		"snat is added":      {services + snat + plain, services + snat + natService("tcp://10.9.0.100:81", "snat: auto"), "new-source service tcp://10.9.0.100:81: the servers will see 10.9.0.100"},
		"snat is removed":    {services + snat, services + natService("tcp://10.9.0.100:25", ""), "the servers will see the clients' addresses"},
		"the same address":   {services + snat, services + natService("tcp://10.9.0.100:25", "snat: [10.9.0.100]"), ""},
		"the first pool":     {services + snat, pool("10.9.0.99, 10.9.0.100"), "TIME_WAIT to 65 s (nf_conntrack_tcp_timeout_time_wait) and enlarges its table"},
		"auto leaves":        {services + snat, pool("10.9.0.2"), "open ones keep 10.9.0.100"},
		"a pool grows":       {pool("10.9.0.2, 10.9.0.3"), pool("10.9.0.1, 10.9.0.2, 10.9.0.3"), ""},
		"a pool shrinks":     {pool("10.9.0.2, 10.9.0.3"), pool("10.9.0.2"), "new-source service tcp://10.9.0.100:25: snat loses 10.9.0.3,"},
		"a list grows":       {services + list, services + natService("tcp://10.9.0.100:80,443,8443", ""), ""},
		"it takes a service": {services + list + plain, services + natService("tcp://10.9.0.100:80,81,443", ""), "new-service service tcp://10.9.0.100:80-81,443: it takes ports from tcp://10.9.0.100:81"},
		"one port is left":   {services + list, services + natService("tcp://10.9.0.100:443", ""), "new-service service tcp://10.9.0.100:443"},
		"FTP":                {services + list, services + list + natService("tcp://10.9.0.100:21,30000-30009", ""), "ftp service tcp://10.9.0.100:21,30000-30009: without persistence"},
		"persistent FTP":     {services + list, services + list + natService("tcp://10.9.0.100:21,30000-30009", "persistence: {timeout: 10m}"), ""},
		"servers in two groups": {
			webGroup + services + snat, webGroup + services + snat + natService("tcp://10.9.0.101:80", "snat: auto"), "",
		},
	} {
		before := table(t, tt.before)
		expect(t, name, Of(state{before}, state{before.Replace(table(t, tt.after))}).Warnings, tt.want)
	}
}

func TestServersThatHaveTheSourceAddress(t *testing.T) {
	const services = "services:\n- {service: 'tcp://10.9.0.9:25', snat: [10.9.0.8, 10.9.0.9]}\n"
	direct := func(key, server string) string {
		return "- {service: '" + key + "', destinations: [" + server + "]}\n"
	}
	snat, web := natService("tcp://10.9.0.100:25", "snat: auto"), direct("tcp://10.9.0.100:80", "10.1.0.21")
	const is = "odd-keys service tcp://10.9.0.100:25: 10.1.0.21 has 10.9.0.100 itself for tcp://10.9.0.100:80"
	for name, tt := range map[string]struct {
		before, after, want string
		fails               bool
	}{
		"snat comes":       {web, web + snat, is, true},
		"droute comes":     {snat, web + snat, is, true},
		"its server comes": {snat + direct("tcp://10.9.0.100:80", "10.1.0.23"), web + snat, is, true},
		"it is known":      {web + snat, web + snat + direct("tcp://10.9.0.100:81", "10.1.0.21"), "", true},
		"droute goes":      {web + snat, snat + direct("tcp://10.9.0.100:80", "10.1.0.23"), "", false},
		"another source":   {web, web + natService("tcp://10.9.0.100:25", "snat: [10.9.0.101]"), "", false},
		"a pool":           {web, web + natService("tcp://10.9.0.100:25", "snat: [10.9.0.99, 10.9.0.100]"), is, true},
		"another server":   {snat, snat + direct("tcp://10.9.0.100:80", "10.1.0.23"), "", false},
		"it was droute":    {direct("tcp://10.9.0.100:25", "10.1.0.21"), snat, "new-source service tcp://10.9.0.100:25: 10.1.0.21 has needed 10.9.0.100", false},
	} {
		before := table(t, services+tt.before)
		after := before.Replace(table(t, services+tt.after))
		got := slices.DeleteFunc(Of(TableOnly(before), TableOnly(after)).Warnings, func(w api.Warning) bool { return strings.Contains(w.Message, "will see") })
		expect(t, name, got, tt.want)
		found := Conflicts(after, after.Service(ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort("10.9.0.100:25"))))
		if slices.ContainsFunc(found, func(c Conflict) bool { return c.Fails }) != tt.fails {
			t.Errorf("%s: %+v", name, found)
		}
	}
}

func TestTheFirstSNATNamesOtherServices(t *testing.T) {
	const untracked, invalid, entries = "are untracked", "are invalid", "takes a conntrack entry"
	const direct, nat = "{address: '10.1.0.31:80', forward: tunnel}", "{address: '10.1.0.32:80', forward: masq}"
	for _, tt := range []struct {
		key, servers string
		want         []string
	}{
		{"tcp://10.9.0.100:80", "", nil},
		{"tcp://10.9.0.100:80", direct, []string{untracked}},
		{"tcp://10.9.0.100:80", nat, []string{entries}},
		{"tcp://10.9.0.100:80", direct + "," + nat, []string{invalid, entries}},
		{"fwmark://7", direct, []string{invalid, entries}},
		{"fwmark://7", nat, []string{entries}},
	} {
		text := "services:\n- {service: '" + tt.key + "', destinations: [" + tt.servers + "]}\n"
		before := table(t, text)
		got := Of(TableOnly(before), TableOnly(table(t, text+natService("tcp://10.9.0.101:25", "snat: auto")))).Warnings[1:]
		if !slices.EqualFunc(got, tt.want, func(w api.Warning, part string) bool {
			return w.Code == HostWide && strings.Contains(w.Message, tt.key) && strings.Contains(w.Message, part)
		}) {
			t.Errorf("%s with %s: %+v, want %q", tt.key, tt.servers, got, tt.want)
		}
		for s := range before.Services() {
			if natsets.Untracked(s) != slices.Contains(tt.want, untracked) {
				t.Errorf("%s with %s: the rules disagree", tt.key, tt.servers)
			}
		}
	}
}

func TestAnEditedListIsOneLine(t *testing.T) {
	before := table(t, "services:\n"+natService("tcp://10.9.0.100:80,443", "name: web"))
	after := before.Replace(table(t, "services:\n"+natService("tcp://10.9.0.100:80,443,8443", "name: web")))
	want := []string{`web: service "tcp://10.9.0.100:80,443" -> "tcp://10.9.0.100:80,443,8443"`}
	if got := Lines(before, after, nil).Lines; !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}
