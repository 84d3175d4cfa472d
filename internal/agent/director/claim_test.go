package director

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

func TestWhichFaultsAreHandicaps(t *testing.T) {
	for code, want := range map[fault.Code]int{
		fault.ServersMissed: 1, fault.Firewall: 1, fault.KubeProxy: 1, fault.Sysctl: 1, fault.SyncPath: 1,
		fault.VIPServer: 1, fault.VIPAnswers: 1, fault.VIPRoutes: 1, fault.VIPRecord: 1, fault.AttachFailedBefore: 1, fault.AttachUnanswered: 1,
		fault.StartFailed: 1, fault.UnitUnloadable: 1, fault.NoChecker: 1, fault.SecondCopy: 0,
		fault.Hook: 0, fault.Foreign: 0, fault.Record: 0, fault.Stranded: 0, fault.Attaching: 0, fault.ServersDown: 0,
	} {
		if got := having().handicaps([]fault.Fault{{Code: code, Message: "wrong"}}, "d1"); len(got) != want || want == 1 && got[0].Spares != 0 {
			t.Errorf("%s: %+v", code, got)
		}
	}
}

func TestWhichHandicapsAreShared(t *testing.T) {
	vip := fault.Subject{Address: netip.MustParseAddr("192.0.2.1")}
	got := having().handicaps([]fault.Fault{
		{Code: fault.Sysctl, Object: "sysctl a", Message: "denied"},
		{Code: fault.Sysctl, Object: "sysctl a", Message: "read-only"},
		{Code: fault.Firewall, Message: "drops SYN"},
		{Code: fault.Firewall, Message: "drops FIN"},
		{Code: fault.AttachFailedBefore, Subject: vip},
		{Code: fault.AttachUnanswered, Subject: vip},
		{Code: fault.Firewall, Subject: vip, Message: "drops SYN"},
	}, "d1")
	if got[6].Key != got[2].Key {
		t.Errorf("%+v differs from the handicap of a release that names no subject", got[6])
	}
	if got[0].Key != got[1].Key || got[2].Key == got[3].Key || got[4].Key != "" || !strings.HasSuffix(got[4].Remedy, "ipvs-ha transfer d1") || got[4].Pins || !got[5].Pins {
		t.Errorf("%+v", got)
	}
}

func TestOnlyAStandbyIsALastResort(t *testing.T) {
	h := eligibility{attach: []fault.Fault{{Code: fault.AttachFailedBefore}}}
	if !h.isLastResort(nil) {
		t.Error("the standby keeps its preference")
	}
	for code, want := range map[fault.Code]bool{fault.StartFailed: true, fault.NoChecker: true, fault.SecondCopy: false} {
		if got := new(eligibility).isLastResort([]fault.Fault{{Code: code}}); got != want {
			t.Errorf("%s: a last resort: %t", code, got)
		}
	}
	if h.active = true; h.isLastResort(nil) {
		t.Error("a failback could end the attempt that an operator has asked for")
	}
}

func TestAHandicapSparesOtherGroups(t *testing.T) {
	const web, db = 1, 2
	at := func(a string) fault.Subject { return fault.Subject{Address: netip.MustParseAddr(a)} }
	for _, tc := range []struct {
		fault  fault.Fault
		spares slot.Set
		remedy string
	}{
		{fault.Fault{Code: fault.Firewall}, 0, ""},
		{fault.Fault{Code: fault.VIPRoutes, Subject: at("10.0.0.1")}, slot.Of(web, db), ""},
		{fault.Fault{Code: fault.VIPAnswers, Subject: fault.Subject{Interface: "eth1"}}, slot.Of(slot.Default, web), ""},
		{fault.Fault{Code: fault.AttachFailedBefore, Subject: at("10.1.0.3")}, slot.Of(slot.Default, web), "transfer d1 --group db"},
		{fault.Fault{Code: fault.Sysctl}, slot.Of(slot.Default, db), ""},
		{fault.Fault{Code: fault.ServersMissed}, slot.Of(db), ""},
	} {
		got := withTwoGroups(t).handicaps([]fault.Fault{tc.fault}, "d1")
		if len(got) != 1 || got[0].Spares != tc.spares || !strings.HasSuffix(got[0].Remedy, tc.remedy) {
			t.Errorf("%s: %+v, want one that spares %03b", tc.fault.Code, got, tc.spares)
		}
	}
}
