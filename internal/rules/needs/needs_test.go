package needs

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func table(t *testing.T, text string) ipvs.Table {
	t.Helper()
	doc, err := configs.ParseTable([]byte(text), "table")
	if err != nil {
		t.Fatal(err)
	}
	table, err := doc.Table()
	if err != nil {
		t.Fatal(err)
	}
	return table
}

// describe returns the needs of these kinds, or of all.
func describe(list []Need, kinds ...Kind) string {
	var all []string
	for _, n := range list {
		if len(kinds) > 0 && !slices.Contains(kinds, n.Kind) {
			continue
		}
		words := []string{string(n.Kind), n.Group, n.Name}
		if n.Doubtful {
			words = append(words, "doubtful")
		}
		for _, s := range n.Servers {
			words = append(append(words, s.Addr.String()), s.Networks...)
		}
		for _, v := range n.VIPs {
			words = append(words, v.Addr().String())
		}
		all = append(all, strings.Join(strings.Fields(strings.Join(words, " ")), " "))
	}
	return strings.Join(all, "; ")
}

func masq(key, more string) string {
	return fmt.Sprintf(`{service: "%s", destinations: [{address: 10.1.0.21, forward: masq%s}]}`, key, more)
}

func TestOf(t *testing.T) {
	web := masq("tcp://10.9.0.100:80", "")
	for name, tt := range map[string]struct {
		head, services string
		kind           Kind
		want           string
	}{
		"masq":       {"", web, Forwarding, "forwarding default 10.1.0.21"},
		"droute":     {"", `{service: "tcp://10.9.0.100:80", destinations: [10.9.0.21]}`, Forwarding, ""},
		"loopback":   {"", strings.Replace(web, "10.1.0.21", "127.0.0.1", 1), Forwarding, ""},
		"a VIP":      {"vips: [10.9.0.100, 10.1.0.21]", web, Forwarding, ""},
		"weight 0":   {"", masq("tcp://10.9.0.100:80", ", weight: 0"), Forwarding, "forwarding default doubtful 10.1.0.21"},
		"syslog":     {"", masq("udp://10.9.0.100:514", ""), Forwarding, "forwarding default doubtful 10.1.0.21"},
		"DNS":        {"", masq("udp://10.9.0.100:53", ""), Forwarding, "forwarding default 10.1.0.21"},
		"a gateway":  {"vips: [10.9.0.100, {address: 10.1.0.1/24, network: inside}]", web, Forwarding, "forwarding default 10.1.0.21 inside"},
		"its filter": {"vips: [10.9.0.100, {address: 10.1.0.1/24, network: inside}]", web, ReversePath, "reverse-path 10.9.0.100"},
		"a group":    {"vips: [10.9.0.101]\ngroups: {a: {vips: [10.9.0.100]}}", web, Forwarding, "forwarding a 10.1.0.21"},
		"a mark":     {"vips: [10.9.0.101]\ngroups: {a: {vips: [10.9.0.100]}, b: {vips: ['fd09::1']}}", masq("fwmark://7", ""), Mark, "mark a; mark default"},
		"FTP":        {"", masq("tcp://10.9.0.100:21", ""), FTPHelper, "ftp-helper default"},
		"FTP's list": {"", masq("tcp://10.9.0.100:21", "") + "," + masq("tcp://10.9.0.100:30000-30999", ""), FTPHelper, ""},
		"an engine":  {"", `{service: "udp://10.9.0.100:5060", scheduler: rr, persistence: {timeout: 1m, engine: sip}}`, Module, "module ip_vs_rr; module ip_vs_pe_sip"},
		"tunnel":     {"", strings.Replace(web, "masq", "tunnel", 1), Tunnel, "tunnel default 10.1.0.21"},
		"only a VIP": {"vips: [10.9.0.100]", "", Announcement, "announcement default 10.9.0.100"},
	} {
		list := Of(table(t, tt.head+"\nservices: ["+tt.services+"]"))
		if got := describe(list, tt.kind); got != tt.want {
			t.Errorf("%s: %q, want %q", name, got, tt.want)
		}

		var sent []Need
		text, _ := json.Marshal(list)
		if err := json.Unmarshal(text, &sent); err != nil || !reflect.DeepEqual(sent, list) {
			t.Errorf("%s: another director gets %+v from %s: %v", name, sent, text, err)
		}
	}
}

func TestAdded(t *testing.T) {
	const direct = `{service: "tcp://10.9.0.100:81", destinations: [10.9.0.21]}`
	web := masq("tcp://10.9.0.100:80", "")
	tunnels := func(servers string) string {
		return `{service: "tcp://10.9.0.100:80", destinations: [{address: ` + servers + `, forward: tunnel}]}`
	}
	hashed := func(ports, keys string) string {
		return `{service: "tcp://10.9.0.100:` + ports + `", ` + keys + ` scheduler: mh}`
	}
	for name, tt := range map[string]struct{ before, after, want string }{
		"masq":               {direct, direct + "," + web, "forwarding default 10.1.0.21"},
		"a second one":       {web, web + "," + masq("tcp://10.9.0.100:82", ""), "forwarding default 10.1.0.21"},
		"a server":           {web, masq("tcp://10.9.0.100:80", "}, {address: 10.1.0.22, forward: masq"), "forwarding default 10.1.0.22"},
		"a tunnel's server":  {tunnels("10.9.0.21"), tunnels("10.9.0.21, forward: tunnel}, {address: 10.9.0.11"), "tunnel default 10.9.0.11"},
		"weight 0":           {web, masq("tcp://10.9.0.100:80", ", weight: 0"), ""},
		"a weight":           {web, masq("tcp://10.9.0.100:80", ", weight: 5"), ""},
		"droute":             {web, web + "," + direct, ""},
		"a deletion":         {web + "," + direct, direct, ""},
		"a new scheduler":    {direct, strings.Replace(direct, "destinations", "scheduler: mh, destinations", 1), "module ip_vs_mh"},
		"another mh service": {hashed("80", ""), hashed("80", "") + "," + hashed("81", ""), "module ip_vs_mh"},
		"an edit of one":     {hashed("80", ""), hashed("80", "name: web,"), ""},
		"a port of its list": {hashed("80,81", ""), hashed("80,81,82", ""), ""},
	} {
		before := table(t, "services: ["+tt.before+"]")
		if got := describe(Added(before, before.Replace(table(t, "services: ["+tt.after+"]")))); got != tt.want {
			t.Errorf("%s: %q, want %q", name, got, tt.want)
		}
	}

	whole := table(t, "vips: [10.9.0.100, 10.9.0.101]\nservices: ["+web+","+direct+"]")
	if got, want := Added(ipvs.Table{}, whole), Of(whole); !reflect.DeepEqual(got, want) {
		t.Errorf("a first table adds %+v, but needs %+v", got, want)
	}
}
