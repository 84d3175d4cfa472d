package hostnet

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/text/nodeaddr"
)

func addresses(text string) (list []netip.Addr) {
	for word := range strings.FieldsSeq(text) {
		list = append(list, netip.MustParseAddr(word))
	}
	return list
}

func TestFindByName(t *testing.T) {
	names := map[string]string{"debian": "127.0.1.1", "own": "10.9.0.11 fd00::11", "both": "10.9.0.12 fd00::12", "six": "fd00::13"}
	lookup = func(_ context.Context, name string) ([]netip.Addr, error) {
		if names[name] == "" {
			return nil, fmt.Errorf("%s does not resolve", name)
		}
		return addresses(names[name]), nil
	}
	defer func() { lookup = nodeaddr.Lookup }()
	list := Interfaces{{Name: "eth9", all: addresses("10.9.0.11 10.9.0.99 fd00::11")}, {Name: "lo", all: addresses("127.0.0.1")}}
	for _, tt := range []struct{ join, former, want string }{
		{"both,own", "", "1 10.9.0.11 []"},
		{"OWN,both,six", "", "0 fd00::11 []"},
		{"both,debian", "", "1 10.9.0.11 []"},
		{"both,debian", "10.9.0.99", "1 10.9.0.99 []"},
		{"debian,fd00::13", "", "0 fd00::11 []"},
		{"both,six", "", "-1 fd00::11 []"},
		{"own,not-yet", "", "0 10.9.0.11 [not-yet does not resolve]"},
		{"10.9.0.11,six", "", "0 10.9.0.11 [six resolves to [fd00::13], which this node cannot reach from 10.9.0.11]"},
		{"both,not-yet", "", "--join: not-yet does not resolve, and no other entry is this host"},
		{"10.9.0.11,debian", "", "10.9.0.11 and debian are both this host"},
		{"both,fd00::12", "", "both and fd00::12 have the same address"},
	} {
		peers, err := ParsePeers(t.Context(), tt.join)
		if err != nil {
			t.Fatal(err)
		}
		former, _ := netip.ParseAddr(tt.former)
		index, own, err := list.Find(peers, "eth9", former)
		got := fmt.Sprint(index, " ", own.Address, " ", peers.Doubts(own.Address))
		if twice := list.CheckDifferent(peers); twice != nil {
			got = twice.Error()
		} else if err != nil {
			got = err.Error()
		}
		if !strings.HasPrefix(got, tt.want) {
			t.Errorf("%s: %s, want %s", tt.join, got, tt.want)
		}
	}
}
