package e2e_test

import (
	"cmp"
	"fmt"
	"slices"
)

// An option is an argument of newLab. options_test.go lists them.
type option interface{ features() []feature }

// allOf is an option that consists of others.
type allOf []option

func (all allOf) features() (features []feature) {
	for _, o := range all {
		features = append(features, o.features()...)
	}
	return features
}

// A feature is one step in building a lab.
type feature struct {
	name   string // features with the same name are built once; empty = always
	stage  stage
	claims []string // what it has for itself
	shares []string // what no other feature may claim
	needs  string   // what another feature must claim
	build  func(*lab)
}

func (f feature) features() []feature { return []feature{f} }

// A stage says when a feature is built, so that the order of the options does not matter.
type stage int

const (
	naming     stage = iota // says which nodes there are
	wiring                  // creates their hosts
	forming                 // gives them their roles
	connecting              // adds to their network
	equipping               // adds other hosts, and defaults of the configuration
	adapting                // depends on how the lab is equipped
	tuning                  // replaces defaults
	checking                // looks at the result
)

// What features claim.
const (
	theNodes   = "the nodes"
	theNetwork = "the network of the nodes"
	theRouter  = "the router of anycast"
	theServers = "the real servers and the client"
	theTable   = "the table"
	theVIPs    = "the table's list of VIPs"
)

// plan returns the features of the options in the order of building, or says why they do not go together.
func plan(options ...option) ([]feature, error) {
	all := allOf(options).features()
	if !slices.ContainsFunc(all, func(f feature) bool { return f.stage == wiring }) {
		all = append(all, feature{name: "one bridge", stage: wiring, build: (*lab).addNodes})
	}
	slices.SortStableFunc(all, func(a, b feature) int { return cmp.Or(cmp.Compare(a.stage, b.stage), cmp.Compare(a.name, b.name)) })
	all = slices.CompactFunc(all, func(a, b feature) bool { return a.name != "" && a.name == b.name && a.stage == b.stage })
	for i, f := range all {
		met := f.needs == ""
		for j, other := range all {
			for _, claim := range other.claims {
				met = met || claim == f.needs
				if i != j && slices.Contains(slices.Concat(f.claims, f.shares), claim) {
					return nil, fmt.Errorf("%s cannot be combined with %s: both want %s", f.name, other.name, claim)
				}
			}
		}
		if !met {
			return nil, fmt.Errorf("%s needs %s", f.name, f.needs)
		}
	}
	return all, nil
}

// onNodes returns a feature's way to change each node.
func onNodes(change func(*node)) func(*lab) {
	return func(l *lab) {
		for _, n := range l.nodes {
			change(n)
		}
	}
}
