package impact

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func table(t *testing.T, text string) ipvs.Table {
	t.Helper()
	doc, err := configs.ParseTable([]byte(text), "table")
	if err != nil {
		t.Fatal(err)
	}
	table, _ := doc.Table()
	return table
}

// state is a table in which 10.9.0.22:80 fails its checks.
type state struct{ table ipvs.Table }

func (s state) Table() ipvs.Table { return s.table }

func (s state) Effective() ipvs.Effective {
	return ipvs.Effective{}.WithTable(s.table).WithVerdicts(ipvs.ServiceVerdict{
		Key:     ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort("10.9.0.100:80")),
		Verdict: ipvs.Verdict{Shares: []ipvs.Share{{Address: netip.MustParseAddrPort("10.9.0.22:80")}}},
	})
}

func TestWarningsAboutServices(t *testing.T) {
	web := func(servers ...string) string {
		return `services: [{service: "tcp://10.9.0.100:80", checks: [tcp], destinations: [{` + strings.Join(servers, "}, {") + "}]}]"
	}
	const up, down, third = `address: "10.9.0.21:80"`, `address: "10.9.0.22:80"`, `address: "10.9.0.23:80"`
	const list, none, masq = "\nvips: [{address: 10.9.0.101}]", "services: []", ", forward: masq"
	const route = "routes: [{to: default, via: 10.9.0.1, table: 7}], "
	routed := func(keys string) string { return none + "\nvips: [{address: 10.9.0.100, " + keys + "}]" }
	half := func(table string) string {
		return strings.Replace(table, "checks:", "health: {fail_open: 50%}, checks:", 1)
	}
	for name, tt := range map[string]struct{ before, after, want string }{
		"weight 0":            {web(up, down), web(up+", weight: 0", down), "servers that fail their checks"},
		"deleted":             {web(up, down), web(down), "servers that fail their checks"},
		"the only one":        {web(up), web(up + ", weight: 0"), "new connections fail"},
		"a backup is left":    {web(up, third+", backup: true"), web(third + ", backup: true"), "except backups"},
		"another is left":     {web(up, third), web(third), ""},
		"failing open":        {half(web(up, down, third)), half(web(up, down)), "to the failed ones too"},
		"a lost route":        {routed(route), routed(""), "removes the route to default"},
		"another gateway":     {routed(route), routed(strings.Replace(route, ".1,", ".2,", 1)), ""},
		"moved behind a rule": {routed("routes: [{to: default, via: 10.9.0.1}]"), routed(route + "rules: [{from: 10.9.0.100, table: 7}]"), ""},
		"a lost rule":         {routed(route + "rules: [{from: 10.9.0.100, table: 7}]"), routed(route), "the last rule for table 7"},
		"gone with its VIP":   {routed(route), none, ""},
		"the dead one":        {web(up, down), web(up), ""},
		"no worse":            {web(down), web(down + ", weight: 2"), ""},
		"a second method":     {web(up + masq), web(up+masq, third), "10.9.0.23:80 uses droute, but the other servers use masq"},
		"all change":          {web(up + masq), web(up), ""},
		"outside the list":    {none + list, web(up) + list, "no director takes"},
		"auto to a list":      {web(up), web(up) + list, "no director takes"},
		"in the list":         {none, web(up) + "\nvips: [{address: 10.9.0.100/24}]", ""},
		"a migration":         {none, web(up) + "\nvips: []", ""},
	} {
		before := table(t, tt.before)
		got := Of(state{before}, state{before.Replace(table(t, tt.after))}).Warnings
		if len(got) != min(len(tt.want), 1) || !strings.Contains(fmt.Sprint(got), tt.want) {
			t.Errorf("%s: %v, want %q", name, got, tt.want)
		}
	}
}

func TestJudge(t *testing.T) {
	a := netip.MustParseAddr("10.9.0.100")
	listed, auto := table(t, "services: []\nvips: [{address: 10.9.0.100}]"), table(t, `services: [{service: "tcp://10.9.0.100:80"}]`)
	added, implied, kept := Ask(ipvs.Table{}, listed, false), Ask(ipvs.Table{}, auto, false), Ask(listed, listed, true)
	finds := func(f Finding) Member { return Member{Name: "d", Answer: Answer{a: f}} }
	able, unable, silent := finds(Finding{}), finds(Finding{Obstacle: "x"}), Member{Silent: "gone"}
	has, own := finds(Finding{Obstacle: "x", Present: true}), finds(Finding{Obstacle: "x", Present: true, Own: true})
	via := func(hop string) ipvs.Table {
		return table(t, "services: []\nvips: [{address: 10.9.0.100, routes: [{to: default, via: "+hop+"}]}]")
	}
	rerouted := Ask(via("10.9.0.1"), via("10.90.0.1"), false)
	refuses, unanswered := finds(Finding{Routing: "x"}), finds(Finding{Absent: a.Next()})
	abstains := finds(Finding{Obstacle: "x", Abstains: true})
	for name, tt := range map[string]struct {
		q       Question
		members []Member
		want    string // ! marks a warning that blocks
	}{
		"all can":                  {added, []Member{able, able, {Name: "witness"}}, ""},
		"it waits":                 {added, []Member{able, finds(Finding{Obstacle: "x", Present: true, Occupied: true})}, "in-use"},
		"leaves a stopped group":   {Ask(table(t, "services: []\ngroups: {g: {vips: [10.9.0.100], everywhere: true}}"), listed, false), []Member{able, silent}, "in-use unchecked"},
		"none can":                 {added, []Member{unable, unable, {Name: "witness"}}, "no-director!"},
		"a mistyped route":         {rerouted, []Member{refuses, refuses}, "no-route!"},
		"a mistyped first route":   {added, []Member{refuses}, "no-route"},
		"one refuses a route":      {rerouted, []Member{able, refuses}, "routing"},
		"no gateway":               {rerouted, []Member{unanswered, unanswered}, "no-gateway"},
		"a missed answer":          {rerouted, []Member{able, unanswered}, ""},
		"a diversion":              {rerouted, []Member{able, finds(Finding{Diverts: "x"})}, "diverts!"},
		"known oddities":           {kept, []Member{finds(Finding{Diverts: "x", Subnet: "x"})}, ""},
		"one can":                  {added, []Member{able, unable}, "few-directors"},
		"silence is no yes":        {added, []Member{unable, silent}, "no-director! unchecked"},
		"nobody answers":           {added, []Member{silent}, "unchecked"},
		"an old mistake":           {kept, []Member{unable}, "no-director"},
		"keepalived here":          {added, []Member{has}, "in-use"},
		"a director's address":     {implied, []Member{own, able}, "node-address!"},
		"a witness's address":      {added, []Member{able, {Name: "w", Address: a}}, "node-address!"},
		"a lone director's":        {implied, []Member{own}, "in-use"},
		"no interface, but a list": {added, []Member{abstains}, "no-director!"},
		"no interface, and auto":   {implied, []Member{abstains}, "no-vip"},
	} {
		var got []string
		for _, w := range tt.q.Judge(tt.members) {
			if w.Blocks {
				w.Code += "!"
			}
			got = append(got, w.Code)
		}
		if strings.Join(got, " ") != tt.want {
			t.Errorf("%s: %v, want %q", name, got, tt.want)
		}
	}
}

func TestManyVIPsGiveFewWarnings(t *testing.T) {
	var services []ipvs.Service
	answer := Answer{}
	for a := netip.MustParseAddr("10.9.0.1"); len(services) < maxExamined+10; a = a.Next() {
		services = append(services, ipvs.Service{Key: ipvs.ServiceAt(ipvs.TCP, netip.AddrPortFrom(a, 80))})
		answer[a] = Finding{Rival: a.String()}
	}
	got := Ask(ipvs.Table{}, ipvs.TableOf(services...), true).Judge([]Member{{Answer: answer}})
	if len(got) != maxCauses+2 || !strings.Contains(got[len(got)-1].Message, "and 2 more: not checked") {
		t.Errorf("%d warnings: %v", len(got), got)
	}
}
