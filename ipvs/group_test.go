package ipvs_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func groupOf(address string) *ipvs.Groups {
	return &ipvs.Groups{{Name: "edge", VIPs: []netip.Addr{netip.MustParseAddr(address)}, Everywhere: true}}
}

func TestChangesKeepTheRulesOfGroups(t *testing.T) {
	var table ipvs.Table
	if err := json.Unmarshal([]byte(`{"groups": {"edge": {"vips": ["192.0.2.6"], "everywhere": true}}, "vips": [{"address": "10.9.0.100"}], "services": [
		{"service": "tcp://192.0.2.6:80", "destinations": [{"address": "10.8.0.1:80"}]},
		{"service": "tcp://192.0.2.7:80", "destinations": [{"address": "10.8.0.1:80", "forward": "masq"}]}]}`), &table); err != nil {
		t.Fatal(err)
	}
	key := ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort("192.0.2.6:80"))
	masq := func(op ipvs.Op, address string) ipvs.Change {
		return ipvs.Change{Op: op, Key: key, Destination: &ipvs.Destination{Addr: netip.MustParseAddrPort(address), Forward: ipvs.Masq}}
	}
	list := ipvs.Change{Op: ipvs.SetVIPs, VIPs: &ipvs.VIPs{Listed: true, List: []ipvs.VIP{{Prefix: netip.MustParsePrefix("192.0.2.6/24")}}}}
	for want, c := range map[string]ipvs.Change{
		"masq to 10.8.0.2:80 cannot work in the anycast group edge": masq(ipvs.AddDestination, "10.8.0.2:80"),
		"masq to 10.8.0.1:80":                               masq(ipvs.SetDestination, "10.8.0.1:80"),
		"tcp://192.0.2.7:80: destinations[0].forward: masq": {Op: ipvs.SetGroups, Groups: groupOf("192.0.2.7")},
		"10.9.0.100 is also in group edge":                  {Op: ipvs.SetGroups, Groups: groupOf("10.9.0.100")},
		"192.0.2.6 is also in group edge":                   list,
		"the groups are missing":                            {Op: ipvs.SetGroups},
	} {
		if _, err := table.Apply(c); !errors.Is(err, ipvs.ErrInvalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", c, err, want)
		}
	}
	// The rules concern the result, not the steps.
	next, err := table.Apply(list, masq(ipvs.SetDestination, "10.8.0.1:80"), ipvs.Change{Op: ipvs.SetGroups, Groups: groupOf("10.9.0.100")})
	if err != nil {
		t.Fatal(err)
	}
	if back, err := next.Apply(ipvs.Diff(next, table)...); err != nil || !back.Equal(table) {
		t.Errorf("the way back: %v", err)
	}

	only, _ := ipvs.ParseScope("192.0.2.0/24")
	doc := ipvs.Document{Services: table.Document().Services}
	if got, err := only.Replace(table, doc); err != nil || !got.Same(table) {
		t.Errorf("a part of the table, without groups: %v", err)
	}
	doc.Groups = *groupOf("192.0.2.8")
	if _, err := only.Replace(table, doc); !errors.As(err, new(*ipvs.OutsideError)) {
		t.Errorf("a part of the table, with other groups: %v", err)
	}
}

func TestGroupsInJSON(t *testing.T) {
	for text, want := range map[string]string{
		`[]`:                            "groups: must be an object",
		`{"a": null}`:                   "groups.a.vips: needs at least one address",
		`{"a": {"serve": ""}}`:          `groups.a.serve: "" is neither all nor one`,
		`{"a": {"fallback": "all"}}`:    `groups.a.fallback: "all" is neither best nor none`,
		`{"a": {"owner": []}}`:          `groups.a: json: unknown field "owner"`,
		`{"a": {"vips": [""]}}`:         "groups.a.vips[0]: ",
		`{"a": {"vips": ["1::1%lo"]}}`:  "groups.a.vips[0]: ",
		`{"a": {"vips": ["0.0.0.0"]}}`:  "groups.a.vips[0]: ",
		`{"a": {"vips": ["ff02::12"]}}`: "groups.a.vips[0]: ",

		`{"a": {"vips": ["::ffff:192.0.2.6"]}}`: "groups.a.vips[0]: ",
	} {
		if err := json.Unmarshal([]byte(`{"groups": `+text+`}`), new(ipvs.Table)); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v, want %q", text, err, want)
		}
	}
}
