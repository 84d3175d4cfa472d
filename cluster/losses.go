package cluster

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/raft"
)

// losses are the members that will not return with their data, after a round of hellos. They decide nothing but advice.
type losses struct {
	reinstalled []string // ids
	damaged     string   // id of the peer that has said that it cannot start
	recovery    string   // see State.Recovery
}

// isEmpty reports whether a node without a cluster answers at address.
func (p *peerMonitor) isEmpty(ctx context.Context, address string) bool {
	h, err := p.requests.hello(ctx, "", address)
	return err == nil && h.ClusterID == ""
}

// predates reports whether h comes from a disk of the time before the cluster with that id.
func (h hello) predates(clusterID string) bool {
	return h.ClusterID == "" && (h.Vote == nil || h.Vote.ClusterID != clusterID)
}

// noteLosses publishes the losses after a round of hellos.
func (p *peerMonitor) noteLosses(reinstalled []string, answers map[string]hello) {
	l := losses{reinstalled: reinstalled}
	if id := p.damaged.Load(); id != nil {
		_, answered := answers[*id]
		_, member := p.raft.server(*id)
		if answered || !member || slices.Contains(reinstalled, *id) {
			p.damaged.CompareAndSwap(id, nil)
		} else {
			l.damaged = *id
		}
	}

	if len(reinstalled) > 0 || l.damaged != "" {
		l.recovery = p.adviseRecovery(l, answers)
	}
	p.losses.Store(&l)
}

// adviseRecovery returns State.Recovery.
func (p *peerMonitor) adviseRecovery(l losses, answers map[string]hello) string {
	var dead, silent, others []string
	voters, left := 0, 0
	for _, s := range p.raft.servers() {
		id := string(s.ID)
		lost := id == l.damaged || slices.Contains(l.reinstalled, id)
		if lost {
			dead = append(dead, p.raft.name(id))
		} else if id != p.id {
			others = append(others, p.raft.name(id))
			if _, ok := answers[id]; !ok {
				silent = append(silent, p.raft.name(id))
			}
		}

		if s.Suffrage == raft.Voter {
			if voters++; !lost {
				left++
			}
		}
	}
	if left > voters/2 || p.recovering() {
		return ""
	}

	// The holder of a loan admits a new peer without a recovery.
	if other, two := p.otherHalf(); two && p.cfg.Pair.Wanted && other.ID == p.identity.Get().Peer.ID {
		if l.damaged == "" && p.loan().StandsIn {
			return ""
		}
		return recoverPair(p.cfg.Node, p.raft.name(other.ID), p.loan().Lender)
	}

	// Each recovered node takes the VIPs, so all survivors must name the same one.
	if best := p.newestSurvivor(answers); best.ID != p.id {
		return cmp.Or(best.Recovery, "see ipvs-ha status on "+best.Name+", which has the newest table")
	}

	slices.Sort(dead)
	advice := fmt.Sprintf("run on %s: systemctl stop ipvs-ha; ipvs-ha recover %s--dead %s --yes; systemctl start ipvs-ha", p.cfg.Node, p.cfg.configFlag(), strings.Join(dead, ","))
	if len(others) > 0 {
		slices.Sort(others)
		advice += fmt.Sprintf("; then, on %s, stop the agent, delete its data directory, and start it", strings.Join(others, ", "))
	}
	if len(silent) > 0 {
		slices.Sort(silent)
		advice = fmt.Sprintf("first start %s, whose table may be newer; if you cannot, %s", strings.Join(silent, ", "), advice)
	}
	return advice
}

// newestSurvivor returns the hello of the member with the newest log. It has only the id and the log if that is this node.
func (p *peerMonitor) newestSurvivor(answers map[string]hello) hello {
	log := leaseRaft{p.raft}
	best := hello{entry: p.self, LogTerm: log.LastTerm(), LastIndex: log.LastIndex()}
	ownTerm := best.LogTerm
	for _, s := range p.raft.servers() {
		h, ok := answers[string(s.ID)]
		h.LogTerm = cmp.Or(h.LogTerm, ownTerm) // it may still know a leader
		if ok && cmp.Or(cmp.Compare(h.LogTerm, best.LogTerm), cmp.Compare(h.LastIndex, best.LastIndex), cmp.Compare(best.Name, h.Name)) > 0 {
			best = h
		}
	}
	return best
}

// configFlag returns the flag that names Config.File to a shell, with a space after it, or "".
func (c Config) configFlag() string {
	switch {
	case c.File == "":
		return ""
	case strings.ContainsAny(c.File, " \t'\"\\$`&|;<>()*?[]{}#!~"):
		return "--config '" + strings.ReplaceAll(c.File, "'", `'\''`) + "' "
	}
	return "--config " + c.File + " "
}

// explainLeaderless returns why a node cannot join or follow the cluster of peers, none of which knows a leader.
func (j *joiner) explainLeaderless(rec record, peers []hello) string {
	members := slices.DeleteFunc(slices.Clone(peers), func(h hello) bool { return !h.Member })
	slices.SortFunc(members, func(a, b hello) int { return strings.Compare(a.Name, b.Name) })
	reason := fmt.Sprintf("no reachable member of cluster %s knows a leader", j.cfg.Cluster)
	if rec.Member || len(members) == 0 {
		return reason + j.cfg.startOthers()
	}

	if h := members[0]; h.Paired {
		dead := "PEER"
		if i := slices.IndexFunc(h.Members, func(e entry) bool { return e.ID != h.ID }); i >= 0 {
			dead = h.Members[i].Name
		}
		return fmt.Sprintf("%s has the table, but belongs to a pair, and cannot admit a node without its peer; if this node replaces that peer, %s",
			h.Name, cmp.Or(h.Recovery, recoverPair(h.Name, dead, h.party().Lent != 0)))
	}

	reason = fmt.Sprintf("the table is on %s, but %s", strings.Join(names(members), ", "), reason)
	if i := slices.IndexFunc(members, func(h hello) bool { return h.Recovery != "" }); i >= 0 {
		return reason + ", because too many were reinstalled; " + members[i].Recovery
	}
	return reason + j.cfg.startOthers()
}
