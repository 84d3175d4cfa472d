package access

import (
	"reflect"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestRoles(t *testing.T) {
	roles := []Role{Read, Operator, Admin}
	for i, r := range roles {
		for j, o := range roles {
			if r.Covers(o) != (i >= j) {
				t.Errorf("%s covers %s: %t", r, o, r.Covers(o))
			}
		}
		if r.Covers("") || Role("").Covers(r) || r.Covers("root") {
			t.Errorf("%s and an unknown role", r)
		}
	}
}

func TestTokenValidate(t *testing.T) {
	only, err := ipvs.ParseScope("10.9.0.64/26")
	if err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		token Token
		want  string
	}{
		{Token{Name: "ci-shop", Role: Operator, Only: only}, ""},
		{Token{Name: "x", Role: Admin}, ""},
		{Token{Name: "X", Role: Admin}, "name"},
		{Token{Role: Admin}, "name"},
		{Token{Name: strings.Repeat("x", 64), Role: Admin}, "name"},
		{Token{Name: "x"}, "role"},
		{Token{Name: "x", Role: Admin, Only: only}, "only"},
		{Token{Name: "x", Role: Operator, Only: make(ipvs.Scope, ipvs.MaxScope+1)}, "limit"},
	} {
		if err := tt.token.Validate(); (err == nil) != (tt.want == "") || err != nil && !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%v: %v, want %q", tt.token, err, tt.want)
		}
	}
}

func TestCredential(t *testing.T) {
	for _, addresses := range [][]string{nil, {"10.9.0.11:7402"}, {"d1.example:7402", "[fd00::1]:7402"}} {
		want := Credential{Secret: NewSecret(), Authority: [32]byte{1}, Addresses: addresses}
		got, err := ParseCredential(" " + want.String() + "\n")
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%+v became %+v, %v", want, got, err)
		}
		if err := want.CheckCopy(); err != nil {
			t.Errorf("without a checksum: %v", err)
		}
		whole := NewCredential(want.Authority, addresses).String()
		for i := range len(whole) + 1 {
			got, err := ParseCredential(whole[:i])
			if err == nil {
				err = got.CheckCopy()
			}
			if (err == nil) != (i == len(whole)) {
				t.Errorf("%d of %d characters: %v", i, len(whole), err)
			}
		}
		for _, text := range []string{"", "iha1_", want.String()[:60], "x" + want.String(), want.String() + "/", want.String() + strings.Repeat("A", maxCredential)} {
			if _, err := ParseCredential(text); err == nil || text != "" && strings.Contains(err.Error(), text) && len(text) > 5 {
				t.Errorf("%q: %v", text, err)
			}
		}
	}
}
