package servers

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/reply"
	"github.com/ipvs-ha/ipvs-ha/internal/health"
	"github.com/ipvs-ha/ipvs-ha/internal/health/judge"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A ward is a table whose servers answer as the test dictates.
type ward struct {
	t     *testing.T
	judge judge.Judge
	table ipvs.Table
	now   time.Time
}

func newWard(t *testing.T, table string) *ward {
	w := &ward{t: t, now: time.Unix(1_000_000, 0)}
	w.apply(table)
	return w
}

func (w *ward) apply(text string) {
	w.t.Helper()
	doc, err := configs.ParseTable([]byte(text), "table")
	if err == nil {
		w.table, err = doc.Table()
	}
	if err != nil {
		w.t.Fatal(err)
	}
	w.judge.SetTable(w.table, ipvs.Drains{}, w.now)
}

// probe gives the judge a result for each server. Each word of sick is a server and its reason.
func (w *ward) probe(sick string) *survey {
	var results []health.Result
	for _, target := range w.judge.Targets() {
		check, _ := w.table.Checks().Find(target.Check)
		r := health.Result{Target: target, Check: check, Passing: true, Share: 100, Since: w.now}
		for word := range strings.FieldsSeq(sick) {
			if server, reason, _ := strings.Cut(word, "="); netip.MustParseAddr("10.9.0."+server) == target.Address.Addr() {
				r.Passing, r.Reason = false, reason
			}
		}
		results = append(results, r)
	}
	w.judge.Update(results, w.now)
	s := &survey{active: true, table: w.table, verdicts: w.judge.Verdicts(), adopted: new(ipvs.Verdicts)}
	s.look(func(keys []ipvs.ServiceKey) [][]judge.Server { return servicesOf(&w.judge, keys) })
	return s
}

// TestSurveyOfManyServices: more services than fit into one batch.
func TestSurveyOfManyServices(t *testing.T) {
	var services []string
	for i := range 2*surveyBatch + 1 {
		services = append(services, fmt.Sprintf(`{service: "tcp://10.9.0.100:%d", checks: [tcp], destinations: [{address: "10.9.0.21:%[1]d"}, {address: "10.9.0.22:%[1]d"}]}`, i+1))
	}
	s := newWard(t, "checks: {tcp: {tcp: {}}}\nservices: ["+strings.Join(services, ", ")+"]").probe("22=a")
	if want := len(services); len(s.down) != want || !strings.Contains(serverFaults(s), fmt.Sprintf("%d servers are down", want)) {
		t.Errorf("%d servers are down, want %d: %s", len(s.down), want, serverFaults(s))
	}
}

func destinations(last ...int) string {
	var list []string
	for _, n := range last {
		list = append(list, fmt.Sprintf(`{address: "10.9.0.%d:80"}`, n))
	}
	return "destinations: [" + strings.Join(list, ", ") + "]"
}

func TestServerFaults(t *testing.T) {
	const web, mail = `{service: "tcp://10.9.0.100:80", checks: [tcp], `, `{service: "tcp://10.9.0.101:80", checks: [tcp], `
	const spare = `destinations: [{address: "10.9.0.21:80"}, {address: "10.9.0.22:80"}, {address: "10.9.0.30:80", backup: true, checks: []}]}`
	for _, tt := range []struct{ name, services, sick, want string }{
		{"well", web + destinations(21, 22) + "}", "", ""},
		{"one down", web + destinations(21, 22) + "}", "21=refused", "servers-down note: 10.9.0.21:80 is down: refused; see: ipvs-ha health"},
		{"with a name", web + `destinations: [{address: "10.9.0.21:80", name: web1}, {address: "10.9.0.22:80"}]}`, "21=refused", "servers-down note: 10.9.0.21:80 (web1) is down: refused; see: ipvs-ha health"},
		{"in two services", web + destinations(21, 22) + "}, " + mail + destinations(21, 22) + "}", "21=refused", "servers-down note: 10.9.0.21:80 is down: refused; see: ipvs-ha health"},
		{"five down", web + destinations(21, 22, 23, 24, 25, 26) + "}", "21=a 22=a 23=b 24=a 26=b", "servers-down note: 5 servers are down: 10.9.0.21:80, 10.9.0.22:80, 10.9.0.23:80 and 2 more; see: ipvs-ha health"},
		{"weight 0", web + `destinations: [{address: "10.9.0.21:80", weight: 0}, {address: "10.9.0.22:80"}]}`, "21=refused", ""},
		{"all down", web + destinations(21, 22, 23) + "}", "21=a 22=a 23=a", "no-healthy-server attention: tcp://10.9.0.100:80: all 3 servers fail their checks; the checks are ignored; repair the servers, such as 10.9.0.21:80, which is down: a; see: ipvs-ha health tcp://10.9.0.100:80"},
		{"all down, and one has another service", web + destinations(21, 22) + "}, " + mail + destinations(22, 23) + "}", "21=a 22=a", `no-healthy-server attention: tcp://10.9.0.100:80: all 2 servers fail their checks; the checks are ignored; repair the servers, such as 10.9.0.21:80, which is down: a; see: ipvs-ha health tcp://10.9.0.100:80
servers-down note: 10.9.0.22:80 is down: a; see: ipvs-ha health`},
		{"the same in the other order", web + destinations(22, 23) + "}, " + mail + destinations(21, 22) + "}", "21=a 22=a", `no-healthy-server attention: tcp://10.9.0.101:80: all 2 servers fail their checks; the checks are ignored; repair the servers, such as 10.9.0.21:80, which is down: a; see: ipvs-ha health tcp://10.9.0.101:80
servers-down note: 10.9.0.22:80 is down: a; see: ipvs-ha health`},
		{"never open", web + "health: {fail_open: never}, " + destinations(21) + "}", "21=a", "no-healthy-server attention: tcp://10.9.0.100:80: the only server fails its checks; no server gets new connections; repair the servers, such as 10.9.0.21:80, which is down: a; see: ipvs-ha health tcp://10.9.0.100:80"},
		{"two services all down", web + destinations(21, 22) + "}, " + mail + destinations(21, 22) + "}", "21=a 22=a", "no-healthy-server attention: tcp://10.9.0.100:80 (and 1 more): no server passes its checks; the checks are ignored; see: ipvs-ha health"},
		{"a backup serves", web + spare, "21=a 22=a", "no-healthy-server attention: tcp://10.9.0.100:80: all 2 servers fail their checks; the backups serve; repair the servers, such as 10.9.0.21:80, which is down: a; see: ipvs-ha health tcp://10.9.0.100:80"},
		{"below the quorum", web + "health: {quorum: 2}, " + spare, "21=a", "few-healthy-servers attention: tcp://10.9.0.100:80: too few servers pass their checks: 1 of 2; the backups serve; repair the servers, such as 10.9.0.21:80, which is down: a; see: ipvs-ha health tcp://10.9.0.100:80"},
		{"below the quorum without backups", web + "health: {quorum: 2}, " + destinations(21, 22) + "}", "21=a", "few-healthy-servers attention: tcp://10.9.0.100:80: too few servers pass their checks: 1 of 2; repair the servers, such as 10.9.0.21:80, which is down: a; see: ipvs-ha health tcp://10.9.0.100:80"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s := newWard(t, "checks: {tcp: {tcp: {}}}\nservices: ["+tt.services+"]").probe(tt.sick)
			if diff := cmp.Diff(tt.want, serverFaults(s)); diff != "" {
				t.Errorf("(-want +got)\n%s", diff)
			}
		})
	}
}

// serverFaults returns the faults of s as status lists them.
func serverFaults(s *survey) string {
	var lines []string
	for _, found := range s.faults {
		f := reply.Lasting(found, time.Unix(1_000_000, 0), true)
		lines = append(lines, f.Code+" "+string(f.Severity)+": "+f.String())
	}
	return strings.Join(lines, "\n")
}

// TestBrokenCheckInStatus: after an edit no server passes the check, and none is taken out of service.
func TestBrokenCheckInStatus(t *testing.T) {
	const table = "checks: {web: {http: {path: %s}}}\nservices: [{service: \"tcp://10.9.0.100:80\", checks: [web], %s}]"
	w := newWard(t, fmt.Sprintf(table, "/", destinations(21, 22)))
	w.probe("")
	w.apply(fmt.Sprintf(table, "/typo", destinations(21, 22)))
	s := w.probe("21=404 22=404")
	s.faults = append(s.faults, checkFaults(w.judge.Withheld(), health.Status{Stretch: 1})...)
	want := "check-ignored attention: check web has failed everywhere since it was changed (404); its failures do not count; correct it; to try it: ipvs-ha check web ADDRESS:PORT"
	if got := serverFaults(s); got != want || len(s.down) > 0 {
		t.Errorf("%s\nwant\n%s", got, want)
	}
}

// TestFaultsOfChecks: a cause on this host needs attention if it persists. Until then the last results are good
// enough.
func TestFaultsOfChecks(t *testing.T) {
	faults := checkFaults(nil, health.Status{Stretch: 1.5, Missing: []health.Missing{{Reason: "the checker is not running; start it", Targets: 3}}})
	s := &survey{faults: faults}
	for _, lasted := range []time.Duration{time.Second, time.Hour} {
		for i := range s.faults {
			s.faults[i].Since = time.Unix(1_000_000, 0).Add(-lasted)
		}
		severity := map[time.Duration]string{time.Second: "note", time.Hour: "attention"}[lasted]
		want := "no-check-result " + severity + ": health checks have no result: the checker is not running; start it; see: ipvs-ha health\n" +
			"checks-late note: this host is overloaded, and health checks run less often than configured; give this host more processor time, or the checks longer intervals"
		if diff := cmp.Diff(want, serverFaults(s)); diff != "" {
			t.Errorf("after %v (-want +got)\n%s", lasted, diff)
		}
	}
}

// TestSuspects: a standby suspects itself only where the active director's verdict is better.
func TestSuspects(t *testing.T) {
	s := newWard(t, "checks: {tcp: {tcp: {}}, ping: {ping: {}}}\nservices: [{service: \"tcp://10.9.0.100:80\", checks: [tcp, ping], "+destinations(21, 22, 23)+"}]").probe("21=a 22=a")
	known := ipvs.Verdicts{}.With(ipvs.ServiceVerdict{Key: ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort("10.9.0.100:80")), Verdict: ipvs.Verdict{
		Shares: []ipvs.Share{{Address: netip.MustParseAddrPort("10.9.0.22:80")}},
	}})
	servers, targets := s.suspects(s.down, known)
	if want := []netip.AddrPort{netip.MustParseAddrPort("10.9.0.21:80")}; !slices.Equal(servers, want) || len(targets) != 1 || targets[0].Address.Addr() != want[0].Addr() {
		t.Errorf("%v: %v, want %v", servers, targets, want)
	}
}
