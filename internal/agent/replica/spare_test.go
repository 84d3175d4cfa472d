package replica_test

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica/census"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica/nodetest"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/feature"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A site has one checked service.
type site struct {
	*nodetest.Node
	t         *testing.T
	key, keys string
	count     census.Counts   // of each server
	result    api.WriteResult // of the last table
}

// onSite runs steps, which are separated by commas, and returns the site. The steps are:
//
//	1 2*0 3b      the table has these servers; the second has weight 0, and the third is a backup
//	now 1, ipvsadm 1, confirm 1
//	              the same with --now, from ipvsadm, or with --confirm 1m
//	key K, keys K the service's key, and its further settings, in the next tables
//	fail 1 2      the servers that fail their checks
//	drain 1, undrain 1, rollback, wait 5m
//	idle, brief, flows
//	              in place of four open connections, each server has none, only closed ones, or four UDP flows
//	old, upgraded d3 runs the previous release, or this one
//	watch         the agent notes when servers arrive; without this step, it has just started
func onSite(t *testing.T, steps string) *site {
	s := &site{t: t, key: busyWeb, count: census.Counts{Ordinary: api.Connections{Open: 4}, Established: true}}
	s.Node = nodetest.New(s.answer)
	s.Elect("d1", "d1")
	for step := range strings.SplitSeq(steps, ",") {
		s.run(strings.TrimSpace(step))
		synctest.Wait()
		time.Sleep(time.Second)
	}
	return s
}

func (s *site) answer(_, method string, body []byte) ([]byte, error) {
	if method != peers.Census {
		return []byte("{}"), nil
	}
	var targets []ipvs.Target
	if err := json.Unmarshal(body, &targets); err != nil {
		return nil, err
	}
	return json.Marshal(slices.Repeat([]census.Counts{s.count}, len(targets)))
}

func serverAt(last string) netip.AddrPort { return netip.MustParseAddrPort("10.8.0." + last + ":80") }

func (s *site) run(step string) {
	verb, rest, _ := strings.Cut(step, " ")
	switch verb {
	case "key":
		s.key = strings.ReplaceAll(rest, ";", ",")
	case "keys":
		s.keys = rest
	case "idle":
		s.count = census.Counts{}
	case "brief":
		s.count = census.Counts{Expected: true}
	case "flows":
		s.count.Established = false
	case "old":
		s.SetLevel("d3", feature.PreviousLevel)
	case "upgraded":
		s.SetLevel("d3", feature.MaxLevel)
	case "watch":
		go func() { _ = s.Replica.WatchServers(s.t.Context()) }()
	case "wait":
		d, _ := time.ParseDuration(rest)
		time.Sleep(d)
	case "fail":
		verdict := ipvs.ServiceVerdict{Key: slices.Collect(s.Replica.State().Table().Services())[0].Key}
		for last := range strings.FieldsSeq(rest) {
			verdict.Shares = append(verdict.Shares, ipvs.Share{Address: serverAt(last)})
		}
		s.propose(fsm.Report{Term: 1, Services: []ipvs.ServiceVerdict{verdict}})
	case "drain":
		s.propose(fsm.DrainServers{Add: []ipvs.Drain{{Address: serverAt(rest).Addr()}}})
	case "undrain":
		s.propose(fsm.DrainServers{Remove: []ipvs.Target{{Address: serverAt(rest).Addr()}}})
	case "rollback":
		history := s.Replica.State().History()
		s.write(api.Write{Rollback: &history[len(history)-2].Number})
	case "now":
		s.replace(rest, api.Write{Cut: api.CutNow})
	case "ipvsadm":
		s.replace(rest, api.Write{Cut: api.CutUnlessWritten})
	case "confirm":
		go func() { _ = s.Replica.UndoUnconfirmed(s.t.Context(), s.Events) }()
		s.replace(rest, api.Write{Confirm: 60})
	default:
		s.replace(step, api.Write{})
	}
}

func (s *site) propose(r fsm.Request) {
	if _, _, err := s.Replica.Propose(s.t.Context(), fsm.Command{ID: api.NewID(), Request: r}); err != nil {
		s.t.Fatal(err)
	}
}

// replace also requires that the plan foresees the result.
func (s *site) replace(servers string, w api.Write) {
	var list []string
	for word := range strings.FieldsSeq(servers) {
		word, backup := strings.CutSuffix(word, "b")
		last, weight, _ := strings.Cut(word+"*1", "*")
		list = append(list, fmt.Sprintf("{address: 10.8.0.%s, weight: %c, backup: %v}", last, weight[0], backup))
	}
	settings := fmt.Sprintf("checks: [ping], destinations: [%s], %s", strings.Join(list, ", "), s.keys)
	doc, err := configs.ParseTable([]byte(oneService(s.key, settings)), "table")
	if err != nil {
		s.t.Fatal(err)
	}

	plan, err := s.Replica.Plan(s.t.Context(), api.Proposal{Replace: &doc, Cut: w.Cut})
	planned := broken(s.t, plan.Warnings, err)
	w.Replace = &doc
	s.write(w)
	if !slices.Equal(plan.Leaving, s.result.Leaving) || planned != broken(s.t, s.result.Warnings, nil) {
		s.t.Errorf("planned %+v, but got %+v", plan, s.result)
	}
}

func (s *site) write(w api.Write) {
	w.ID, w.Wait, w.AllowDeletes = api.NewID(), api.WaitNone, new(10)
	var err error
	if s.result, err = s.Replica.Write(s.t.Context(), w); err != nil {
		s.t.Fatal(err)
	}
}

// delays returns a text such as "2:5m" for the deleted servers that the kernels still have.
func (s *site) delays() string {
	var list []string
	for _, one := range s.Replica.State().Effective().Drains().Deleted() {
		list = append(list, fmt.Sprint(one.Destination.Addr.Addr().As4()[3], ":", one.Delay))
	}
	return strings.Join(list, " ")
}

func TestDefaultDelay(t *testing.T) {
	const replaced = "no other server of its service has served"
	// A want without a colon is a part of the warning about a server that gets no delay.
	for steps, want := range map[string]string{
		"watch, 1 2 3, 1 2":                      "3:5m",
		"watch, 1 2 3, 2":                        "1:5m 3:5m",
		"watch, 1, 1 2, rollback":                "2:5m",
		"watch, 1, 1 2b, 1":                      "2:5m",
		"watch, 1 2, drain 2, 1":                 "2:5m",
		"watch, 1, 1 2, wait 5m, 2":              "1:5m",
		"watch, 1 2, fail 1, fail, 1":            "2:5m",
		"watch, 1 2, wait 1h, fail 1 2, fail, 1": "2:5m",
		"watch, key tcp://10.9.0.100:80;81, 1 2, key tcp://10.9.0.100:80;82, 1": "2:5m",
		"watch, key tcp+udp://10.9.0.100:80, 1 2, 1":                            "2:5m",
		"1 2, 1": "2:5m",

		// The switchover of a database.
		"watch, 1, wait 1h, 2":                    replaced,
		"watch, 1, 1 2, 2":                        replaced,
		"watch, 1, wait 1h, 1 2, wait 4m50s, 2":   replaced,
		"watch, 1 2*0, wait 1h, 2":                replaced,
		"watch, 1 2*0, wait 1h, 1 2, 2":           replaced,
		"watch, 1 2b, wait 1h, 2b":                replaced,
		"watch, 1 2b, wait 1h, 1 2, 2":            replaced,
		"watch, 1 2, drain 2, wait 1h, 2":         replaced,
		"watch, 1 2, drain 2, undrain 2, 2":       replaced,
		"watch, 1 2, fail 2, wait 1h, 2":          replaced,
		"watch, 1 2, fail 2, wait 1h, fail, 2":    replaced,
		"watch, 1, wait 1h, 1 2, fail 1, fail, 2": replaced,
		"watch, 1 2, wait 1h, 2*0 3":              replaced,
		"1, wait 1h, 1 2, 2":                      replaced,
		"watch, key tcp://10.9.0.100:80;81, 1, 1 2, key tcp://10.9.0.100:80;82, 1 2, 2": replaced,

		"watch, 1 2, fail 2, 1":                                             "it fails its health checks",
		"watch, keys health: {when_down: remove}, 1 2, 1":                   "when_down",
		"watch, keys scheduler: dh, 1 2, 1":                                 "scheduler dh",
		"watch, old, 1 2, 1":                                                "a member may still run 0.8.0",
		"watch, key udp://10.9.0.100:80, 1 2, 1":                            "4 UDP flows",
		"watch, keys delete_delay: 0, 1 2, 1":                               "breaks 4",
		"watch, keys delete_delay: off, 1 2, 1":                             "breaks 4",
		"watch, 1 2, now 1":                                                 "breaks 4",
		"watch, keys delete_delay: 1h, 1 2, now 1":                          "breaks 4",
		"watch, 1 2, ipvsadm 1":                                             "breaks 4",
		"watch, keys delete_delay: 1h, 1 2, ipvsadm 1":                      "2:1h",
		"watch, keys delete_delay: 1h, 1 2 3, 1 2, now 1":                   "3:1h",
		"watch, keys delete_delay: 1h, 1, 2":                                "1:1h",
		"watch, key tcp+udp://10.9.0.100:80, 1 2 3, 1 2, 1 2 3, flows, 1 2": "UDP flows",
	} {
		t.Run(steps, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := onSite(t, steps)
				got, warning := s.delays(), broken(t, s.result.Warnings, nil)
				if strings.Contains(want, ":") && got != want {
					t.Errorf("the delays are %q, want %q; %s", got, want, warning)
				}
				if !strings.Contains(want, ":") && (got != "" || !strings.Contains(warning, want)) {
					t.Errorf("the delays are %q, and the warning is %q; want none, and %q", got, warning, want)
				}
			})
		})
	}
}

func TestDefaultDelayRaisesTheLevelOnlyForConnections(t *testing.T) {
	for steps, want := range map[string]struct {
		delays string
		raised bool
	}{
		"1 2, 1":       {"2:5m", true},
		"1 2, idle, 1": {"", false},
		"1 2, now 1":   {"", false},
		"1, 2":         {"", false},
		"old, 1 2, 1":  {"", false},
		"key tcp+udp://10.9.0.100:80, 1 2, flows, 1": {"", false},
		"1 2 3, 1 2, idle, 1":                        {"3:5m", true},
		"1 2 3, 1 2, brief, 1":                       {"2:5m 3:5m", true},
		"1 2, brief, 1":                              {"", false},
		"1, confirm 1 2, wait 2m":                    {"", false},
		"1 3, 1, confirm 1 2, wait 2m":               {"2:5m 3:5m", true},
	} {
		t.Run(steps, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := onSite(t, steps)
				if raised := s.Replica.State().Level() > feature.PreviousLevel; s.delays() != want.delays || raised != want.raised {
					t.Errorf("the delays are %q at level %d, want %+v", s.delays(), s.Replica.State().Level(), want)
				}
			})
		})
	}
}

// The previous release accepts the key, so a file with it must apply during a rolling upgrade.
func TestNoDelayBesideThePreviousRelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := onSite(t, "old, keys delete_delay: 0, 1 2")
		warns := slices.ContainsFunc(s.result.Warnings, func(w api.Warning) bool { return strings.Contains(w.Message, "delete_delay: 0 is not stored") })
		if state := s.Replica.State(); !warns || state.Table().UsesNoDelay() || state.Level() > feature.PreviousLevel {
			t.Errorf("level %d, warnings %v", state.Level(), s.result.Warnings)
		}

		s.run("upgraded")
		s.run("1 2")
		if !s.Replica.State().Table().UsesNoDelay() {
			t.Error("the key is not stored after the upgrade")
		}
	})
}
