package ipvs_test

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestPoolIsAValue(t *testing.T) {
	a, b, c := netip.MustParseAddr("10.9.0.2"), netip.MustParseAddr("10.9.0.3"), netip.MustParseAddr("10.9.0.4")
	pool, _ := ipvs.SNATFrom(b, a)
	if same, _ := ipvs.SNATFrom(a, b); same != pool {
		t.Errorf("%s differs from %s", same, pool)
	}
	if one, _ := ipvs.SNATFrom(a); one != (ipvs.SNAT{Address: a}) {
		t.Errorf("one address gives %#v", one)
	}
	// A program that knows no pools sets Address.
	for address, want := range map[netip.Addr]string{a: `["10.9.0.2","10.9.0.3"]`, b: `["10.9.0.3"]`, c: `["10.9.0.4"]`, {}: "null"} {
		s := ipvs.Service{SNAT: pool}
		s.SNAT.Address = address
		text, _ := json.Marshal(s.SNAT)
		var read ipvs.SNAT
		if err := json.Unmarshal(text, &read); err != nil || string(text) != want || read != s.Normalize().SNAT || ipvs.TableOf(s).UsesSNATPool() != (address == a) {
			t.Errorf("with %s: %s, %v; want %s", address, text, err, want)
		}
	}
}

func TestRulesOfPools(t *testing.T) {
	many := func(n int) (text string) {
		for i := range n {
			text += fmt.Sprintf(`,"10.9.1.%d"`, i+1)
		}
		return text[1:]
	}
	for _, c := range []struct{ settings, others, want string }{
		{"", many(63), ""},
		{"", many(64), "65 addresses, the limit is 64"},
		{"", `"10.9.0.2"`, "twice"},
		{"", `""`, "missing"},
		{"", `"2001:db8::1"`, "like the service"},
		{"", `"::ffff:10.9.0.3"`, "write 10.9.0.3"},
		{"", `"127.0.0.1"`, "needs a VIP"},
		{"", `"10.9.0.21"`, "10.9.0.21 is a destination"},
		{`"vips":[{"address":"10.9.0.2"}],`, `"10.9.0.3"`, "10.9.0.3 is not a VIP"},
		{`"groups":{"g":{"vips":["10.9.0.3"]}},`, `"10.9.0.3"`, "10.9.0.3 is in the group g"},
	} {
		var table ipvs.Table
		err := table.UnmarshalJSON([]byte(`{` + c.settings + `"services":[{"service":"tcp://10.9.0.1:80,443","snat":["10.9.0.2",` + c.others + `],
			"destinations":[{"address":"10.9.0.21:0","forward":"masq"}]}]}`))
		if (err == nil) != (c.want == "") || !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s%s: %v, want %q", c.settings, c.others, err, c.want)
		}
		for s := range table.ForKernel().Services() {
			if len(s.SourceAddresses()) != 64 || len(table.VIPs()) != 65 {
				t.Errorf("the sources are %v, and the VIPs %v", s.SourceAddresses(), table.VIPs())
			}
		}
	}
}
