package fault

import (
	"go/ast"
	"go/parser"
	"go/token"
	"strconv"
	"strings"
	"testing"
	"time"
)

// TestEveryCodeHasARule reads the codes from the source, so that no new code is forgotten.
func TestEveryCodeHasARule(t *testing.T) {
	file, err := parser.ParseFile(token.NewFileSet(), "code.go", nil, 0)
	if err != nil {
		t.Fatal(err)
	}
	seen := map[Code]bool{}
	ast.Inspect(file, func(n ast.Node) bool {
		literal, ok := n.(*ast.BasicLit)
		if !ok {
			return true
		}
		text, err := strconv.Unquote(literal.Value)
		if err != nil {
			t.Fatal(err)
		}
		code := Code(text)
		if _, ok := rules[code]; !ok || seen[code] {
			t.Errorf("code %q has no rule, or belongs to two kinds of faults", code)
		}
		seen[code] = true
		return true
	})
	if len(seen) != len(rules) {
		t.Errorf("%d codes, but %d rules", len(seen), len(rules))
	}
}

// TestCodesOfStatus pins the codes that monitoring reads from status -o json.
func TestCodesOfStatus(t *testing.T) {
	for code, want := range map[Code]Code{
		NoIPVS: "no-ipvs", Kernel: "kernel", NotProgrammed: "kernel", NoScheduler: "no-scheduler", Refused: "refused", Sync: "sync",
		Disk: "disk", SyncID: "sync-id", SyncPath: "sync-path", Anycast: "anycast", Sysctl: "sysctl", Record: "record", VIP: "vips", VIPFence: "vips", VIPAddresses: "vips", VIPAnnouncements: "vips",
		VIPRecord: "vips", VIPRoutes: "vips", VIPAnswers: "vips", VIPLink: "vip-link", TrackedInterface: "tracked", TrackedGateway: "tracked",
		TrackedProcess: "tracked", TrackedFile: "tracked", TrackedCheck: "tracked", TrackedUnknown: "tracked",
		CatchingUp: "catching-up", NoVIPInterface: "no-vip-interface", NoLease: "no-lease", Takeover: "takeover", Drained: "drained",
		NotSynced: "cold", Unproven: "unproven", Foreign: "foreign-services", Hook: "hook", Stranded: "stranded-connections", CutOff: "cut-off", NoMajority: "no-majority", Election: "election",
		Unreachable: "unreachable", Apart: "apart", NotJoined: "not-joined", NotEligible: "not-eligible", Timings: "timings", Unpunctual: "unpunctual", Holding: "holding",
		OneDirector: "one-director", TwoVoters: "two-voters", HoldIgnored: "hold-ignored", RejectedPeer: "rejected-peer",
		Diverged: "diverged", Disputed: "disputed", Versions: "versions",
		OldRelease: "old-release", NoDatagrams: "no-datagrams", PortBlocked: "port-blocked", DrainedServers: "drained-servers", DeadlineWaits: "deadline-waits", Firewall: "firewall", KubeProxy: "kube-proxy",
		NoHealthyServer: "no-healthy-server", FewHealthyServers: "few-healthy-servers", ServersDown: "servers-down", CheckIgnored: "check-ignored",
		Attaching: "attaching", Attach: "attach", AttachFailed: "attach", AttachUnknown: "attach",
		NoCheckResult: "no-check-result", ChecksLate: "checks-late", ServersUnreachable: "servers-unreachable", ServersMissed: "servers-unreachable",
	} {
		if got := code.Rule().Group; got != want {
			t.Errorf("status lists %s as %s, want %s", code, got, want)
		}
	}
}

// TestClasses checks that each class exceeds the sum of all lesser ones, and the values that
// nodes exchange.
func TestClasses(t *testing.T) {
	for i, class := range Classes {
		if want := Class(64 >> i); class != want {
			t.Errorf("class %d, want %d", class, want)
		}
	}
}

func TestGrace(t *testing.T) {
	now := time.Unix(1_000_000, 0)
	for _, tt := range []struct {
		code     Code
		lasted   time.Duration
		active   bool
		severity Severity
		class    Class
	}{
		{Refused, time.Second - 1, false, Note, 0},
		{Refused, time.Second, false, Attention, ClassIncomplete},
		{Refused, 3*time.Second - 1, true, Note, 0},
		{Refused, 3 * time.Second, true, Attention, ClassIncomplete},
		{TrackedInterface, 0, true, Note, ClassIsolated},
		{TrackedGateway, 0, false, Note, ClassIsolated},
		{TrackedGateway, 3*time.Second - 1, true, Note, 0},
		{TrackedGateway, 3 * time.Second, true, Attention, ClassIsolated},
		{VIPLink, 0, true, Attention, ClassLinkDown},
		{CatchingUp, 0, false, Note, ClassNotServing},
		{CatchingUp, time.Minute, false, Attention, ClassNotServing},
		{VIPRecord, time.Hour, false, Attention, 0},
		{"unknown", 0, false, Attention, 0},
	} {
		f := Fault{Code: tt.code, Since: now.Add(-tt.lasted)}
		if severity, class := f.Severity(now, tt.active), f.Class(now, tt.active); severity != tt.severity || class != tt.class {
			t.Errorf("%s for %v, active %v: %s, class %d; want %s, class %d", tt.code, tt.lasted, tt.active, severity, class, tt.severity, tt.class)
		}
	}
	late := Fault{Code: TrackedCheck, Since: now.Add(-2 * time.Second), Lag: 2 * time.Second}
	if late.Class(now, true) != 0 || late.Class(now, false) == 0 || late.Class(now.Add(time.Second), true) == 0 {
		t.Error("the active director does not wait for the other directors")
	}
	if f := (Fault{Code: Refused}); f.Class(now, true) == 0 {
		t.Error("a fault without a start does not count")
	}
}

func TestHeadStart(t *testing.T) {
	for _, tt := range []struct {
		fault Fault
		want  time.Duration
	}{
		{Fault{Code: OldTable}, 0},
		{Fault{Code: TrackedGateway, Lag: time.Second}, 4 * time.Second},
		{Fault{Code: Refused}, 2 * time.Second},
		{Fault{Code: VIPLink}, 0},
	} {
		if got := tt.fault.HeadStart(); got != tt.want {
			t.Errorf("%s: %v, want %v", tt.fault.Code, got, tt.want)
		}
	}
}

// An operator who simply stops keepalived resets the connections of its services.
func TestRemedyOfAWaitingVIPWarns(t *testing.T) {
	remedy := VIPWaits.Rule().Remedy
	warns := strings.Contains(remedy, "keepalived deletes its IPVS services")
	guides := strings.Contains(remedy, `"Take over on the same hosts" in docs/migration.md`)
	if !warns || !guides || strings.Contains(remedy, "stop ") {
		t.Errorf("the remedy invites a plain stop: %s", remedy)
	}
}
