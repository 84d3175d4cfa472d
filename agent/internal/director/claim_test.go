package director

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/fault"
)

func TestWhichFaultsAreHandicaps(t *testing.T) {
	for code, want := range map[fault.Code]int{
		fault.ServersMissed: 1, fault.Firewall: 1, fault.KubeProxy: 1, fault.Sysctl: 1, fault.SyncPath: 1,
		fault.VIPServer: 1, fault.VIPAnswers: 1, fault.VIPRoutes: 1, fault.VIPRecord: 1, fault.AttachFailedBefore: 1, fault.AttachUnanswered: 1,
		fault.Hook: 0, fault.Foreign: 0, fault.Record: 0, fault.Stranded: 0, fault.Attaching: 0, fault.ServersDown: 0,
	} {
		if got := handicaps([]fault.Fault{{Code: code, Message: "wrong"}}, nil, "d1"); len(got) != want {
			t.Errorf("%s: %+v", code, got)
		}
	}
}

func TestWhichHandicapsAreShared(t *testing.T) {
	vip := fault.Subject{Address: netip.MustParseAddr("192.0.2.1")}
	got := handicaps([]fault.Fault{
		{Code: fault.Sysctl, Object: "sysctl a", Message: "denied"},
		{Code: fault.Sysctl, Object: "sysctl a", Message: "read-only"},
		{Code: fault.Firewall, Message: "drops SYN"},
		{Code: fault.Firewall, Message: "drops FIN"},
		{Code: fault.AttachFailedBefore, Subject: vip},
		{Code: fault.AttachUnanswered, Subject: vip},
	}, nil, "d1")
	if got[0].Key != got[1].Key || got[2].Key == got[3].Key || got[4].Key != "" || !strings.HasSuffix(got[4].Remedy, "ipvs-ha transfer d1") || got[4].Pins || !got[5].Pins {
		t.Errorf("%+v", got)
	}
}

func TestOnlyAStandbyIsALastResort(t *testing.T) {
	h := eligibility{attach: []fault.Fault{{Code: fault.AttachFailedBefore}}}
	if !h.isLastResort() {
		t.Error("the standby keeps its preference")
	}
	if h.active = true; h.isLastResort() {
		t.Error("a failback could end the attempt that an operator has asked for")
	}
}
