package random

import (
	"fmt"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// anchors are the addresses by which the client judges their groups. The others change groups amid faults, so a member
// may not know where they are.
var anchors = []string{mainVIP, groupVIP, groupVIPs["a"], groupVIPs["b"], ordersVIP, stockVIP, readerVIP}

// groupOf returns what a member says about the group of an address. It is empty if that lists no such address.
func (s status) groupOf(vip string) groupStatus {
	if vip == mainVIP {
		return s.Default
	}
	for _, g := range append([]groupStatus{s.Default}, s.Groups...) {
		if slices.Contains(g.VIPs, vip) {
			return g
		}
	}
	return groupStatus{}
}

// visited returns the anchors that this cluster has.
func (r *run) visited() []string {
	return slices.DeleteFunc(slices.Clone(anchors), func(vip string) bool {
		return r.probes[vip] == nil && (vip != groupVIP || !r.has("group"))
	})
}

// An outcome is what the client has got from one address in a view.
type outcome struct {
	// Both are true if only the program has answered, or only the service.
	served, refused bool
	owners          []*host
}

func (v *view) outcome(vip string) outcome {
	program, owners := v.answers[vip] != "", v.ownersOf[vip]
	switch vip {
	case mainVIP:
		program, owners = v.answer != "", v.owners
	case groupVIP:
		program = !slices.Contains(v.dark, vip)
	}
	// An agent need not know that the program beside a service listens on that address too.
	if service, exists := v.services[vip]; exists {
		return outcome{service, !service || !program, owners}
	}
	return outcome{program, !program, owners}
}

func statesAreTrue(r *run, v *view) error {
	for _, vip := range r.visited() {
		got := v.outcome(vip)
		// The client may reach the other half of a pair, or a host that the members do not count.
		elsewhere := len(got.owners) > 1 || r.rivals || slices.ContainsFunc(got.owners, func(h *host) bool { return h.standing != member })
		if elsewhere {
			continue
		}
		for h, verdict := range v.verdicts {
			switch g := verdict.groupOf(vip); {
			case g.Clients == api.ClientsServed && got.refused:
				return fmt.Errorf("the client gets nothing from %s, but %s says that %s is served; owners: %v", vip, h, g.Name, got.owners)
			case g.Clients == api.ClientsNotServed && got.served:
				return fmt.Errorf("the client is served at %s, but %s says that %s is not served: %s; owners: %v", vip, h, g.Name, g.Why, got.owners)
			}
		}
	}
	return nil
}

// allServed keeps a status that never knows anything from passing statesAreTrue.
func allServed(r *run, v *view) error {
	if !r.mustPass() {
		return nil
	}
	for h, verdict := range v.verdicts {
		for _, vip := range r.visited() {
			if g := verdict.groupOf(vip); g.Clients != api.ClientsServed && !v.outdated(h) {
				return fmt.Errorf("%s says that the group %q of %s is %q: %s", h, g.Name, vip, g.Clients, g.Why)
			}
		}
	}
	return nil
}
