package impact_test

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func parsedTable(t *testing.T, text string) ipvs.Table {
	t.Helper()
	doc, err := configs.ParseTable([]byte(text), "table")
	if err != nil {
		t.Fatal(err)
	}
	table, err := doc.Table()
	if err != nil {
		t.Fatal(err)
	}
	return table
}

func allNew(t *testing.T, text string) impact.NewServers {
	t.Helper()
	return impact.FindNewServers(ipvs.Table{}, impact.TableOnly(parsedTable(t, text)))
}

// failAll gives each trial an outcome of that kind, and returns the warnings as lines.
func failAll(n impact.NewServers, kind impact.OutcomeKind) (lines []string) {
	var outcomes []impact.Outcome
	for _, trial := range n.Trials {
		at := netip.AddrPortFrom(trial.Service.Addr, trial.Service.Port)
		outcomes = append(outcomes, impact.Outcome{Kind: kind, At: at, Message: fmt.Sprint("not at ", at), Remedy: fmt.Sprint("add ", at.Addr(), " to lo")})
	}
	for _, w := range n.Warnings(outcomes) {
		lines = append(lines, w.Code+": "+w.Message)
	}
	return lines
}

// twoTables is a state whose kernels may differ from the operator's table.
type twoTables struct {
	written   ipvs.Table
	effective ipvs.Effective
}

func (s twoTables) Table() ipvs.Table         { return s.written }
func (s twoTables) Effective() ipvs.Effective { return s.effective }

// The kernels have a deleted server within its delay, and lack an idle backup of a UDP service.
func TestTheOperatorsTableSaysWhatIsNew(t *testing.T) {
	with := func(servers string) ipvs.Table {
		return parsedTable(t, `services: [{service: "udp://10.9.0.100:53", delete_delay: 5m, destinations: [`+servers+`]}]`)
	}
	before, after := with("10.9.0.1"), with("10.9.0.1, {address: 10.9.0.3, backup: true}")
	effective := ipvs.Effective{}.WithTable(with("10.9.0.1, 10.9.0.2")).WithTable(before).WithTable(after)

	got := fmt.Sprint(impact.FindNewServers(before, twoTables{after, effective}).Trials)
	if want := "[{udp://10.9.0.100:53 10.9.0.3:53 droute}]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestWhichServersAreNew(t *testing.T) {
	before := parsedTable(t, `services:
  - {service: "tcp://10.9.0.100:80", destinations: [10.9.0.1, 10.9.0.2, {address: 10.9.0.3, forward: masq}]}
  - {service: "tcp://10.9.0.101:80,443", destinations: [10.9.0.1]}`)
	after := parsedTable(t, `services:
  - {service: "tcp://10.9.0.100:80", destinations: [{address: 10.9.0.1, weight: 5}, {address: 10.9.0.2, forward: tunnel}, 10.9.0.3, 10.9.0.4, {address: 10.9.0.5, forward: masq}]}
  - {service: "tcp://10.9.0.101:80,443,444", destinations: [10.9.0.1]}
  - {service: "fwmark://7", destinations: ["10.9.0.6:0"]}`)

	got := fmt.Sprint(impact.FindNewServers(before, impact.TableOnly(after)).Trials)
	if want := "[{tcp://10.9.0.100:80 10.9.0.2:80 tunnel} {tcp://10.9.0.100:80 10.9.0.3:80 droute} {tcp://10.9.0.100:80 10.9.0.4:80 droute}]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestALargeChangeTriesEachHostAndVIPFirst(t *testing.T) {
	var table strings.Builder
	table.WriteString("services:\n")
	for port := range 2000 {
		fmt.Fprintf(&table, "  - {service: \"tcp://10.9.0.100:%d\", destinations: [10.9.0.21]}\n", port+1)
	}
	table.WriteString(`  - {service: "tcp://10.9.0.101:9000", destinations: [10.9.0.21, 10.9.0.22]}`)

	n := allNew(t, table.String())
	first := "[{tcp://10.9.0.100:1 10.9.0.21:1 droute} {tcp://10.9.0.101:9000 10.9.0.22:9000 droute} {tcp://10.9.0.101:9000 10.9.0.21:9000 droute}]"
	if got := fmt.Sprint(n.Trials[:3]); len(n.Trials) != impact.MaxTrials || got != first {
		t.Errorf("%d trials, first %s", len(n.Trials), got)
	}
	if lines := failAll(n, impact.Unprepared); len(lines) != 2 || len(lines[0]) > 400 {
		t.Errorf("want two short warnings, got %q", lines)
	}
}

func TestManyFailingMachinesGetFewWarnings(t *testing.T) {
	var servers []string
	for i := range 1000 {
		servers = append(servers, fmt.Sprintf("10.8.%d.%d", i/250, i%250+1))
	}
	n := allNew(t, `services: [{service: "tcp://10.9.0.100:80", destinations: [`+strings.Join(servers, ",")+`]}]`)
	if lines := failAll(n, impact.Unprepared); len(lines) != 21 || !strings.Contains(lines[20], "at least 236") {
		t.Errorf("got %q", lines)
	}
}

func TestOneWarningForEachMachine(t *testing.T) {
	got := failAll(allNew(t, `services:
  - {service: "tcp://10.9.0.100:80", destinations: [{address: 10.9.0.21, name: rs1}, 10.9.0.22]}
  - {service: "udp://10.9.0.100:53", destinations: [10.9.0.21, 10.9.0.22]}
  - {service: "tcp://[2001:db8::100]:80", destinations: [{address: "2001:db8::21", name: rs1}]}`), impact.Unprepared)
	want := []string{
		"server-setup: server rs1 (10.9.0.21:80, [2001:db8::21]:80, 10.9.0.21:53): not at 10.9.0.100:80, [2001:db8::100]:80, 10.9.0.100:53; add 10.9.0.100, 2001:db8::100 to lo",
		"server-setup: server 10.9.0.22:80, 10.9.0.22:53: not at 10.9.0.100:80, 10.9.0.100:53; add 10.9.0.100 to lo",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q\nwant %q", got, want)
	}
}

func TestWhichOutcomesGetAWarning(t *testing.T) {
	const plain = `services: [{service: "tcp://10.9.0.100:80", destinations: [10.8.0.21]}]`
	checked := strings.Replace(plain, "destinations", "checks: [tcp], destinations", 1)
	weightless := strings.Replace(plain, "10.8.0.21", "{address: 10.8.0.21, weight: 0}", 1)
	for name, c := range map[string]struct {
		table   string
		drained bool
		kind    impact.OutcomeKind
		code    string
	}{
		"it works":               {plain, false, "", ""},
		"a kind of later times":  {plain, false, "other", ""},
		"unprepared, checked":    {checked, false, impact.Unprepared, impact.ServerSetup},
		"unprepared, weightless": {weightless, false, impact.Unprepared, impact.ServerSetup},
		"unprepared, drained":    {plain, true, impact.Unprepared, impact.ServerSetup},
		"closed":                 {plain, false, impact.Closed, impact.ServerSetup},
		"closed, checked":        {checked, false, impact.Closed, ""},
		"vacant":                 {plain, false, impact.Vacant, impact.Unchecked},
		"vacant, weightless":     {weightless, false, impact.Vacant, ""},
		"vacant, drained":        {plain, true, impact.Vacant, ""},
		"vacant, a VIP":          {"vips: [10.9.0.100, 10.8.0.21]\n" + plain, false, impact.Vacant, ""},
		"unrouted":               {plain, false, impact.Unrouted, impact.ServerSetup},
		"in a VIP's subnet":      {"vips: [10.9.0.100, 10.8.0.1/24]\n" + plain, false, impact.Unrouted, ""},
		"a VIP has routes":       {"vips: [{address: 10.9.0.100, routes: [{to: 10.8.0.0/24}]}]\n" + plain, false, impact.Unrouted, ""},
	} {
		table := parsedTable(t, c.table)
		after := ipvs.Effective{}.WithTable(table)
		if c.drained {
			drains, err := ipvs.DrainsOf(ipvs.Drain{Address: netip.MustParseAddr("10.8.0.21")})
			if err != nil {
				t.Fatal(err)
			}
			after = after.WithDrains(drains)
		}
		lines := failAll(impact.FindNewServers(ipvs.Table{}, twoTables{table, after}), c.kind)
		if code, _, _ := strings.Cut(strings.Join(lines, ""), ":"); code != c.code {
			t.Errorf("%s: got %q, want the code %q", name, lines, c.code)
		}
	}
}
