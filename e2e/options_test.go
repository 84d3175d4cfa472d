package e2e_test

// These are the options of newLab. They may come in any order, and two that do not go together end the test:
//
//	l := newLab(t, aPair, ownedGroups, sourceNAT, withFence("nft"), withProfile("wan"))
//	l.startWith(natTable)
//
// The hosts on the lab's bridge are in 10.9.0.0/24, and have the same last number in 2001:db8::/64:
//
//	.1          the gateway, behind which is the far client, 10.8.0.60
//	.11 and up  the nodes
//	.21 to .23  real servers
//	.50 to .52  probes, which may share .51 with a client
//	.60 to .65  clients
//	.100 and up VIPs

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
)

// A formation says which nodes a lab has. A lab without one has none.
type formation string

const (
	threeNodes     formation = "three nodes"     // d1, d2 and d3
	aPair          formation = "a pair"          // d1 and d2 with cluster.pair, and routed
	barePair       formation = "a bare pair"     // the same without the gateway
	lateDirector   formation = "a late director" // d1 and the witness w1, which d2 joins later; the profile is wan
	keepalivedPair formation = "keepalived"      // k1 and k2, which run keepalived
)

func (f formation) features() []feature {
	nodes := func(names ...string) feature {
		return feature{name: string(f), stage: naming, claims: []string{theNodes}, build: func(l *lab) { l.formation, l.names = f, names }}
	}
	switch f {
	case aPair, barePair:
		halves := allOf{nodes("d1", "d2"), feature{name: string(f), stage: forming, build: onNodes(func(n *node) {
			join := n.join // of another network
			n.makeHalf()
			n.join = cmp.Or(join, n.join)
		})}}
		if f == aPair {
			halves = append(halves, routed)
		}
		return halves.features()
	case lateDirector:
		return allOf{nodes("d1", "w1", "d2"), urgent, twoVoters, feature{name: string(f), stage: forming, build: func(l *lab) { l.set("cluster.profile", "wan") }}}.features()
	case keepalivedPair:
		return allOf{nodes("k1", "k2"), feature{name: string(f), stage: adapting, shares: []string{theNetwork}, build: func(l *lab) { l.addKeepalived("1") }}}.features()
	}
	return nodes("d1", "d2", "d3").features()
}

// named is a formation of these nodes, which expect to be three. Names that start with w are witnesses.
func named(names ...string) option {
	return feature{name: fmt.Sprint("named", names), stage: naming, claims: []string{theNodes}, build: func(l *lab) { l.names = names }}
}

// withDirectors is a formation of that many directors. Two get a witness.
func withDirectors(count int) option {
	var names []string
	for i := range count {
		names = append(names, fmt.Sprint("d", i+1))
	}
	if count == 2 {
		names = append(names, "w1")
	}
	return named(names...)
}

// dualStack gives the nodes IPv6 addresses too.
var dualStack = feature{name: "dualStack", stage: connecting, build: (*lab).addIPv6}

// delayed makes the frames that each node sends on eth0 take that long. It needs a kernel with netem.
func delayed(by time.Duration) option {
	return eachNode(func(n *node) { n.lab.net().Impair(n.ns, "eth0", netlab.Impairment{Delay: by}) })
}

// separateDisks gives each node a file system that can hang.
var separateDisks = feature{name: "separateDisks", stage: equipping, build: onNodes((*node).ownDisk)}

// withoutServices leaves out connection sync, so that the lab needs no ip_vs. A native lab always does.
var withoutServices = feature{name: "withoutServices", stage: equipping, build: func(l *lab) { l.vipOnly = true }}

// withVIPs lets the directors own VIPs on eth0.
var withVIPs = feature{name: "withVIPs", stage: equipping, build: func(l *lab) {
	l.set("vip.interface", "eth0")
	if native { // labs run side by side there, and the urgent agents of others would hold these up for longer than a lease
		urgent.build(l)
	}
}}

// urgent gives the agents priority over the rest of the lab, unless withNice says otherwise.
var urgent = feature{name: "urgent", stage: equipping, build: onNodes(func(n *node) { n.nice = -15 })}

// allowing is withVIPs with these networks in vip.allow.
func allowing(networks string) option { return allOf{withVIPs, withKey("vip.allow", "["+networks+"]")} }

// twoVoters lets two nodes form a cluster.
var twoVoters = feature{name: "twoVoters", stage: forming, build: onNodes(func(n *node) {
	n.expect, n.keys["cluster.allow_two_voters"] = 2, "true"
})}

// withChecker gives each node a socket for a checker of its own.
var withChecker = feature{name: "withChecker", stage: equipping, build: onNodes(func(n *node) { n.keys["checks.socket"] = n.dir + ".checker" })}

// withHooks makes each node append its changes of role to a file, whose name ends in .hook.
var withHooks = allOf{withChecker, feature{name: "withHooks", stage: equipping, build: onNodes(func(n *node) {
	n.keys["hooks"] = fmt.Sprintf("{active: %s, standby: %[1]s}", "[/bin/sh, -c, 'echo $IPVS_HA_STATE >>"+n.dir+".hook']")
})}}

// withKey sets a key of the configuration, such as vip.fence, to a value in YAML. An empty value sets nothing.
func withKey(key, value string) option {
	if value == "" {
		return allOf{}
	}
	return feature{name: key + ": " + value, stage: tuning, claims: []string{key}, build: func(l *lab) { l.set(key, value) }}
}

// withFence sets vip.fence.
func withFence(fence string) option { return withKey("vip.fence", fence) }

// withProfile sets cluster.profile.
func withProfile(profile string) option { return withKey("cluster.profile", profile) }

// slowly sets the timings of unhurried, for tests that do not measure speed.
var slowly = withKey("cluster.timing", strings.TrimPrefix(unhurried, ", timing: "))

// unstretched keeps the lease short after any trouble.
var unstretched = withKey("cluster.timing.stretch", "0")

// withSecret gives all nodes the same cluster secret.
var withSecret = feature{name: "withSecret", stage: tuning, claims: []string{"cluster.secret_file"}, build: func(l *lab) {
	l.set("cluster.secret_file", strings.TrimPrefix(l.shareSecret("secret", "MDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTIzNDU2Nzg5MDE="), ", secret_file: "))
}}

// withNice sets the priority of the agents. That of the systemd unit is -10.
func withNice(nice int) option {
	return feature{name: fmt.Sprint("withNice ", nice), stage: tuning, claims: []string{"the priority"}, build: onNodes(func(n *node) { n.nice = nice })}
}

// withConfig adds lines to the configuration of each node.
func withConfig(lines string) option { return eachNode(func(n *node) { n.config += lines }) }

// eachNode changes what no other option does.
func eachNode(change func(*node)) option { return feature{stage: tuning, build: onNodes(change)} }

// vipLink puts the VIPs on a second interface, eth1, so that it can fail alone.
var vipLink = allOf{
	withKey("vip.interface", "eth1"), withKey("vip.allow", "[10.9.0.0/24]"),
	feature{name: "vipLink", stage: connecting, shares: []string{theNetwork}, claims: []string{"eth1"}, build: onNodes((*node).addVIPLink)},
}

// owning gives the directors a table for start, and what they need to own its VIPs.
func owning(table string) option {
	return allOf{withVIPs, urgent, feature{stage: equipping, name: fmt.Sprintf("owning %q", table), claims: []string{theTable}, build: func(l *lab) { l.table = table }}}
}

// onlyVIPs is owning for a table with these VIPs and no services.
func onlyVIPs(vips ...string) option {
	return allOf{withVIPs, urgent, withoutServices, dualStack, feature{
		name: fmt.Sprint("onlyVIPs", vips), stage: checking, claims: []string{theTable, theVIPs},
		build: func(l *lab) {
			l.vips = append([]string{}, vips...)
			must(l.t, l.nodes[0].accepts())
		},
	}}
}

// heldServers adds the real servers of heldTable, which has each forwarding method and family, and a client.
var heldServers = allOf{withVIPs, withKey("vip.networks", "{inside: eth1}"), feature{
	name: "heldServers", stage: equipping, claims: []string{theServers, "eth1"}, shares: []string{theNetwork}, build: (*lab).addHeldServers,
}}

// advertising sets advert_int of a keepalivedPair, which is 1 otherwise.
func advertising(seconds string) option {
	return allOf{keepalivedPair, feature{name: "advertising " + seconds, stage: tuning, claims: []string{"advert_int"}, build: func(l *lab) { l.keepalived.advert = seconds }}}
}

// routed gives the nodes a default gateway, with a client on each side of it.
var routed = allOf{dualStack, feature{name: "routed", stage: connecting, shares: []string{theNetwork}, build: (*lab).addGateway}}

// echoing runs an echo server on port 80 of each node.
var echoing = feature{name: "echoing", stage: equipping, build: onNodes(func(n *node) { n.lab.serve(n.ns) })}

// echoedVIPs is a VIP of each family, on which the owner itself answers.
var echoedVIPs = allOf{onlyVIPs(pairVIP, pairVIP6), echoing}

// ownedGroups adds the groups a and b to the table, each with the VIPs of one family and an owner of its own.
var ownedGroups = allOf{withVIPs, urgent, dualStack, feature{
	name: "ownedGroups", stage: adapting, claims: []string{theVIPs}, shares: []string{theNetwork}, build: (*lab).addGroups,
}}

// sourceNAT makes the directors forward packets, and adds the clients and real servers of natTable. A planned move
// must end within one lease, so most tests add slowly.
var sourceNAT = allOf{withVIPs, urgent, dualStack, feature{
	name: "sourceNAT", stage: equipping, claims: []string{theServers}, shares: []string{theNetwork}, build: (*lab).addNATHosts,
}}

// youngServers adds the real servers of youngTable, for direct routing in both families, and the client .60.
var youngServers = allOf{dualStack, feature{
	name: "youngServers", stage: equipping, claims: []string{theServers}, shares: []string{theNetwork}, build: (*lab).addYoungHosts,
}}

// withoutSyncKey leaves the key "sync" out of the configuration.
var withoutSyncKey = feature{name: "withoutSyncKey", stage: tuning, build: onNodes(func(n *node) { n.noSync = true })}

// withProgram runs another ipvs-ha, such as a release.
func withProgram(path string) option {
	return feature{name: "withProgram " + path, stage: tuning, claims: []string{"the program"}, build: onNodes(func(n *node) { n.program = path })}
}

// checkedServers adds three real servers that record their connections, and a client. The scheduler of port 80 of the
// first VIP must be rr.
func checkedServers(vips ...string) option {
	return feature{
		name: fmt.Sprint("checkedServers", vips), stage: equipping, claims: []string{theServers}, shares: []string{theNetwork},
		build: func(l *lab) { l.addCheckedServers(vips...) },
	}
}

// anycast gives each node a network of its own behind a router that speaks BGP, and adds that many real servers.
func anycast(servers int) option {
	return feature{
		name: fmt.Sprint("anycast ", servers), stage: wiring, claims: []string{theNetwork, theServers, theRouter},
		build: func(l *lab) { l.addAnycastNetwork(servers) },
	}
}

// ownerByRoute lets the directors of anycast announce ownedVIPs too.
var ownerByRoute = feature{name: "ownerByRoute", stage: adapting, needs: theRouter, claims: []string{"vip.interface", "vip.allow"}, build: (*lab).allowOneOwner}

// inCloud puts the nodes behind a fake provider that attaches cloudVIP. attach has more keys of vip.attach, each after a comma.
func inCloud(attach string) option {
	return allOf{allowing("192.0.2.0/24"), withoutServices, echoing, slowly, withChecker, feature{
		name: "inCloud" + attach, stage: wiring, claims: []string{theNetwork, theTable}, build: func(l *lab) { l.addCloud(attach) },
	}}
}
