package keepalived

import (
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// This file has the differences that no single keyword causes. TestOracleDrawn in e2e looks for further ones.

// weighTracked converts what weights, and their absence, mean for the VIPs and the hooks. It needs the hooks.
func (c *converter) weighTracked() {
	r := &c.router
	listened := len(c.hooks.roles)+len(c.hooks.fifos) > 0
	failsBack := r.failback != 0 || slices.ContainsFunc(r.groups, func(g ipvs.Group) bool { return g.Failback != 0 })
	watched, required := r.watched(), r.required()
	for n, use := range r.tracked {
		if use.weighted && listened { // a lower priority makes keepalived a BACKUP, and is never a FAULT
			r.tracked[n].entry = withKey(use.entry, "fault_hook: false")
		}
		if use.weighted && failsBack {
			c.notes.add(Differs, use.at, "", "there is no failback to a director on which a tracked check fails, even if it fails on the owner too; ipvs-ha transfer then moves the VIPs")
		}

		switch {
		case use.weighted || use.linkOf != nil || watched(use):
		case tracksKeepalived(use.entry):
			c.notes.add(Differs, use.at, "", "this check looks for keepalived itself, so it fails on all directors after the takeover; delete the entry from track")
		case required(use):
			r.tracked[n].entry = withKey(use.entry, "required: true")
			c.notes.add(Differs, use.at, "", "a director on which this check has never passed, or has no result, may still get the VIPs if no other can. For the writer of a database, add primary: true to the entry in track; its failure then runs standby, not fault")
		default:
			c.notes.add(Differs, use.at, "", "if this check fails on all directors, one of them still stays active, because the VIPs of other instances depend on it")
		}
	}
}

// required returns a test for the objects whose failure ends each instance that has a VIP in their group.
func (r *router) required() func(trackUse) bool {
	type need struct {
		by    *unit
		entry string
	}
	needs := map[need]bool{}
	for _, use := range r.tracked {
		if !use.weighted {
			needs[need{use.by, use.entry}] = true
		}
	}

	serving := map[*unit]bool{}
	for _, v := range r.vips {
		serving[v.unit] = true
	}
	if len(serving) == 0 { // the scripts do the serving, as in a cloud
		for _, u := range r.units {
			serving[u] = true
		}
	}

	return func(use trackUse) bool {
		for u := range serving {
			if u.group == use.by.group && !needs[need{u, use.entry}] {
				return false
			}
		}
		return serving[use.by]
	}
}

// tracksKeepalived reports whether an entry of "track" passes only until the takeover.
func tracksKeepalived(entry string) bool {
	return strings.HasPrefix(entry, "{process: keepalived") || strings.HasPrefix(entry, "{unit: keepalived")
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
