package judge_test

import (
	"fmt"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/health"
	"github.com/ipvs-ha/ipvs-ha/internal/health/judge"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// script runs commands against a Judge. The commands are:
//
//	service N [checks=A,B] [quorum=N] [hysteresis=N] [slow=30s] [delay=SECONDS] DESTINATION...
//	                     add or replace the service tcp://10.9.0.10N:80. A destination is the last
//	                     byte of its address and then *WEIGHT, b for a backup, and =CHECKS
//	delete N CHECK=PATH  delete a service, and change definitions in the same step
//	define CHECK=PATH    change the definition of a check; all have the path / at first
//	drain N...           the drained servers
//	CHECK 1+ 2- 3+50     results: 1 passes, 2 fails, 3 passes with a share of 50 %
//	CHECK 1-~            1 fails without any answer, from now on
//	former 1+ 2-         results of web under another definition
//	adopt [down] 1:0     become active; the log has this verdict for service 0
//	inherit N...         service 0 is about to be taken over with these servers in use
//	resume               an earlier agent was taking service 0 over
//	question             ask the other directors
//	after DURATION       time passes
//
// After "=>" comes the expected verdict for service 0: the shares that are not 100, 1:dead for a dead server, and "down" below
// the quorum.
type script struct {
	judge     judge.Judge
	now       time.Time
	table     ipvs.Table
	drains    ipvs.Drains
	effective ipvs.Effective
	paths     map[string]string
	services  map[string]string
}

// tester is a testing.T or a rapid.T.
type tester interface {
	Helper()
	Errorf(format string, args ...any)
	Fatal(args ...any)
	Fatalf(format string, args ...any)
}

func newScript() *script {
	return &script{now: time.Unix(1e9, 0), paths: map[string]string{"web": "/", "disk": "/", "new": "/"}, services: map[string]string{}}
}

func server(last string) netip.AddrPort { return netip.MustParseAddrPort("10.9.0." + last + ":80") }

func key(n string) ipvs.ServiceKey {
	return ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort("10.9.0.10"+n+":80"))
}

func (s *script) run(t tester, line string) {
	t.Helper()
	command, want, expects := strings.Cut(line, "=>")
	words := strings.Fields(command)
	switch words[0] {
	case "service":
		s.services[words[1]] = document(words[1], words[2:])
		s.setTable(t)
	case "delete":
		delete(s.services, words[1])
		s.define(words[2:])
		s.setTable(t)
	case "define":
		s.define(words[1:])
		s.setTable(t)
	case "drain":
		var list []ipvs.Drain
		for _, last := range words[1:] {
			list = append(list, ipvs.Drain{Address: server(last).Addr()})
		}
		drains, err := ipvs.DrainsOf(list...)
		if err != nil {
			t.Fatal(err)
		}
		s.drains = drains
		s.effective = s.effective.WithDrains(drains)
		s.judge.SetTable(s.effective.Merged(), s.effective.Drains(), s.now)
	case "adopt":
		s.judge.Adopt(ipvs.Verdicts{}.With(ipvs.ServiceVerdict{Key: key("0"), Verdict: verdict(words[1:])}), s.now)
	case "after":
		d, err := time.ParseDuration(words[1])
		if err != nil {
			t.Fatal(err)
		}
		s.now = s.now.Add(d)
		s.judge.Advance(s.now)
	case "inherit":
		var used []netip.AddrPort
		for _, last := range words[1:] {
			used = append(used, server(last))
		}
		s.judge.Inherit(key("0"), used, s.now)
	case "resume":
		s.judge.Resume([]ipvs.ServiceKey{key("0"), key("9")})
	case "question":
		s.question()
	case "former":
		results := s.results("web", words[1:])
		for i := range results {
			results[i].Check.HTTP = &ipvs.HTTPCheck{Path: "/former"}
		}
		s.judge.Update(results, s.now)
	default:
		s.judge.Update(s.results(words[0], words[1:]), s.now)
	}
	if got := show(s.judge.Verdicts().Of(key("0"))); expects && got != strings.TrimSpace(want) {
		t.Errorf("%s\n\tgot %q", line, got)
	}
}

func (s *script) define(words []string) {
	for _, word := range words {
		name, path, _ := strings.Cut(word, "=")
		s.paths[name] = path
	}
}

func (s *script) results(name string, words []string) []health.Result {
	check, _ := s.table.Checks().Find(name)
	var results []health.Result
	for _, word := range words {
		i := strings.IndexAny(word, "+-")
		r := health.Result{Target: health.TargetOf(check, ipvs.ServiceKey{}, server(word[:i])), Check: check, Since: s.now}
		if r.Passing = word[i] == '+'; r.Passing {
			r.Share = 100
			if share, err := strconv.Atoi(word[i+1:]); err == nil {
				r.Share = uint8(share)
			}
		} else {
			r.Reason = "404"
		}
		if strings.HasSuffix(word, "~") {
			r.Evidence = health.Evidence{Failed: true, SilentSince: s.now}
		}
		results = append(results, r)
	}
	return results
}

// document returns a service in its document form.
func document(n string, words []string) string {
	checks, options := []string{"web"}, []string{}
	var destinations []string
	delay := "0"
	for _, word := range words {
		name, value, isOption := strings.Cut(word, "=")
		switch {
		case name == "checks":
			checks = strings.FieldsFunc(value, func(r rune) bool { return r == ',' })
		case name == "delay":
			delay = value
		case name == "slow":
			options = append(options, fmt.Sprintf(`"slow_start":%q`, value))
		case isOption && name[0] > '9':
			options = append(options, fmt.Sprintf(`%q:%s`, name, value))
		default:
			destinations = append(destinations, destination(word))
		}
	}
	return fmt.Sprintf(`{"service":%q,"delete_delay":%s,"checks":%s,"health":{%s},"destinations":[%s]}`,
		key(n), delay, list(checks), strings.Join(options, ","), strings.Join(destinations, ","))
}

func destination(word string) string {
	word, checks, own := strings.Cut(word, "=")
	word, backup := strings.CutSuffix(word, "b")
	last, weight, weighted := strings.Cut(word, "*")
	text := fmt.Sprintf(`{"address":%q,"backup":%v`, server(last), backup)
	if weighted {
		text += `,"weight":` + weight
	}
	if own {
		text += `,"checks":` + list(strings.FieldsFunc(checks, func(r rune) bool { return r == ',' }))
	}
	return text + "}"
}

func list(names []string) string {
	text, _ := ipvs.CheckNamesOf(names...).MarshalJSON()
	return string(text)
}

func (s *script) setTable(t tester) {
	t.Helper()
	checks, services := []string{`"command":{"exec":{"run":"disk"}}`}, []string{}
	for name, path := range s.paths {
		checks = append(checks, fmt.Sprintf(`%q:{"http":{"path":%q}}`, name, path))
	}
	for _, text := range s.services {
		services = append(services, text)
	}
	var next ipvs.Table
	text := fmt.Sprintf(`{"checks":{%s},"services":[%s]}`, strings.Join(checks, ","), strings.Join(services, ","))
	if err := next.UnmarshalJSON([]byte(text)); err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	s.table = s.table.Replace(next)
	s.effective = s.effective.WithTable(s.table)
	s.judge.SetTable(s.effective.Merged(), s.effective.Drains(), s.now)
}

// verdict reads the form that show writes.
func verdict(words []string) (v ipvs.Verdict) {
	for _, word := range words {
		last, share, found := strings.Cut(word, ":")
		if !found {
			v.Down = true
			continue
		}
		percent, _ := strconv.Atoi(share)
		v.Shares = append(v.Shares, ipvs.Share{Address: server(last), Percent: uint8(percent), Dead: share == "dead"})
	}
	return v
}

func show(v ipvs.Verdict) string {
	var words []string
	if v.Down {
		words = append(words, "down")
	}
	for _, s := range v.Shares {
		share := fmt.Sprint(s.Percent)
		if s.Dead {
			share = "dead"
		}
		words = append(words, fmt.Sprintf("%d:%s", s.Address.Addr().As4()[3], share))
	}
	return strings.Join(words, " ")
}
