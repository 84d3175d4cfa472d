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
	for name, tt := range map[string]struct{ before, after, want string }{
		"weight 0":         {web(up, down), web(up+", weight: 0", down), "servers that fail their checks"},
		"deleted":          {web(up, down), web(down), "servers that fail their checks"},
		"the only one":     {web(up), web(up + ", weight: 0"), "new connections fail"},
		"a backup is left": {web(up, third+", backup: true"), web(third + ", backup: true"), "except backups"},
		"another is left":  {web(up, third), web(third), ""},
		"the dead one":     {web(up, down), web(up), ""},
		"no worse":         {web(down), web(down + ", weight: 2"), ""},
		"a second method":  {web(up + masq), web(up+masq, third), "10.9.0.23:80 uses droute, but the other servers use masq"},
		"all change":       {web(up + masq), web(up), ""},
		"outside the list": {none + list, web(up) + list, "no director takes"},
		"auto to a list":   {web(up), web(up) + list, "no director takes"},
		"in the list":      {none, web(up) + "\nvips: [{address: 10.9.0.100/24}]", ""},
		"a migration":      {none, web(up) + "\nvips: []", ""},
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
	abstains := finds(Finding{Obstacle: "x", Abstains: true})
	for name, tt := range map[string]struct {
		q       Question
		members []Member
		want    string // ! marks a warning that blocks
	}{
		"all can":                  {added, []Member{able, able, {Name: "witness"}}, ""},
		"none can":                 {added, []Member{unable, unable, {Name: "witness"}}, "no-director!"},
		"one can":                  {added, []Member{able, unable}, "few-directors"},
		"silence is no yes":        {added, []Member{unable, silent}, "no-director! unchecked"},
		"nobody answers":           {added, []Member{silent}, "unchecked"},
		"an old mistake":           {kept, []Member{unable}, "no-director"},
		"keepalived elsewhere":     {added, []Member{finds(Finding{Rival: "m"})}, "in-use"},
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
