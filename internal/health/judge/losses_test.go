package judge_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/ipvs-ha/ipvs-ha/internal/health/judge"
)

// question returns the hosts of the targets that the directors must probe.
func (s *script) question() string {
	var words []string
	for _, target := range s.judge.Question(s.now) {
		words = append(words, fmt.Sprint(target.Address.Addr().As4()[3]))
	}
	return strings.Join(words, " ")
}

func TestQuestion(t *testing.T) {
	const (
		twelve = `
			service 0 1 2 3 4 5 6 7 8 9 10 11 12
			web 1+ 2+ 3+ 4+ 5+ 6+ 7+ 8+ 9+ 10+ 11+ 12+`
		others = " 4 5 6 7 8 9 10 11 12"
	)
	for name, test := range map[string]struct{ lines, want string }{
		"all healthy":                      {twelve, ""},
		"a quarter fails":                  {twelve + "\n web 3- \n web 1- 2-", "1 2 3" + others},
		"less than a quarter fails":        {twelve + "\n service 1 13 \n web 13+ \n web 1- 2- 3-", ""},
		"two of three fail":                {"service 0 1 2 3 \n web 1+ 2+ 3+ \n web 1- 2-", ""},
		"within two intervals":             {twelve + "\n web 1- 2- \n after 4s \n web 3-", "1 2 3" + others},
		"not within two intervals":         {twelve + "\n web 1- 2- \n after 4001ms \n web 3-", ""},
		"one is back":                      {twelve + "\n web 1- 2- \n web 1+ \n web 3-", ""},
		"one fails again and again":        {twelve + "\n web 1- \n web 1- \n web 1-", ""},
		"a service fails":                  {"service 0 1 2 \n service 1 3 \n web 1- 2+ 3+ \n after 1h \n web 2-", "2 1 3"},
		"it has a backup":                  {"service 0 1 2b \n web 1+ 2+ \n web 1-", "1 2"},
		"it has failed before":             {"service 0 1 2 \n web 1- 2- \n question \n after 1h \n web 1-", ""},
		"it is back for a moment":          {"service 0 1 \n web 1- \n question \n after 1h \n web 1+ \n web 1-", "1"},
		"a service without a server":       {"service 0 1 \n service 0 \n service 0 2*0 \n web 2-", ""},
		"an edit breaks the check":         {twelve + "\n define web=/typo \n web 1- 2- 3- 4- 5-", ""},
		"an edit after a failure":          {"service 1 checks=disk 20 \n disk 20- \n question \n after 1m" + twelve + "\n define web=/typo \n web 1- 2- 3- 4- 5-", ""},
		"failures that are repeated":       {twelve + "\n web 1- 2- \n after 3s \n web 1- 2- \n after 2s \n web 3-", ""},
		"a command fails":                  {"service 0 checks=command 1 \n service 1 2 \n web 2+ \n command 1-", ""},
		"once a second":                    {"service 0 1 \n service 1 2 \n web 1+ 2+ \n web 1- \n question \n after 999ms \n web 2-", ""},
		"again after a second":             {"service 0 1 \n service 1 2 \n web 1+ 2+ \n web 1- \n question \n web 2- \n after 1s", "1 2"},
		"become active cut off":            {"service 0 1 2 3 \n web 1+ 2+ 3- \n question \n after 1h \n adopt", "3"},
		"become active with a dead server": {"service 0 1 2 3 \n web 1+ 2+ 3- \n question \n after 1h \n adopt 3:0", ""},
		"another check of the host passes": {"service 0 checks=disk,web 1 2 \n disk 1+ 2+ \n web 1- 2-", "1 2"},
		"another check of the host fails":  {"service 0 1 2 \n service 1 checks=disk 1 3 \n disk 1+ 3+ \n web 1- 2-", "1 2 3"},
	} {
		t.Run(name, func(t *testing.T) {
			if got := runScript(t, test.lines).question(); got != test.want {
				t.Errorf("got %q, want %q", got, test.want)
			}
		})
	}
}

func TestQuestionIsDueAfterASecond(t *testing.T) {
	s := runScript(t, "service 0 1 \n service 1 2 \n web 1+ 2+ \n web 1- \n question \n after 200ms \n web 2-")
	if got := s.judge.Next().Sub(s.now); got != 800*time.Millisecond {
		t.Errorf("Next is %v away, want 800ms", got)
	}
}

func TestQuestionIsLimited(t *testing.T) {
	service, failures, successes := "service 0", "web", "web"
	for n := 1; n <= 200; n++ {
		service += fmt.Sprintf(" %d", n)
		if n <= 100 {
			failures += fmt.Sprintf(" %d-", n)
		} else {
			successes += fmt.Sprintf(" %d+", n)
		}
	}
	words := strings.Fields(runScript(t, service+"\n"+successes+"\n"+failures).question())
	if len(words) != 100 || words[0] != "1" || words[49] != "99" || words[50] != "101" || words[99] != "199" {
		t.Errorf("got %d targets, want every other one of 200: %v", len(words), words)
	}
}

func TestCutOff(t *testing.T) {
	for _, test := range []struct {
		mine, theirs string
		want         int
	}{
		{"", "", 0},
		{"+-", "+-", 0},
		{"--", "--", 0},
		{"+--", "+++", 2},
		{"---", "--+", 1},
		{"+-", "-+", 0},
		{"++", "+-", 0},
		{"-", "++", 0},
	} {
		if got := judge.CutOff(reached(test.mine), reached(test.theirs)); got != test.want {
			t.Errorf("%q and %q: got %d, want %d", test.mine, test.theirs, got, test.want)
		}
	}
}

func reached(text string) []bool {
	list := make([]bool, len(text))
	for i := range text {
		list[i] = text[i] == '+'
	}
	return list
}

// TestNoCircle checks that directors which hand over to a better one never get back to the first.
func TestNoCircle(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		director := rapid.SliceOfN(rapid.Bool(), 4, 4)
		a, b, c := director.Draw(t, "a"), director.Draw(t, "b"), director.Draw(t, "c")
		if judge.CutOff(a, b) > 0 && judge.CutOff(b, a) > 0 {
			t.Fatal("each is cut off")
		}
		if judge.CutOff(a, b) > 0 && judge.CutOff(b, c) > 0 && judge.CutOff(a, c) == 0 {
			t.Fatal("a to b to c, but not a to c")
		}
	})
}
