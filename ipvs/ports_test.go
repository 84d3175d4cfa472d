package ipvs_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestPortListKeys(t *testing.T) {
	for text, want := range map[string]string{
		"tcp://10.9.0.1:443,80":             "tcp://10.9.0.1:80,443",
		"udp://[2001:db8::1]:10000-20000":   "udp://[2001:db8::1]:10000-20000",
		"udp+tcp://10.9.0.1:53":             "tcp+udp://10.9.0.1:53",
		"tcp udp://10.9.0.1:53":             "tcp+udp://10.9.0.1:53",
		"tcp://10.9.0.1:21,20,5-9,7-8,9-10": "tcp://10.9.0.1:5-10,20-21",
		"tcp://10.9.0.1:65535,1-65535":      "tcp://10.9.0.1:1-65535",
	} {
		if k := mustKey(t, text); k.String() != want || k != mustKey(t, want) || !k.IsList() || k.Validate() != nil {
			t.Errorf("%s is %s, want the list %s: %v", text, k, want, k.Validate())
		}
	}
	if k := mustKey(t, "tcp://10.9.0.1:80,80-80"); k != ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort("10.9.0.1:80")) {
		t.Errorf("a single port has the key %#v", k)
	}
	for text, says := range map[string]string{
		"tcp://10.9.0.1:80,":       `"" is neither a port`,
		"tcp://10.9.0.1:0,80":      `"0" is neither a port`,
		"tcp+udp://10.9.0.1:0":     `"0" is neither a port`,
		"tcp://10.9.0.1:1-65536":   `"1-65536" is neither`,
		"tcp://10.9.0.1:90-80":     "ends before it begins",
		"udp://10.9.0.1:1000:2000": "as 10000-20000",
		"udp://[2001:db8::1]:1:2":  "as 10000-20000",
		"tcp+udp://10.9.0.1:1:2":   "as 10000-20000",
		"tcp://10.9.0.1:80 443":    "as 80,443",
		"tcp://10.9.0.1:80;443":    "as 80,443",
		"tcp/udp://10.9.0.1:53":    "tcp+udp",
		"tcp://10.9.0.1:-1":        "is not a number from 0 to 65535",
		"tcp://web:80,443":         "host names are not accepted",
		"tcp://2001:db8::1:80,81":  "[IPv6]:PORTS",
		"tcp+udp://10.9.0.1":       "ADDRESS:PORTS",
		"sctp://10.9.0.1:80,443":   "for tcp and udp",
		"tcp://10.9.0.1:1" + strings.Repeat(",3", ipvs.MaxPortRanges): "the limit is 64",
	} {
		k, err := ipvs.ParseServiceKey(text)
		if err == nil {
			err = k.Validate()
		}
		if err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("%s: %v, want %s", text, err, says)
		}
	}
	const areas = "tcp://10.9.0.1:80,443,7000-7009,10.9.0.2/32,tcp+udp://[2001:db8::1]:53,udp://10.9.0.1:53"
	if s := scope(t, areas); len(s) != 4 || s.String() != areas {
		t.Errorf("%d areas: %s", len(s), s)
	}
}

// drawPorts returns a key with few ports, and the packets that it stands for.
func drawPorts(t *rapid.T) (ipvs.ServiceKey, map[string]bool) {
	scheme := rapid.SampledFrom([]string{"tcp", "udp", "tcp+udp"}).Draw(t, "scheme")
	host := rapid.SampledFrom([]string{"10.9.0.1", "10.9.0.2", "[2001:db8::1]"}).Draw(t, "host")
	packets := map[string]bool{}
	var ports []string
	for _, first := range rapid.SliceOfN(rapid.IntRange(250, 262), 1, 3).Draw(t, "ports") {
		last := first + rapid.IntRange(0, 1).Draw(t, "more")
		ports = append(ports, fmt.Sprint(first, "-", last))
		for p := range strings.SplitSeq(scheme, "+") {
			packets[fmt.Sprint(p, host, ":", first)], packets[fmt.Sprint(p, host, ":", last)] = true, true
		}
	}
	k, err := ipvs.ParseServiceKey(scheme + "://" + host + ":" + strings.Join(ports, ","))
	if err != nil {
		t.Fatal(err)
	}
	return k, packets
}

func adding(k ipvs.ServiceKey) ipvs.Change {
	return ipvs.Change{Op: ipvs.AddService, Key: k, Service: &ipvs.Service{Key: k}}
}

// TestEachPacketHasOneService compares tables of lists with a model that knows every packet.
func TestEachPacketHasOneService(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var table ipvs.Table
		owners := map[string]ipvs.ServiceKey{}
		for range 8 {
			k, packets := drawPorts(t)
			free := true
			for p := range packets {
				free = free && owners[p] == ipvs.ServiceKey{}
			}
			doc := table.Document()
			doc.Services = append(doc.Services, ipvs.Service{Key: k})
			_, whole := doc.Table()
			next, err := table.Apply(adding(k))
			if (err == nil) != free || (whole == nil) != free {
				t.Fatalf("%s is free: %t, but Apply says %v, and the document %v", k, free, err, whole)
			}
			for s := range table.Services() {
				if k.Compare(s.Key) != bytes.Compare(ipvs.Sortable(k), ipvs.Sortable(s.Key)) {
					t.Fatalf("%s and %s have two orders", k, s.Key)
				}
			}
			if free {
				table = next
				for p := range packets {
					owners[p] = k
				}
			}
		}
		kernel := table.ForKernel()
		for s := range table.Services() {
			if k := table.KernelKey(s.Key); k.IsList() || kernel.Service(k) == nil || kernel.WrittenKey(k) != s.Key || kernel.Len() != table.Len() {
				t.Fatalf("%s is %s in the kernel", s.Key, k)
			}
			for port := range uint16(16) {
				for _, p := range []ipvs.Protocol{ipvs.TCP, ipvs.UDP, ipvs.SCTP} {
					to := netip.AddrPortFrom(s.Key.Addr, 249+port)
					if got, want := table.ServiceFor(p, to), table.Service(owners[p.String()+to.String()]); got != want {
						t.Fatalf("%s to %s belongs to %v, want %v", p, to, got, want)
					}
				}
			}
		}
	})
}

func TestMarksOfLists(t *testing.T) {
	first := fmt.Sprint("fwmark://", ipvs.FirstListMark)
	for _, how := range []string{"Replace", "Apply"} {
		var have ipvs.Table
		for _, step := range []struct{ keys, settings, want string }{
			{first + " tcp://10.9.0.1:80,443 udp://10.9.0.1:5-9", "", "1 2"},
			{first + " tcp://10.9.0.1:80,443,8443 udp://10.9.0.1:5-9", "", "1 2"},
			{"tcp://10.9.0.1:21,23 tcp://10.9.0.1:80,82 tcp://10.9.0.1:443,8443", "", "3 4 1"}, // split; 2 is not reused
			{"tcp+udp://10.9.0.1:23 tcp://10.9.0.2:80,82", "", "3 5"},
			{"", "", ""},
			{"tcp://10.9.0.1:80,443", "", "6"},
			{fmt.Sprint("tcp://10.9.0.1:80,443 fwmark6://", ipvs.FirstListMark+6), "", "7"},
			{"tcp://10.9.0.1:80,443", fmt.Sprintf(`"checks":{"a":{"tcp":{},"mark":%d}},`, ipvs.FirstListMark+7), "8"},
			{"tcp://10.9.0.1:80,443", fmt.Sprintf(`"vips":[{"address":"10.9.0.1","rules":[{"fwmark":%d,"table":5}]}],`, ipvs.FirstListMark+8), "9"},
		} {
			var services, marks []string
			for k := range strings.FieldsSeq(step.keys) {
				services = append(services, fmt.Sprintf(`{"service":%q}`, k))
			}
			want := table(t, `{`+step.settings+`"services":[`+strings.Join(services, ",")+`]}`)
			next, err := have.Apply(ipvs.Diff(have, want)...)
			if how == "Replace" {
				next = have.Replace(want)
			}
			for _, mark := range next.Lists() {
				marks = append(marks, fmt.Sprint(mark-ipvs.FirstListMark))
			}
			if got := strings.Join(marks, " "); err != nil || got != step.want || !next.Replace(want).Same(next) {
				t.Fatalf("%s to %s: marks %s, want %s: %v", how, step.keys, got, step.want, err)
			}
			have = next
		}
	}
	list := mustKey(t, "tcp://10.9.0.1:80,443")
	last := ipvs.Table{}.WithListMarks(ipvs.ListMarks{Last: ipvs.LastListMark})
	if next, err := last.Apply(adding(list)); err != nil || next.ListMark(list) != ipvs.FirstListMark {
		t.Errorf("the mark after the last one is %d: %v", next.ListMark(list), err)
	}
	have := ipvs.TableOf(ipvs.Service{Key: list})
	for ports, lost := range map[string]int{"80,443,8443": 0, "8080,8443": 1} { // as a client sees them, without the cluster's marks
		k := mustKey(t, "tcp://10.9.0.1:"+ports)
		next := ipvs.TableOf(ipvs.Service{Key: k})
		if d := have.Difference(next); have.Losses(next).Total() != lost || d != (ipvs.Difference{Added: lost, Changed: 1 - lost, Deleted: lost}) || (next.EditedLists(have)[list] == k) != (lost == 0) {
			t.Errorf("%s: %+v, %+v", ports, d, have.Losses(next))
		}
	}
	template := ipvs.Connection{Protocol: "IP", Virtual: netip.MustParseAddrPort("105.113.0.0:0")}
	if s := template.Service(have); s == nil || s.Key != list {
		t.Errorf("the template of the list belongs to %v", s)
	}
}

func TestPortsPassBetweenLists(t *testing.T) {
	const a, b = `,"name":"a"`, `,"name":"b"`
	const x, y = `,"destinations":[{"address":"10.8.0.1:0"}]`, `,"destinations":[{"address":"10.8.0.2:0"}]`
	for name, tt := range map[string][2]struct{ before, after, keys string }{
		"a port moves":         {{"443,8443", "80,443,8443", ""}, {"80,8080,9000", "8080,9000", ""}},
		"half a list moves":    {{"443,8443", "80-81,443,8443", ""}, {"80-81,8080-8081", "8080-8081", ""}},
		"most of a list moves": {{"80,443", "80,443,7000-7009", a}, {"21,23,7000-7009", "21,23", b}},
		"a swap":               {{"80,82,84", "82,84,90", ""}, {"90,92,94", "80,92,94", ""}},
		"a swap, by name":      {{"80,8080", "443,8080", a + x}, {"443,8443", "80,8443", b + x}},
		"a swap, by servers":   {{"80,8080", "443,8080", x}, {"443,8443", "80,8443", y}},
	} {
		const at = "tcp://10.9.0.1:"
		both := func(first, second string) ipvs.Table {
			return table(t, fmt.Sprintf(`{"services":[{"service":%q%s},{"service":%q%s}]}`, at+first, tt[0].keys, at+second, tt[1].keys))
		}
		have, want := both(tt[0].before, tt[1].before), both(tt[0].after, tt[1].after)
		applied, err := have.Apply(ipvs.Diff(have, want)...)
		if err != nil {
			t.Fatal(name, err)
		}
		for _, next := range []ipvs.Table{applied, have.Replace(want)} {
			for _, list := range tt {
				from, to := mustKey(t, at+list.before), mustKey(t, at+list.after)
				if heir := next.EditedLists(have)[from]; heir != to || next.ListMark(to) != have.ListMark(from) {
					t.Errorf("%s: %s becomes %s, want %s; the marks are %v, then %v", name, from, heir, to, have.ListMarks(), next.ListMarks())
				}
			}
		}
	}
}

func TestTooManyLists(t *testing.T) {
	var changes []ipvs.Change
	for n := range ipvs.MaxPortLists + 1 {
		changes = append(changes, adding(mustKey(t, fmt.Sprint("tcp+udp://10.9.0.1:", n+1))))
	}
	full, err := ipvs.Table{}.Apply(changes[1:]...)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := full.Apply(changes[0]); err == nil || !strings.Contains(err.Error(), "the limit is 500") {
		t.Error(err)
	}
	if next, err := full.Apply(adding(mustKey(t, "tcp://10.9.0.2:80"))); err != nil || !ipvs.Related(full.ForKernel(), next.ForKernel()) {
		t.Errorf("a director must compare all services after an edit: %v", err)
	}
}

// TestRulesOfListsAndSNAT checks that a document and edits are refused alike.
func TestRulesOfListsAndSNAT(t *testing.T) {
	const (
		web     = `"service":"tcp://10.9.0.1:80",`
		list    = `"service":"tcp://10.9.0.1:80,443",`
		auto    = `"snat":"auto"`
		other   = `"snat":["10.9.0.2"]`
		anycast = `"groups":{"edge":{"vips":["10.9.0.1"],"everywhere":true}},`
	)
	for _, tt := range []struct{ settings, service, says string }{
		{"", web + auto + `,"destinations":[{"address":"10.8.0.1:81","forward":"masq"}]`, ""},
		{"", web + other + `,"vip":false`, ""},
		{`"vips":[{"address":"10.9.0.1"}],`, web + auto + `,"vip":false`, ""},
		{`"groups":{"a":{"vips":["10.9.0.1","10.9.0.2"]}},`, list + other, ""},
		{"", web + auto + `,"destinations":[{"address":"10.8.0.1:80"}]`, "snat needs masq"},
		{"", web + other + `,"destinations":[{"address":"10.9.0.2:80","forward":"masq"}]`, "is a destination"},
		{"", web + auto + `,"vip":false`, "remove vip: false"},
		{`"vips":[{"address":"10.9.0.1"}],`, web + other, "10.9.0.2 is not a VIP"},
		{`"vips":[],`, web + auto, "10.9.0.1 is not a VIP"},
		{`"groups":{"a":{"vips":["10.9.0.1"]}},`, web + other, "is in the group default, but the service is in a"},
		{`"groups":{"a":{"vips":["10.9.0.2"]}},`, web + other, "is in the group a, but the service is in default"},
		{anycast, web + auto, "anycast group edge"},
		{`"sync":{"enabled":false},`, web + auto, "needs sync"},
		{"", web + `"snat":["2001:db8::1"]`, "is not IPv4"},
		{"", web + `"snat":["127.0.0.1"]`, "loopback"},
		{"", `"service":"fwmark://7",` + auto, "not for fwmark"},
		{"", `"service":"sctp://10.9.0.1:80",` + auto, "not sctp"},
		{"", `"service":"tcp://10.9.0.1:0","persistence":{"timeout":"5s"},` + auto, "1-65535"},
		{"", `"service":"udp://10.9.0.1:53","flags":["one-packet"],` + auto, "one-packet"},

		{"", `"service":"tcp+udp://10.9.0.1:53","flags":["one-packet"],"checks":["ping"],"destinations":[{"address":"10.8.0.1:0"}]`, ""},
		{"", list + `"flags":["one-packet"]`, "one-packet is for udp"},
		{"", list + `"destinations":[{"address":"10.8.0.1:80","forward":"masq"}]`, "has no port"},
		{"", list + `"checks":["tcp"],"destinations":[{"address":"10.8.0.1:0"}]`, "needs a port"},
		{`"checks":{"a":{"tcp":{},"through":"service"}},`, list + `"checks":["a"],"destinations":[{"address":"10.8.0.1:0"}]`, "no single port"},
		{anycast, list + `"name":"a"`, "a port list cannot be in the anycast group"},
		{"", list + `"name":"a"},{"service":"tcp://10.9.0.1:0","persistence":{"timeout":"5s"}`, "shares a port"},
	} {
		var doc ipvs.Document
		if err := json.Unmarshal([]byte(`{`+tt.settings+`"services":[{`+tt.service+`}]}`), &doc); err != nil {
			t.Fatal(err)
		}
		_, whole := doc.Table()
		services := ipvs.Diff(ipvs.Table{}, ipvs.TableOf(doc.Services...))
		settings := ipvs.Diff(ipvs.Table{}, table(t, `{`+tt.settings+`"services":[]}`))
		_, together := ipvs.Table{}.Apply(slices.Concat(services, settings)...)
		errs := []error{whole, together}
		if first, err := (ipvs.Table{}).Apply(services...); err == nil {
			_, later := first.Apply(settings...)
			errs = append(errs, later)
		}
		for i, err := range errs {
			if (err == nil) != (tt.says == "") || err != nil && (!errors.Is(err, ipvs.ErrInvalid) || !strings.Contains(err.Error(), tt.says)) {
				t.Errorf("%s%s, way %d: %v, want %q", tt.settings, tt.service, i, err, tt.says)
			}
		}
	}
}

func TestTurningOnSNAT(t *testing.T) {
	have := table(t, `{"services":[{"service":"tcp://10.9.0.1:80","destinations":[{"address":"10.8.0.1:80"}]}]}`)
	want := table(t, `{"services":[{"service":"tcp://10.9.0.1:80","snat":["10.9.0.2"],"destinations":[{"address":"10.8.0.1:80","forward":"masq"}]}]}`)
	got, err := have.Apply(ipvs.Diff(have, want)...)
	if err != nil || !got.Equal(want) || !got.UsesSNAT() || have.UsesSNAT() {
		t.Fatalf("%+v: %v", got.Document(), err)
	}
	if vips := got.VIPs(); got.SameVIPs(have) || !slices.Equal(vips, []ipvs.VIP{vip("10.9.0.1/32"), vip("10.9.0.2/32")}) {
		t.Errorf("VIPs: %v", vips)
	}
	for _, text := range []string{`[]`, `true`, `"10.9.0.2"`, `[""]`, `["10.9.0.2","10.9.0.2"]`} {
		if err := json.Unmarshal([]byte(text), new(ipvs.SNAT)); err == nil {
			t.Errorf("snat: %s is accepted", text)
		}
	}
}

func TestWhenAServerOfAListIsDown(t *testing.T) {
	for scheme, left := range map[string]int{"tcp": 2, "udp": 1, "tcp+udp": 1} {
		k := mustKey(t, scheme+"://10.9.0.1:80,443")
		written := table(t, fmt.Sprintf(`{"services":[{"service":%q,"checks":["ping"],"destinations":[{"address":"10.8.0.1:0"},{"address":"10.8.0.2:0"}]}]}`, k))
		verdict := ipvs.Verdict{Shares: []ipvs.Share{{Address: netip.MustParseAddrPort("10.8.0.2:0")}}}
		e := ipvs.Effective{}.WithTable(written).WithVerdicts(ipvs.ServiceVerdict{Key: k, Verdict: verdict})
		if got := e.Table().ForKernel().Service(written.KernelKey(k)).Destinations; len(got) != left || left == 2 && got[1].Weight != 0 {
			t.Errorf("%s: the kernel gets %+v", k, got)
		}
	}
}
