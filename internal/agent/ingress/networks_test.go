package ingress

import (
	"fmt"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/configs"
)

func TestNetworks(t *testing.T) {
	for keys, want := range map[string]string{
		`vips: []`:         "map[]",
		`vips: [10.1.0.5]`: "map[eth0:{[] []}]",
		`groups: {edge: {vips: [10.1.0.5], everywhere: true}}`:                                                    "map[]",
		`groups: {db: {vips: [{address: 10.2.0.5/24, network: inside, routes: [{to: default, via: 10.2.0.1}]}]}}`: "map[eth1:{[10.2.0.1] []}]",
		`vips: [{address: "2001:db8::5/64", routes: [{to: "::/0", via: "fe80::1"}]}]`:                             "map[eth0:{[fe80::1] []}]",
		`vips: [{address: 10.1.0.5/24, routes: [{to: default, via: 10.1.0.1, table: 100}, {to: 10.1.0.0/24, table: 100}]},
			{address: 10.1.0.6/24, routes: [{to: default, via: 10.1.0.1, table: 101}, {to: 10.7.0.0/16, via: 10.1.0.2}]}]`: "map[eth0:{[10.1.0.1] [10.1.0.2]}]",
	} {
		doc, err := configs.ParseTable([]byte("{services: [], "+keys+"}"), "table")
		if err != nil {
			t.Fatal(err)
		}
		table, err := doc.Table()
		if err != nil {
			t.Fatal(err)
		}
		networks := NewLayer2(fenced, nil, nil, discard).Place(table, nil).In(nil, 1).Networks()
		if got := fmt.Sprint(networks); got != want || networks == nil { // nil is an unknown table
			t.Errorf("%s: %s, want %s", keys, got, want)
		}
	}
}
