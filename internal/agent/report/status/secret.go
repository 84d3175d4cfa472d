package status

import (
	"slices"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/reply"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
)

// secretOf returns api.NodeStatus.Secret.
func secretOf(c configs.Cluster) string {
	switch {
	case c.Open:
		return api.SecretNone
	case c.LacksSecretKey():
		return api.SecretOmitted
	}
	return api.SecretSet
}

// openByOmission returns a fault if a member lacks cluster.secret_file. It is only a note until all members know the
// value none, because an upgrade must not fail for a fault that cannot be ended yet.
func (v view) openByOmission() []api.Fault {
	if len(v.state.Members) == 0 { // this node says why it waits
		return nil
	}

	var omitting, knowing []string
	for _, n := range v.nodes {
		if n.Secret == api.SecretOmitted {
			omitting = append(omitting, n.Name)
		}
		if n.Secret != "" && n.Version != "" {
			knowing = append(knowing, n.Version)
		}
	}
	if len(omitting) == 0 {
		return nil
	}

	f := reply.Fault(fault.NoSecret, "the cluster has no secret, so any host that reaches the cluster port can join it and change the table; "+
		"cluster.secret_file is missing on "+shorten.SomeOf(omitting))

	// A member that does not answer is known only by its version.
	mayBeOlder := func(n api.NodeStatus) bool { return n.Secret == "" && !slices.Contains(knowing, n.Version) }
	if slices.ContainsFunc(v.nodes, mayBeOlder) {
		f.Severity = api.Note
		f.Remedy = "upgrade all members; then " + f.Remedy
	}
	return []api.Fault{f}
}
