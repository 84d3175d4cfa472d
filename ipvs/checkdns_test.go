package ipvs_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestDNSCheckRefusesWhatCannotMatch(t *testing.T) {
	for _, c := range []struct{ kind, expect, want string }{
		{"A", "192.0.2.1", ""},
		{"AAAA", "2001:DB8:0::1", ""},
		{"SRV", "_a.Example.org.", ""},
		{"TXT", "^any thing", ""},
		{"ANY", "", ""},
		{"AXFR", "", "dns.require_answer: no answer has a record of type AXFR"},
		{"", "192.0.2.1", "dns.expect: needs type A, AAAA, CNAME, MX, NS, PTR, SRV or TXT, not the default SOA"},
		{"ANY", "192.0.2.1", "not ANY"},
		{"A", "2001:db8::1", "needs type AAAA"},
		{"AAAA", "192.0.2.1", "needs type A"},
		{"AAAA", "fe80::1%eth0", "must be one address"},
		{"A", `^192\.0\.2\.`, "must be one address"},
		{"A", "www.example.org", "must be one address"},
		{"PTR", "192.0.2.1", "is an address"},
		{"MX", "10 mail.example.org", "without a priority"},
		{"NS", "a..org", "must be one name"},
		{"NS", "bücher.example", "in ASCII"},
		{"NS", strings.Repeat("a", 64), "must be one name"},
		{"NS", strings.Repeat("a.", 128), "must be one name"},
		{"TXT", strings.Repeat("a", 1025), "the limit is 1024"},
	} {
		err := ipvs.Check{Name: "c", DNS: &ipvs.DNSCheck{Type: c.kind, RequireAnswer: true, Expect: c.expect}}.Validate()
		if (err == nil) != (c.want == "") || !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s %q: %v, want %q", c.kind, c.expect, err, c.want)
		}
	}
}

func TestDNSCheckRefusesContradictionInJSON(t *testing.T) {
	for keys, refused := range map[string]bool{
		`"expect": "ok"`:                          false,
		`"expect": "ok", "require_answer": true`:  false,
		`"require_answer": false`:                 false,
		`"expect": "ok", "require_answer": false`: true,
	} {
		err := json.Unmarshal([]byte(`{"a": {"dns": {"require_answer": true}}, "b": {"tcp": {}}, "c": {"dns": {`+keys+`}}}`), new(ipvs.Checks))
		if (err != nil) != refused || refused && !strings.Contains(err.Error(), "checks: c.dns.require_answer: is false") {
			t.Errorf("%s: %v", keys, err)
		}
	}
}
