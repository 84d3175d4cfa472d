package e2e_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// TestGroupsBehindAGateway combines features: a client behind a router reaches each group of three directors with a
// secret, before and after a move.
func TestGroupsBehindAGateway(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	t.Parallel()
	l := newLab(t, withFence("nft"), ownedGroups, echoing, withSecret, routed, slowly, withoutServices, threeNodes)
	l.start()
	for range 2 {
		former := l.awaitOwners(groupNames...)["a"]
		for _, vip := range groupVIPs {
			l.awaitEcho(l.far, vip)
		}
		former.mustHA("transfer", l.others(former)[0].name, "--group", "a")
	}
	l.awaitEcho(l.far, groupVIPs["a"])
}

// TestEveryTwoOptions builds a lab for every two options that go together, and has the agent check its configuration.
func TestEveryTwoOptions(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	t.Parallel()
	options := []option{
		aPair, barePair, lateDirector, routed, vipLink, anycast(0), inCloud(""), ownedGroups, sourceNAT, youngServers,
		checkedServers(pairVIP), echoedVIPs,
		allOf{withVIPs, withFence("nft"), withProfile("fast"), unstretched, withSecret},
	}
	for i, a := range options {
		for j, b := range options[:i] {
			both := allOf{a, b}
			if _, ok := b.(formation); !ok { // the formations come first
				both = append(both, threeNodes)
			}
			if _, err := plan(both); err != nil {
				continue
			}
			t.Run(fmt.Sprint(j, "+", i), func(t *testing.T) {
				t.Parallel()
				if err := newLab(t, both).nodes[0].accepts(); err != nil {
					t.Errorf("%q: %v", planned(both), err)
				}
			})
		}
	}
}

// planned returns the names of the features in the order of building, or why the options do not go together.
func planned(options ...option) string {
	features, err := plan(options...)
	if err != nil {
		return err.Error()
	}
	var names []string
	for _, f := range features {
		names = append(names, f.name)
	}
	return strings.Join(names, ", ")
}

func TestPlan(t *testing.T) {
	for want, options := range map[string][]option{
		"a pair, one bridge, a pair, dualStack, routed, vip.fence: nft":                {withFence("nft"), routed, aPair},
		"a pair cannot be combined with three nodes: both want the nodes":              {aPair, threeNodes},
		"routed cannot be combined with anycast 0: both want the network of the nodes": {aPair, anycast(0)},
		"vip.fence: bpf cannot be combined with vip.fence: nft: both want vip.fence":   {withFence("nft"), withFence("bpf")},
		"ownerByRoute needs the router of anycast":                                     {threeNodes, ownerByRoute},
	} {
		for range 2 {
			if got := planned(options...); got != want {
				t.Errorf("got %q, want %q", got, want)
			}
			slices.Reverse(options)
		}
	}
}
