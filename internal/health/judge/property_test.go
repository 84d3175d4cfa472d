package judge_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/ipvs-ha/ipvs-ha/internal/health"
	"github.com/ipvs-ha/ipvs-ha/internal/health/judge"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// The generators write lines of a script. They use few services and servers, so that the lines
// often affect the same ones.

func drawService(t *rapid.T, checks ...string) string {
	words := []string{"service", rapid.SampledFrom([]string{"0", "1", "2"}).Draw(t, "service")}
	words = append(words, rapid.SampledFrom([]string{"quorum=1", "quorum=3"}).Draw(t, "quorum"))
	words = append(words, "checks="+rapid.SampledFrom(checks).Draw(t, "checks"))
	if rapid.Bool().Draw(t, "slow") {
		words = append(words, "slow=30s")
	}
	for _, n := range rapid.SliceOfNDistinct(rapid.IntRange(1, 5), 0, 5, rapid.ID).Draw(t, "servers") {
		word := fmt.Sprintf("%d*%d", n, rapid.IntRange(0, 2).Draw(t, "weight"))
		if rapid.IntRange(0, 3).Draw(t, "backup") == 0 {
			word += "b"
		}
		if rapid.IntRange(0, 3).Draw(t, "own checks") == 0 {
			word += "=" + rapid.SampledFrom(checks).Draw(t, "checks")
		}
		words = append(words, word)
	}
	return strings.Join(words, " ")
}

func drawServers(t *rapid.T, suffixes ...string) string {
	var words []string
	for _, n := range rapid.SliceOfNDistinct(rapid.IntRange(1, 5), 0, 5, rapid.ID).Draw(t, "servers") {
		words = append(words, fmt.Sprint(n)+rapid.SampledFrom(suffixes).Draw(t, "result"))
	}
	return " " + strings.Join(words, " ")
}

func drawLine(t *rapid.T) string {
	switch rapid.IntRange(0, 9).Draw(t, "command") {
	case 0, 1:
		return drawService(t, "", "web", "disk", "disk,web", "new")
	case 2:
		return "delete " + rapid.SampledFrom([]string{"0", "1", "2", "0 web=/c", "1 web=/"}).Draw(t, "service")
	case 3:
		return "define web=" + rapid.SampledFrom([]string{"/", "/b"}).Draw(t, "path")
	case 4:
		return "drain" + drawServers(t, "")
	case 5:
		return "adopt" + drawServers(t, ":0", ":10")
	case 6:
		return "after " + rapid.SampledFrom([]string{"1s", "3s", "1m"}).Draw(t, "duration")
	}
	return rapid.SampledFrom([]string{"web", "disk", "new"}).Draw(t, "check") + drawServers(t, "+", "+", "+50", "-", "-")
}

// settle draws a result for each target. Each check passes somewhere, so that all failures count.
func settle(t *rapid.T, s *script) []health.Result {
	targets := slices.Clone(s.judge.Targets())
	slices.SortFunc(targets, func(a, b health.Target) int {
		if c := strings.Compare(a.Check, b.Check); c != 0 {
			return c
		}
		return a.Address.Compare(b.Address)
	})
	results := make([]health.Result, len(targets))
	for i, target := range targets {
		check, _ := s.table.Checks().Find(target.Check)
		passing := i == 0 || targets[i-1].Check != target.Check || rapid.Bool().Draw(t, "passing")
		results[i] = health.Result{Target: target, Check: check, Passing: passing, Share: 100}
	}
	return results
}

// TestIncrementally checks that the path to a table and its results has no influence on the verdicts
// once every target has a result, and that no change leaves a verdict or another object behind.
func TestIncrementally(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := newScript()
		var lines []string
		var copied ipvs.Verdicts // follows by Diff
		run := func(line string) {
			lines = append(lines, line)
			s.run(t, line)
		}
		for range rapid.IntRange(1, 12).Draw(t, "lines") {
			run(drawLine(t))
			checkTargets(t, s)
			before := s.judge.Verdicts()
			s.judge.Redecide(s.now)
			if missed := before.Difference(s.judge.Verdicts()); len(missed) > 0 {
				t.Fatalf("%s\nverdicts that are not up to date: %v", strings.Join(lines, "\n"), missed)
			}
			copied = copied.With(copied.Difference(before)...)
			if a, b := fmt.Sprint(slices.Collect(copied.All())), fmt.Sprint(slices.Collect(before.All())); a != b {
				t.Fatalf("%s\nDiff leads to %v, not %v", strings.Join(lines, "\n"), a, b)
			}
			if n := s.judge.Stale(); n > 0 {
				t.Fatalf("%s\nleaves %d stale targets behind", strings.Join(lines, "\n"), n)
			}
		}
		results := settle(t, s)
		s.judge.Update(results, s.now)
		s.judge.Advance(s.now.Add(time.Hour))
		var fresh judge.Judge
		fresh.SetTable(s.table, s.drains, s.now)
		fresh.Update(results, s.now)
		if diff := fresh.Verdicts().Difference(s.judge.Verdicts()); len(diff) > 0 {
			t.Fatalf("%s\nthen %v\ndiffers from a fresh judge: %v", strings.Join(lines, "\n"), results, diff)
		}
		for _, n := range []string{"0", "1", "2"} {
			run("delete " + n)
		}
		if s.judge.Size() != 0 || s.judge.Verdicts().Len() != 0 || !s.judge.Next().IsZero() && len(s.judge.Question(s.now.Add(time.Hour))) > 0 {
			t.Fatalf("%s\nleaves %d objects and %d verdicts", strings.Join(lines, "\n"), s.judge.Size(), s.judge.Verdicts().Len())
		}
	})
}

// checkTargets compares the targets with those of the table.
func checkTargets(t *rapid.T, s *script) {
	want := map[health.Target]bool{}
	for service := range s.table.Services() {
		for _, d := range service.Destinations {
			for _, name := range service.ChecksOf(d).List() {
				check, _ := s.table.Checks().Find(name)
				want[health.TargetOf(check, service.Key, d.Addr)] = true
			}
		}
	}
	got := s.judge.Targets()
	for _, target := range got {
		if !want[target] {
			t.Fatalf("target %v is not in the table", target)
		}
	}
	if len(got) != len(want) {
		t.Fatalf("%d targets, want %d", len(got), len(want))
	}
}

// TestQuorum checks that only the weights of serving destinations determine the quorum, whatever
// the results.
func TestQuorum(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := newScript()
		for range rapid.IntRange(1, 12).Draw(t, "lines") {
			s.run(t, drawLine(t))
		}
		for service := range s.table.Services() {
			v := s.judge.Verdicts().Of(service.Key)
			var sum int32
			for _, d := range service.Destinations {
				if !d.Backup && v.Share(d.Addr) > 0 && !s.drains.Cover(service.Key, d.Addr) {
					sum += d.Weight
				}
			}
			if want := service.Checked() && sum < service.Health.Quorum; v.Down != want {
				t.Fatalf("%v: verdict %v, and the weights of healthy servers have the sum %d", service, v, sum)
			}
		}
	})
}

// TestKernelTable checks two guarantees for the kernels' table that the verdicts lead to: a service
// in which a dead destination gets connections gives them to each healthy one, too; and when all
// checks fail at once, each destination has its weight.
func TestKernelTable(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := newScript()
		s.run(t, drawService(t, "web", "disk", "disk,web"))
		s.run(t, drawService(t, "web", "disk", "disk,web"))
		s.run(t, "drain"+drawServers(t, ""))
		var e ipvs.Effective
		update := func(results []health.Result) {
			s.judge.Update(results, s.now)
			e = e.WithTable(s.table).WithDrains(s.drains).WithVerdicts(e.Verdicts().Difference(s.judge.Verdicts())...)
			if diff := e.Verdicts().Difference(s.judge.Verdicts()); len(diff) > 0 {
				t.Fatalf("the table ignores %v", diff)
			}
		}
		results := settle(t, s)
		update(results)
		fails := map[string]bool{}
		for _, r := range results {
			if !r.Passing {
				fails[r.Target.Check+r.Target.Address.String()] = true
			}
		}
		for service := range s.table.Services() {
			deadServes, lost := false, false
			for _, d := range service.Destinations {
				got, _ := e.Table().Service(service.Key).Destination(d.Addr)
				dead := slices.ContainsFunc(service.ChecksOf(d).List(), func(name string) bool { return fails[name+d.Addr.String()] })
				deadServes = deadServes || dead && got.Weight > 0
				lost = lost || !dead && !d.Backup && d.Weight > 0 && got.Weight == 0 && !s.drains.Cover(service.Key, d.Addr)
			}
			if deadServes && lost {
				t.Fatalf("%v: a dead destination serves, a healthy one does not: %v", service, e.Table().Service(service.Key))
			}
		}
		for i := range results {
			results[i].Passing = false
		}
		update(results)
		for service := range s.table.Services() {
			for _, d := range service.Destinations {
				got, _ := e.Table().Service(service.Key).Destination(d.Addr)
				if weight := got.Weight; !d.Backup && !s.drains.Cover(service.Key, d.Addr) && (weight == 0) != (d.Weight == 0) {
					t.Fatalf("%v: all checks fail, and %s has the weight %d", service, d.Addr, weight)
				}
			}
		}
	})
}
