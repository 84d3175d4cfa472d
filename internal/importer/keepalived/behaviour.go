package keepalived

import (
	"slices"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// This file has the differences that no single keyword causes. TestOracleDrawn in e2e looks for further ones.

// weighTracked converts what weights mean for the hooks, and notes what their absence means for the VIPs. It needs the hooks.
func (c *converter) weighTracked() {
	r := &c.router
	listened := len(c.hooks.roles)+len(c.hooks.fifos) > 0
	hasWeights, watched := map[string]bool{}, r.watched()
	for _, use := range r.tracked {
		hasWeights[use.by.group] = hasWeights[use.by.group] || use.weighted
	}
	failsBack := r.failback != 0 || slices.ContainsFunc(r.groups, func(g ipvs.Group) bool { return g.Failback != 0 })
	for n, use := range r.tracked {
		if use.weighted && listened { // a lower priority makes keepalived a BACKUP, and is never a FAULT
			r.tracked[n].entry = withKey(use.entry, "fault_hook: false")
		}
		if use.weighted && failsBack {
			c.notes.add(Differs, use.at, "", "there is no failback to a director on which a tracked check fails, even if it fails on the owner too; ipvs-ha transfer then moves the VIPs")
		}
		if use.weighted || use.linkOf != nil || watched(use) {
			continue
		}
		c.notes.add(Differs, use.at, "", "if a tracked check fails on all directors, one of them still has the VIPs and runs no fault hook, while keepalived gives them up. Where only a host that passes may have them, as with the writer of a database, add primary: true to the entry in track; its failure then runs standby, not fault")
		if hasWeights[use.by.group] {
			c.notes.add(Differs, use.at, "", "in keepalived, a failed check without a weight is worse than any with one. Here they count the same, so a director that fails this one may keep the VIPs. To prevent that, add optional: true to the entries in track that had a weight; status --check then ignores their failures")
		}
	}
}

// noteHosts notes what follows from the number of nodes.
func (c *converter) noteHosts(at line, nodes int) {
	r := &c.router
	if r.source == "" && len(r.peers) > 1 && len(c.ids) < 2 && !c.hosts.onOwnHost() {
		c.notes.add(Todo, at, "", "the import takes every address in unicast_peer for another host. If one belongs to this host, the cluster would wait for a director that does not exist: import the installed file on that host, or add unicast_src_ip with its address")
	}
	if nodes > 2 && len(r.instances) > 0 { // all nodes of cluster.expect vote
		c.notes.add(Differs, at, "", "keepalived serves as long as one host runs. Here nobody serves without a majority, which is %d of %d voting nodes, even if the others were shut down cleanly. When the majority is lost or returns, any director may serve for a moment, so the hooks standby and fault must undo active. If the last host must serve alone, use only two, with pair: true. After a lasting loss, ipvs-ha recover lets one go on; see \"A lost majority\" in docs/troubleshooting.md", nodes/2+1, nodes)
	}
}
