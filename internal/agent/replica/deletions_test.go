package replica_test

import (
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica/census"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica/nodetest"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A director of askedCluster is the owner or not, knows of clients or not, or fails.
type askedDirector struct {
	carries, clients bool
	err              error
}

// askedCluster returns a cluster with that table, whose directors give those answers for every service.
func askedCluster(t *testing.T, table string, directors map[string]askedDirector) *nodetest.Node {
	node := nodetest.New(func(id, method string, body []byte) ([]byte, error) {
		if method != peers.Clients {
			return []byte("{}"), nil
		}

		var cutoffs []impact.Cutoff
		if err := json.Unmarshal(body, &cutoffs); err != nil || directors[id].err != nil {
			return nil, directors[id].err
		}
		var answer census.Clients
		for i := range cutoffs {
			if directors[id].carries {
				answer.Carried = append(answer.Carried, i)
			}
			if directors[id].clients {
				answer.Lost = append(answer.Lost, i)
			}
		}
		return json.Marshal(answer)
	})
	node.Elect("d1", "d2")
	node.Apply(t, table)
	return node
}

func servicesAt(keys ...string) string {
	var list []string
	for _, key := range keys {
		list = append(list, fmt.Sprintf("{service: '%s', destinations: [10.8.0.21]}", key))
	}
	return "services: [" + strings.Join(list, ", ") + "]\n"
}

// wantRefusal applies files as JSON, as the command does. If says is not empty, the plan must warn of it, and the write
// must need exactly that allowance.
func wantRefusal(t *testing.T, node *nodetest.Node, says string, allowance int, files ...string) {
	t.Helper()
	var parts []configs.TableFile
	for _, text := range files {
		parts = append(parts, configs.TableFile{Name: "table", Data: []byte(text)})
	}
	parsed, err := configs.ParseTables(parts...)
	if err != nil {
		t.Fatal(err)
	}
	var doc ipvs.Document
	if sent, err := json.Marshal(parsed); err != nil || json.Unmarshal(sent, &doc) != nil {
		t.Fatal(string(sent), err)
	}

	plan, err := node.Replica.Plan(t.Context(), api.Proposal{Replace: &doc})
	warnings := slices.DeleteFunc(plan.Warnings, func(w api.Warning) bool { return w.Code != impact.MissingKey && w.Code != impact.HasClients })
	if err != nil || !strings.Contains(fmt.Sprint(warnings), says) || says == "" && len(warnings) > 0 {
		t.Errorf("the plan warns of %v, %v; want %q", warnings, err, says)
	}

	write := func(allowed *int) error {
		_, err := node.Replica.Write(t.Context(), api.Write{ID: api.NewID(), Replace: &doc, Wait: api.WaitNone, Force: true, AllowDeletes: allowed})
		return err
	}
	var allowed *int
	if says != "" {
		if err := write(nil); api.KindOf(err) != api.Refused || !strings.Contains(err.Error(), says) || !strings.Contains(err.Error(), impact.AllowanceHint(allowance)) {
			t.Fatalf("%v; want a refusal with %q and an allowance of %d", err, says, allowance)
		}
		if err := write(new(allowance - 1)); api.KindOf(err) != api.Refused {
			t.Fatalf("with too small an allowance: %v", err)
		}
		allowed = &allowance
	}
	if err := write(allowed); err != nil {
		t.Error(err)
	}
}

func TestFileThatLacksAKey(t *testing.T) {
	const (
		listed = "vips: [{address: 10.9.0.99}, {address: 10.9.0.100}]\n"
		routed = "vips: [{address: 10.9.0.100, routes: [{to: 10.7.0.0/16, via: 10.9.0.1}]}]\n"
		group  = "groups: {db: {vips: [10.9.0.100]}}\n"
		edge   = "groups: {edge: {vips: [192.0.2.6, 192.0.2.7], everywhere: true}}\n"
		pool   = "services: [{service: 'tcp://10.9.0.100:80', snat: [10.9.0.99], destinations: [10.8.0.21]}]\n"
	)
	web, other := servicesAt(busyWeb), servicesAt("tcp://10.9.0.101:80")
	for name, tt := range map[string]struct {
		before    string
		files     []string
		says      string
		allowance int
	}{
		"a program's VIP":          {listed + web, []string{web}, "lacks the key vips, so it would remove the VIP 10.9.0.99;", 1},
		"in several files":         {listed + web, []string{web, other}, "the VIP 10.9.0.99;", 1},
		"routes":                   {routed + web, []string{web}, "the routes, rules and network of the VIP 10.9.0.100", 1},
		"a group whose VIP stays":  {group + web, []string{web}, "lacks the key groups, so it would remove the group db", 1},
		"a group with its service": {group + web, []string{other}, "the group db", 1},
		"an anycast group":         {edge + web, []string{"vips: auto\n" + web}, "the group edge", 2},
		"a VIP with its service":   {routed + web, []string{other}, "", 0},
		"a source with its user":   {listed + pool, []string{other}, "", 0},
		"a plain VIP stays":        {"vips: [{address: 10.9.0.100/24}]\n" + web, []string{web}, "", 0},
		"auto":                     {listed + web, []string{"vips: auto\n" + web}, "", 0},
		"an empty list":            {listed + web, []string{"vips: []\n" + web}, "", 0},
		"no groups":                {edge + web, []string{"groups: {}\n" + web}, "", 0},
		"no groups in one file":    {edge + web, []string{web, "groups: {}\n" + other}, "", 0},
	} {
		t.Run(name, func(t *testing.T) {
			wantRefusal(t, askedCluster(t, tt.before, nil), tt.says, tt.allowance, tt.files...)
		})
	}
}

func TestFileThatLosesClients(t *testing.T) {
	const (
		list     = "tcp://10.9.0.100:80,443"
		takes    = ": the new table would take the service away from its clients of the last minute"
		takesOne = ": the new table would take a port away from its clients"
		second   = "{service: 'tcp://10.9.0.100:81', destinations: [10.8.0.21]}"
	)
	web := servicesAt(busyWeb)
	for name, tt := range map[string]struct{ before, after, says string }{
		"a typo":              {web, servicesAt("tcp://10.9.0.101:80"), "service " + busyWeb + takes},
		"another protocol":    {servicesAt("udp://10.9.0.100:80"), web, "udp://10.9.0.100:80" + takes},
		"a mark":              {servicesAt("fwmark://1"), servicesAt("fwmark://2"), "fwmark://1" + takes},
		"a port of a list":    {servicesAt(list), servicesAt("tcp://10.9.0.100:80,444"), list + takesOne},
		"UDP of a list":       {servicesAt("tcp+udp://10.9.0.100:80,443"), servicesAt(list), takesOne},
		"its servers":         {servicesAt(busyWeb, "tcp://10.9.0.100:81"), "services: [{service: '" + busyWeb + "'}, " + second + "]", busyWeb + takes},
		"an empty taker":      {web, "services: [{service: 'tcp://10.9.0.100:80,443'}, " + second + "]", busyWeb + takes},
		"its VIP":             {web, "vips: [{address: 10.9.0.101}]\n" + web, busyWeb + takes},
		"a list takes it":     {web, servicesAt(list), ""},
		"services take ports": {servicesAt(list), servicesAt(busyWeb, "tcp://10.9.0.100:443"), ""},
		"a list grows":        {servicesAt(list), servicesAt("tcp+udp://10.9.0.100:70-90,443"), ""},
		"all VIPs":            {web, "vips: []\n" + web, busyWeb + takes},
	} {
		t.Run(name, func(t *testing.T) {
			wantRefusal(t, askedCluster(t, tt.before, map[string]askedDirector{"d2": {carries: true, clients: true}}), tt.says, 1, tt.after)
			wantRefusal(t, askedCluster(t, tt.before, map[string]askedDirector{"d2": {carries: true}}), "", 0, tt.after)
		})
	}
}

func TestVIPThatIsAddedDuringAnApply(t *testing.T) {
	var many []string
	for port := range 3000 { // several log entries
		many = append(many, fmt.Sprint("tcp://10.9.0.100:", 80+port))
	}
	added := parseTable(t, "vips: [10.9.0.99, 10.9.0.100]\nservices: []").VIPs

	for name, tt := range map[string]struct {
		file    string
		allowed *int
		refused bool
	}{
		"no key":           {servicesAt(busyWeb), nil, true},
		"a large table":    {servicesAt(many...), nil, true},
		"no deletions":     {"vips: auto\n" + servicesAt(busyWeb), new(0), true},
		"within the limit": {servicesAt(busyWeb), new(1), false},
	} {
		t.Run(name, func(t *testing.T) {
			var node *nodetest.Node
			var interrupts atomic.Bool
			node = nodetest.New(func(_, method string, _ []byte) ([]byte, error) {
				if method == peers.Examine && interrupts.Swap(false) {
					edit := fsm.Command{ID: "vip", Request: fsm.Edit{{Op: ipvs.SetVIPs, VIPs: added}}}
					if _, _, err := node.Replica.Propose(t.Context(), edit); err != nil {
						t.Error(err)
					}
				}
				return []byte("{}"), nil
			})
			node.Elect("d1", "d2")

			interrupts.Store(true)
			_, err := node.Replica.Write(t.Context(), api.Write{ID: "file", Replace: parseTable(t, tt.file), Wait: api.WaitNone, AllowDeletes: tt.allowed})
			isRefused := api.KindOf(err) == api.Refused && strings.Contains(err.Error(), "10.9.0.99")
			if isKept := node.Replica.State().Table().ListsVIPs(); isRefused != tt.refused || isKept != tt.refused {
				t.Errorf("%v; the VIP is kept: %t", err, isKept)
			}
		})
	}
}

func parseTable(t *testing.T, text string) *ipvs.Document {
	doc, err := configs.ParseTable([]byte(text), "table")
	if err != nil {
		t.Fatal(err)
	}
	return &doc
}

func TestWhoKnowsOfClients(t *testing.T) {
	const (
		unsynced = "sync: {enabled: false}\n"
		anycast  = "groups: {edge: {vips: [10.9.0.100], everywhere: true}}\n"
	)
	owner, silent, old := askedDirector{carries: true}, askedDirector{err: io.EOF}, askedDirector{err: peers.Unknown(peers.Clients)}
	for name, tt := range map[string]struct {
		settings   string
		d1, d2, d3 askedDirector
		says       string
	}{
		"a former owner":            {d2: owner, d3: askedDirector{clients: true}, says: "away from its clients"},
		"a silent owner":            {d2: silent, says: "in the last minute is unknown (d2: EOF)"},
		"a silent standby":          {d2: owner, d3: silent},
		"it has sent no copies":     {settings: unsynced, d2: owner, d3: silent, says: "(d3: EOF)"},
		"its copies have ended":     {settings: "timeouts: {tcp_fin: 20s}\n", d2: owner, d3: silent, says: "(d3: EOF)"},
		"it is an anycast director": {settings: anycast, d2: owner, d3: silent, says: "(d3: EOF)"},
		"an old owner's copies":     {d1: askedDirector{clients: true}, d2: old, says: "away from its clients"},
		"an idle old owner":         {d2: old},
		"only old directors":        {d1: old, d2: old, d3: old, says: "(d2 runs an older release)"},
	} {
		t.Run(name, func(t *testing.T) {
			node := askedCluster(t, tt.settings+servicesAt(busyWeb), map[string]askedDirector{"d1": tt.d1, "d2": tt.d2, "d3": tt.d3})
			wantRefusal(t, node, tt.says, 1, tt.settings+servicesAt("tcp://10.9.0.100:81"))
		})
	}
}

func TestTheWaysBackNeedNoAllowance(t *testing.T) {
	node := askedCluster(t, servicesAt(busyWeb), map[string]askedDirector{"d2": {carries: true, clients: true}})
	archive := replica.NewArchive(node.Replica, "lb", [32]byte{})
	backup, err := archive.Backup(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	first := node.Replica.State().Revision()
	larger := "vips: [{address: 10.9.0.99}, {address: 10.9.0.100}]\ngroups: {edge: {vips: [192.0.2.6], everywhere: true}}\n" + servicesAt(busyWeb, "tcp://10.9.0.100:81")

	node.Apply(t, larger)
	if _, err := node.Replica.Write(t.Context(), api.Write{ID: api.NewID(), Rollback: &first, Wait: api.WaitNone}); err != nil {
		t.Errorf("rollback: %v", err)
	}

	node.Apply(t, larger)
	if _, err := archive.Restore(t.Context(), api.Write{ID: api.NewID(), Wait: api.WaitNone}, api.Restore{File: backup}); err != nil {
		t.Errorf("restore: %v", err)
	}
}
