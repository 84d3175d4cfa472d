package keepalived

import (
	"strings"
)

// roles converts priorities and sync groups. All VIPs have one director here.
func (c agents) roles(root *statement) {
	r := &c.router
	if len(r.instances) == 0 {
		return
	}
	grouped := map[string]bool{}
	groups := 0
	for _, g := range root.all("vrrp_sync_group") {
		groups++
		for _, list := range g.all("group") {
			for _, entry := range list.body {
				entry.done = true
				for _, name := range entry.fields() {
					grouped[name] = true
				}
			}
		}
	}
	first := r.instances[0]
	together := groups == 1
	var opposite *instance
	best := first
	for _, i := range r.instances {
		together = together && grouped[i.arg(1)]
		if i.master != first.master && i.priority != first.priority && i.master == (i.priority > first.priority) {
			opposite = i
		}
		if i.priority > best.priority {
			best = i
		}
	}
	switch {
	case opposite != nil && !together:
		c.notes.add(Lost, opposite.line, "vrrp_instance", "%s and %s prefer different hosts. Here one director has all VIPs, and the others are standby", first.arg(1), opposite.arg(1))
		best = first
	case len(r.instances) > 1 && !together:
		c.notes.add(Differs, r.instances[1].line, "vrrp_instance", "%s can move alone in keepalived. Here all VIPs move together, as in a vrrp_sync_group", instanceNames(r.instances))
	}
	c.preempt(best)
}

func instanceNames(list []*instance) string {
	var names []string
	for _, i := range list {
		names = append(names, i.arg(1))
		if len(names) == 3 && len(list) > 4 {
			return strings.Join(names, ", ") + " and the others"
		}
	}
	return joinWords(names)
}
