package replica

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestOnlyAnUnlimitedCallerMayCutOffAMember(t *testing.T) {
	scope, _ := ipvs.ParseScope("10.9.0.0/24")
	plan := api.Plan{Warnings: []api.Warning{{Code: impact.NodeAddress, Blocks: true}}}
	if err := confine(scope, ipvs.Table{}, ipvs.Table{}, plan); api.KindOf(err) != api.Forbidden {
		t.Errorf("a limited caller: %v", err)
	}
	if err := confine(nil, ipvs.Table{}, ipvs.Table{}, plan); err != nil {
		t.Errorf("another caller: %v", err)
	}
}

func TestALimitedCallerTakesNoOtherAddressForSNAT(t *testing.T) {
	scope, _ := ipvs.ParseScope("10.9.0.64/28")
	with := func(key, source string) ipvs.Table {
		k, _ := ipvs.ParseServiceKey(key)
		return ipvs.TableOf(ipvs.Service{Key: k, SNAT: ipvs.SNAT{Address: netip.MustParseAddr(source)}})
	}
	before := with("tcp://10.9.0.65:80,443", "10.9.0.100")
	for source, forbidden := range map[string]bool{"10.9.0.66": false, "10.9.0.100": false, "10.9.0.101": true} {
		if err := confine(scope, before, with("tcp://10.9.0.65:80,443,8443", source), api.Plan{}); (err != nil) != forbidden {
			t.Errorf("%s: %v", source, err)
		}
	}
}

func TestALimitedCallerDoesNotTurnSNATOn(t *testing.T) {
	scope, _ := ipvs.ParseScope("10.9.0.64/28")
	service := func(address string, snat bool) ipvs.Service {
		return ipvs.Service{Key: ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort(address)), SNAT: ipvs.SNAT{Auto: snat}}
	}
	plain, own, foreign := service("10.9.0.65:80", false), service("10.9.0.65:80", true), service("10.9.0.100:80", true)
	err := confine(scope, ipvs.TableOf(plain), ipvs.TableOf(own), api.Plan{})
	if api.KindOf(err) != api.Forbidden || !strings.Contains(err.Error(), "a token without limits") {
		t.Errorf("the first snat: %v", err)
	}
	for name, clash := range map[string]string{
		"an unlimited caller": overreach(nil, ipvs.TableOf(plain), ipvs.TableOf(own)),
		"the second snat":     overreach(scope, ipvs.TableOf(plain, foreign), ipvs.TableOf(own, foreign)),
		"the end of the last": overreach(scope, ipvs.TableOf(own), ipvs.TableOf(plain)),
	} {
		if clash != "" {
			t.Errorf("%s: %s", name, clash)
		}
	}
}

func tableWithSources(t *testing.T, list string) (table ipvs.Table) {
	t.Helper()
	if err := table.UnmarshalJSON([]byte(`{"services":[{"service":"tcp://10.9.0.65:80","snat":["10.9.0.65"` + list + `]}]}`)); err != nil {
		t.Fatal(err)
	}
	return table
}

func TestALimitedCallerAndPools(t *testing.T) {
	scope, _ := ipvs.ParseScope("10.9.0.64/28")
	for _, c := range []struct{ before, after, want string }{
		{"", `,"10.9.0.66"`, "first snat with several addresses"},
		{`,"10.9.0.100"`, `,"10.9.0.66","10.9.0.100"`, ""},
		{`,"10.9.0.66"`, `,"10.9.0.66","10.9.0.100"`, "may not use 10.9.0.100"},
	} {
		if got := overreach(scope, tableWithSources(t, c.before), tableWithSources(t, c.after)); !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%+v: %q", c, got)
		}
	}
}
