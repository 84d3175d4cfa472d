package ipvs_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// inKernel returns the destinations of the operator's services, as a text like "10.8.0.1=0".
func inKernel(e ipvs.Effective) string {
	var list []string
	for s := range e.Table().Services() {
		for _, d := range s.Destinations {
			if !s.Key.IsInternal() {
				list = append(list, fmt.Sprintf("%s=%d", d.Addr.Addr(), d.Weight))
			}
		}
	}
	return strings.Join(list, " ")
}

func TestADeletedServerBesideOtherEdits(t *testing.T) {
	const (
		list   = `"service":"tcp://10.9.0.1:80,443","delete_delay":"5m"`
		direct = `,"destinations":[{"address":"10.8.0.1:0"}]`
		stays  = "10.8.0.1=0"
	)
	for name, tc := range map[string]struct{ settings, before, newSettings, after, want string }{
		"alone":               {"", list + direct, "", list, stays},
		"no key":              {"", `"service":"tcp://10.9.0.1:80,443"` + direct, "", `"service":"tcp://10.9.0.1:80,443"`, ""},
		"the key comes":       {"", `"service":"tcp://10.9.0.1:80,443"` + direct, "", list, stays},
		"the key goes":        {"", list + direct, "", `"service":"tcp://10.9.0.1:80,443"`, stays},
		"other ports":         {"", list + direct, "", `"service":"tcp://10.9.0.1:80,444"`, stays},
		"another service":     {"", list + direct, "", `"service":"tcp://10.9.0.2:80,443","delete_delay":"5m"`, ""},
		"dh":                  {"", list + direct, "", `"service":"tcp://10.9.0.1:80,443","scheduler":"dh"`, ""},
		"snat needs masq":     {"", list + direct, "", list + `,"snat":"auto"`, ""},
		"its check goes":      {`"checks":{"own":{"ping":{}}},`, list + `,"destinations":[{"address":"10.8.0.1:0","checks":["own"]}]`, "", list, stays},
		"sync is switched on": {`"sync":{"enabled":false},`, list + `,"destinations":[{"address":"[fd00::1]:0","forward":"tunnel"}]`, "", list, ""},
	} {
		document := func(settings, service string) ipvs.Table { return table(t, "{"+settings+`"services":[{`+service+"}]}") }
		before, after := document(tc.settings, tc.before), document(tc.newSettings, tc.after)
		steps := [][]ipvs.Table{{before, after}}
		if strings.Contains(tc.before, "delete_delay") {
			steps = append(steps, []ipvs.Table{before, document(tc.settings, list), after})
		}
		for _, tables := range steps {
			var e ipvs.Effective
			var written ipvs.Table
			for _, next := range tables {
				written = written.Replace(next)
				e = e.WithTable(written)
			}
			if _, err := e.Merged().Document().Table(); inKernel(e) != tc.want || err != nil {
				t.Errorf("%s, with %d tables: %q, want %q; the merged table: %v", name, len(tables), inKernel(e), tc.want, err)
			}
		}
	}
}

// A node that has read a snapshot must get the same tables as one that has followed every change.
func TestDeletedServersDoNotDependOnTheWay(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	pick := func(words ...string) string { return words[random.IntN(len(words))] }
	var e ipvs.Effective
	var written ipvs.Table
	services, seen := make([]string, 3), 0
	for step := range 1000 {
		n := random.IntN(len(services))
		key, port := fmt.Sprintf(`"udp://10.9.0.%d:53","checks":[%s]`, n+1, pick("", `"path"`)), 53
		if n == 0 {
			key, port = pick(`"tcp://10.9.0.1:80,443"`, `"tcp://10.9.0.1:80,444"`, `"tcp://10.9.0.1:81,444"`), 0
		}
		var servers []string
		for _, last := range random.Perm(4)[:random.IntN(4)] {
			servers = append(servers, fmt.Sprintf(`{"address":"10.8.0.%d:%d"}`, last+1, port))
		}
		services[n] = fmt.Sprintf(`{"service":%s,"delete_delay":%s,"destinations":[%s]}`, key, pick("0", "9"), strings.Join(servers, ","))
		present := slices.DeleteFunc(slices.Clone(services), func(s string) bool { return s == "" || random.IntN(20) == 0 })
		written = written.Replace(table(t, `{"checks":{"path":{"tcp":{},"through":"service"}},"services":[`+strings.Join(present, ",")+"]}"))
		e = e.WithTableAt(written, time.Unix(int64(step), 0))
		age := random.IntN(10)
		e = e.WithEnded(slices.DeleteFunc(e.Drains().Countdowns(), func(c ipvs.Countdown) bool { return step-int(c.Since.Unix()) < age })...)

		deleted := e.Drains().Deleted()
		seen += len(deleted)
		fresh, err := ipvs.Effective{}.WithTable(written).WithDeleted(deleted...)
		if err != nil || !fresh.Table().Equal(e.Table()) || !fresh.Merged().Equal(e.Merged()) || e.Merged().Destinations() != written.Destinations()+len(deleted) {
			t.Fatalf("step %d: %s, but from scratch %s: %v", step, inKernel(e), inKernel(fresh), err)
		}
	}
	if seen == 0 {
		t.Error("no server was ever kept")
	}
}

func TestTheOldestDeletedServerMakesRoom(t *testing.T) {
	with := func(few, many int) ipvs.Table {
		var services []ipvs.Service
		for i, count := range []int{many, few} {
			s := ipvs.Service{Key: benchKey(i), DeleteDelay: 300}
			for n := range count {
				s.Destinations = append(s.Destinations, *benchDestination(n, 1))
			}
			services = append(services, s)
		}
		return ipvs.TableOf(services...)
	}
	second := with(0, ipvs.MaxDeletedServers)
	for _, at := range []time.Time{time.Unix(2, 0), {}} {
		e := ipvs.Effective{}.WithTable(with(1, ipvs.MaxDeletedServers)).WithTableAt(second, time.Unix(1, 0)).WithTableAt(second.Replace(with(0, 0)), at)
		if all, old := e.Table().Destinations(), e.Table().Service(benchKey(1)).Destinations; all != ipvs.MaxDeletedServers || len(old) > 0 {
			t.Errorf("the kernels keep %d servers, among them the oldest: %v", all, old)
		}
	}
}

func TestDeleteDelayIsValidated(t *testing.T) {
	for says, s := range map[string]ipvs.Service{
		"scheduler dh":      {Key: benchKey(1), Scheduler: "dh", DeleteDelay: 1},
		"the limit of 744h": {Key: benchKey(1), Scheduler: "rr", DeleteDelay: ipvs.MaxTimeout + 1},
	} {
		if err := s.Validate(); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("%v, want %q", err, says)
		}
	}
}

func TestSuccessorsComeBeforeWeightZero(t *testing.T) {
	with := func(server string) ipvs.Table {
		return table(t, `{"services":[{"service":"tcp://10.9.0.1:80","delete_delay":9,"destinations":[{"address":"`+server+`:80"}]}]}`)
	}
	before := ipvs.Effective{}.WithTable(with("10.8.0.1"))
	changes := ipvs.Diff(before.Table(), before.WithTable(with("10.8.0.2")).Table())
	if len(changes) != 2 || changes[0].Op != ipvs.AddDestination {
		t.Errorf("the service has no server with a weight for a moment: %v", changes)
	}
}
