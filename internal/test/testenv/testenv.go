// Package testenv lets a test say what it needs, and so decides which make target runs it.
//
// A test whose needs are not met is skipped. make test-all fails unless another of its stages has run that test.
package testenv

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
)

// A Requirement is something that a test needs from the place where it runs, or a label that selects it there.
type Requirement string

const (
	// Root is the right to create namespaces and raw sockets, and to become another user.
	Root Requirement = "root"
	// Netns is root in throwaway network and mount namespaces, on any kernel.
	Netns Requirement = "netns"
	// IPVS is Netns on a kernel with ip_vs.
	IPVS Requirement = "ipvs"
	// Guest is IPVS on a machine of the test's own, which may set the clock or unload a module.
	Guest Requirement = "guest"
	// Paced is a Guest whose clock counts instructions, so that a busy machine causes no missed deadline.
	Paced Requirement = "paced"
	// Calm is Netns with timers that nothing else delays: a Paced guest, or the idle machine that a campaign requires.
	Calm Requirement = "calm"
	// Slow is more than a second or two. go test -short does not offer that.
	Slow Requirement = "slow"
	// Full is time for a further combination of what other tests have. Only make test-all does not offer it.
	Full Requirement = "full"

	// First labels a test of make test. It may need only the programs of make demo.
	First Requirement = "first"
	// EachKernel labels a test of something that depends on the version of Linux.
	EachKernel Requirement = "each-kernel"
	// Campaign labels a test of make campaign.
	Campaign Requirement = "campaign"
	// NativeCampaign labels a test of make campaign-native.
	NativeCampaign Requirement = "native-campaign"
)

// Excuse is the key of an attribute of a skipped test. Its value says why no stage of make test-all runs the test.
const Excuse = "excuse"

// OnlyInFull is the excuse of a test that needs Full.
const OnlyInFull = "only in make test-full"

func set(variable string) bool { return os.Getenv(variable) != "" }

// Offered reports whether this process has what r stands for. e2e/guest/run sets most of the variables.
func Offered(r Requirement) bool {
	switch r {
	case Root:
		return exec.Command("unshare", "--net", "true").Run() == nil
	case Netns:
		return set("IPVS_HA_REAL_KERNEL")
	case IPVS:
		return Offered(Netns) && !set("IPVS_HA_NATIVE")
	case Guest:
		return Offered(IPVS) && set("IPVS_HA_GUEST")
	case Paced:
		return Offered(Guest) && set("IPVS_HA_PACE")
	case Calm:
		return Offered(Paced) || Offered(Netns) && set("IPVS_HA_RUNS")
	case Slow:
		return !testing.Short()
	case Full:
		return os.Getenv("IPVS_HA_SUITE") != "test-all"
	}
	return true
}

var selected sync.Map // the names of the running tests that IPVS_HA_ONLY has selected

// Need skips the test unless all needs are met.
//
// An expensive stage lists in IPVS_HA_ONLY what only it offers, and skips the tests that a cheaper one can run. If
// IPVS_HA_SUITE is test, the stage runs only tests with the label First, and in the longer suites only the others. The first
// call of a test decides that, also for its helpers and subtests.
func Need(t testing.TB, needs ...Requirement) {
	t.Helper()
	for _, r := range needs {
		if r == Full || Offered(r) {
			continue
		}
		if r == Root {
			Skip(t, "needs root")
		}
		if r != Slow && !selectedWithKernel(t) {
			t.Fatalf("no stage with %s selects this test: begin its name with TestKernel or TestReal", r)
		}
		t.Skipf("needs %s; see CONTRIBUTING.md", r)
	}
	if !inShare(t) {
		t.Skipf("another guest runs it")
	}
	only, suite := strings.Fields(os.Getenv("IPVS_HA_ONLY")), os.Getenv("IPVS_HA_SUITE")
	inStage := len(only) == 0 || slices.ContainsFunc(needs, func(r Requirement) bool { return slices.Contains(only, string(r)) })
	inSuite := suite == "" || slices.Contains(needs, First) == (suite == "test")
	chosen := inStage && inSuite
	for name := t.Name(); !chosen && name != ""; name = name[:max(0, strings.LastIndexByte(name, '/'))] {
		_, chosen = selected.Load(name)
	}
	if !chosen {
		t.Skipf("another stage runs it; this one has the needs %v and the suite %q", only, suite)
	}
	if _, again := selected.LoadOrStore(t.Name(), true); !again && Offered(Paced) {
		count(t)
	}
	// This comes last, so that a test that no stage of make test-full would run has no excuse.
	if slices.Contains(needs, Full) && !Offered(Full) {
		Skip(t, OnlyInFull)
	}
}

// selectedWithKernel reports whether a stage that offers a kernel would select the test by its name; see e2e/guest/test.
func selectedWithKernel(t testing.TB) bool {
	dir, _ := os.Getwd()
	ownTarget := slices.Contains([]string{"e2e", "linearizability", "random"}, filepath.Base(dir))
	return ownTarget || kernelNames.MatchString(t.Name())
}

var kernelNames = regexp.MustCompile(`^(TestKernel|TestReal|Benchmark)`)

// Program returns the path of the first of these programs that is installed. Without any, the test fails under make, and
// is skipped otherwise.
func Program(t testing.TB, names ...string) string {
	t.Helper()
	for _, name := range names {
		for _, file := range []string{name, "/usr/sbin/" + name} {
			if path, err := exec.LookPath(file); err == nil {
				return path
			}
		}
	}
	if set("IPVS_HA_PROGRAMS") {
		t.Fatalf("needs the program %s: install it, and add it to tools/test", names[0])
	}
	t.Skipf("needs the program %s", names[0])
	return ""
}

// Given returns a variable that only another command than make test-all sets, and skips the test without it.
func Given(t testing.TB, variable, command string) string {
	t.Helper()
	if !set(variable) {
		Skip(t, "only in "+command)
	}
	return os.Getenv(variable)
}

// Skip skips a test for a reason that no stage of make test-all can remove, such as a host without IPv6.
func Skip(t testing.TB, excuse string) {
	t.Helper()
	t.Attr(Excuse, excuse)
	t.Skipf("%s", excuse)
}
