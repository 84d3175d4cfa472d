package random

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// failGravely reports two owners, a lost write or a crash.
func (r *run) failGravely(format string, args ...any) {
	r.note("FINDING: "+format, args...)
	r.t.Fatal(r.report())
}

// fail reports any other finding. It ends even a lenient cluster, because the model no longer says what should follow.
func (r *run) fail(format string, args ...any) {
	finding := fmt.Sprintf(format, args...)
	r.note("FINDING: %s", finding)
	if !r.lenient {
		r.t.Fatal(r.report())
	}

	r.ruleOutGrave()
	r.t.Log(r.report())
	finding, _, _ = strings.Cut(finding, "\n")
	testenv.Skip(r.t, fmt.Sprintf("after a finding that fails only make test-full and %s (%.200s)", r.repeat, finding))
}

// commandCrash matches the beginning of what a command prints when it crashes.
var commandCrash = regexp.MustCompile(`(panic|fatal error): .*`)

// ruleOutGrave looks for a grave cause of another finding. That may come amid a procedure, when the model is not
// complete, so only proofs count here.
func (r *run) ruleOutGrave() {
	r.writer.use(nil)
	r.checkGrave()
	r.checkLogs()
	if found := commandCrash.FindString(strings.Join(r.trace, "\n")); found != "" {
		r.failGravely("a command has crashed: %s", found)
	}

	// Without stale=true, a table has every acknowledged write, however far behind its member is.
	for _, h := range r.where((*host).answers) {
		if table, err := h.get("/v1/table?timeout=3s"); err == nil {
			if err := r.writer.compareTable(table); err != nil {
				r.failGravely("a write is lost: the table from %s %v", h, err)
			}
		}
	}
}

// report returns all that it takes to understand and repeat a finding.
func (r *run) report() string {
	var statuses, logs strings.Builder
	for _, h := range r.hosts {
		if h.awake() {
			out, _ := h.ask("status", "--timeout", "3s")
			fmt.Fprintf(&statuses, "--- status on %s\n%s", h, out)
		}
		log, _ := os.ReadFile(h.file("agent.log"))
		fmt.Fprintf(&logs, "--- the end of the log of %s\n%s", h, log[max(0, len(log)-3000):])
	}
	return fmt.Sprintf("\n%s%s--- actions\n%s\n\ncluster: %s\nrepeat:  %s", cmp.Or(r.keepLogs(), logs.String()), &statuses, strings.Join(r.trace, "\n"), r, r.repeat)
}

// keepLogs copies the logs to where they outlast the test, and returns a line that says so, or "".
func (r *run) keepLogs() string {
	root := os.Getenv("IPVS_HA_LOGS")
	dir := filepath.Join(root, fmt.Sprintf("%d-%d", r.size, r.seed))
	if root == "" || os.MkdirAll(dir, 0o755) != nil {
		return ""
	}
	logs, _ := filepath.Glob(filepath.Join(r.dir, "*", "*.log"))
	for _, log := range logs {
		text, _ := os.ReadFile(log)
		if os.WriteFile(filepath.Join(dir, filepath.Base(filepath.Dir(log))+"-"+filepath.Base(log)), text, 0o644) != nil {
			return ""
		}
	}
	return "the logs are in " + dir + "\n"
}

// breaches follows the rules through the views of one step, and keeps the first finding of each kind.
type breaches struct {
	rules        []rule // beginning with graveRules
	streaks      []streak
	grave, other string
}

// A streak is a row of views that break a rule.
type streak struct {
	since time.Duration
	views int
	grave bool // in each of them
}

func newBreaches(rules []rule) *breaches {
	return &breaches{rules: rules, streaks: make([]streak, len(rules))}
}

// see takes what the rule with the index i says about a view.
func (b *breaches) see(i int, err error, now time.Duration) {
	s, rule := &b.streaks[i], b.rules[i]
	if err == nil {
		*s = streak{}
		return
	}

	if s.views == 0 {
		*s = streak{since: now, grave: i < len(graveRules)}
	}
	s.views++
	s.grave = s.grave && !errors.Is(err, errUnread)
	if s.views < minViews || now-s.since <= rule.limit {
		return
	}

	finding := fmt.Sprintf("broken for %s: %s: %v", rule.limit, rule.name, err)
	if s.grave {
		b.grave = cmp.Or(b.grave, finding)
	} else {
		b.find("%s", finding)
	}
}

// find takes a finding that is not grave.
func (b *breaches) find(format string, args ...any) {
	b.other = cmp.Or(b.other, fmt.Sprintf(format, args...))
}

// suspect reports whether further views may bring a grave finding.
func (b *breaches) suspect() bool {
	return slices.ContainsFunc(b.streaks, func(s streak) bool { return s.grave })
}

func TestGravityOfBreaches(t *testing.T) {
	const writes, status = "no write is lost", "the first line says whether clients get nothing"
	wrong := errors.New("wrong")
	for _, c := range []struct {
		name                  string
		errs                  map[string]error
		lasts                 time.Duration
		grave, other, suspect bool
	}{
		{"a passing fault", map[string]error{status: wrong}, grace, false, false, false},
		{"a wrong status", map[string]error{status: wrong}, 2 * patience, false, true, false},
		{"a wrong status while a write is missing", map[string]error{status: wrong, writes: wrong}, patience, false, true, true},
		{"a lost write", map[string]error{status: wrong, writes: wrong}, 2 * patience, true, true, true},
		{"a silent member", map[string]error{writes: errUnread}, 2 * patience, false, true, false},
		{"two owners", map[string]error{"one owner": wrong}, patience, true, false, true},
		{"two owners of a group", map[string]error{"one owner for each group": wrong}, 2 * patience, true, false, true},
		{"a barred director", map[string]error{"no barred director serves": wrong}, patience, true, false, true},
	} {
		b := newBreaches(slices.Concat(graveRules, rules))
		for now := time.Duration(0); now <= c.lasts; now += time.Second {
			for i, rule := range b.rules {
				b.see(i, c.errs[rule.name], now)
			}
		}
		if (b.grave != "") != c.grave || (b.other != "") != c.other || b.suspect() != c.suspect {
			t.Errorf("%s: grave finding %q, other finding %q, suspect: %t", c.name, b.grave, b.other, b.suspect())
		}
	}
}
