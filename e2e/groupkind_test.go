package e2e_test

import (
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

func TestKindOfNewGroup(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	alongside(t)
	l := newLab(t, named("d1"), onlyVIPs(pairVIP), withKey("vip.allow", "[10.9.0.0/24, 192.0.2.0/24]"), eachNode(func(n *node) { n.expect, n.join = 1, n.address }))
	l.start()
	n := l.nodes[0]
	n.replies("vip add 10.9.0.101 --group near", 0, "--one-owner is assumed")
	n.replies("get", 0, `near: {vips: ["10.9.0.101"]}`)
	n.replies("vip add 198.51.100.1 --group far", 1, "would be an anycast group")
	n.replies("vip add 192.0.2.6 --group edge --wait none", 0, "group edge added")
	n.replies("get", 0, `edge: {vips: ["192.0.2.6"], everywhere: true}`)
	n.replies("vip add 10.9.0.102 --group forced --force --wait none", 0, "group forced added")
	n.replies("get", 0, `forced: {vips: ["10.9.0.102"], everywhere: true}`)
}
