package keepalived

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Node is the configuration of one agent.
type Node struct {
	Title string // such as "director 10.0.0.11, the host of this keepalived.conf"
	YAML  string // with a placeholder in capitals for each address that the configuration lacks
}

// Limits of an agent's configuration.
const (
	maxVoters  = 7
	maxTracked = 32
)

// nodes returns the configurations of all agents. It returns nil if the configuration has no
// vrrp_instance, because it then says nothing about the hosts.
func (c agents) nodes() []Node {
	r := &c.router
	if len(r.instances) == 0 {
		return nil
	}
	if len(r.tracked) > maxTracked {
		c.notes.add(Lost, r.instances[0].line, "track_interface", "an agent tracks at most %d objects; the others are left out", maxTracked)
	}
	addresses := c.directors()
	size, witness := fmt.Sprintf("expect: %d", len(addresses)), false
	switch at := r.instances[0].line; {
	case len(addresses) != 2:
	case len(r.peers) > 0 || len(c.ids) > 1:
		size = "pair: true"
		c.notes.add(Differs, at, "", "the two hosts become a pair, which fails over without a third machine. While one is down, the table cannot be changed. If they lose all contact, both may serve, as with keepalived; a witness prevents that. See docs/pairs.md")
	default:
		size, witness = "expect: 3", true
		c.notes.add(Todo, at, "", "the file does not name the other hosts, so --config prints two directors and a witness, which runs on any third machine. With only two machines, leave the witness out, and replace expect: 3 with pair: true; see docs/pairs.md. With three or more directors, leave the witness out too")
	}
	var list []Node
	for i, address := range addresses {
		title := "director " + address
		if i == 0 && len(c.ids) == 0 {
			title += ", the host of this keepalived.conf"
		}
		list = append(list, Node{title, c.cluster(address, addresses, size) + c.director() + checks(c).localYAML(address)})
	}
	if witness {
		list = append(list, Node{"witness, on a third machine", "role: witness\n" + c.cluster("ADDRESS-OF-THE-WITNESS", addresses, size)})
	}
	return list
}

// directors returns the addresses of the directors, or placeholders.
func (c agents) directors() []string {
	r := &c.router
	if r.source == "" && len(c.ids) > 1 && len(r.peers) > 1 {
		return r.peers[:min(len(r.peers), maxVoters)] // lines with @ID would leave one out
	}
	own := cmp.Or(r.source, "ADDRESS-OF-THIS-HOST")
	if len(r.peers) > 0 {
		return append([]string{own}, r.peers[:min(len(r.peers), maxVoters-1)]...)
	}
	if len(c.ids) > 1 {
		var list []string
		for _, id := range c.ids[:min(len(c.ids), maxVoters)] {
			list = append(list, "ADDRESS-OF-"+id)
		}
		return list
	}
	return []string{own, "ADDRESS-OF-THE-OTHER-HOST"}
}

func (c agents) cluster(address string, join []string, size string) string {
	quoted := make([]string, len(join))
	for i, one := range join {
		quoted[i] = yamlText(one)
	}
	return fmt.Sprintf("cluster: {name: %s, address: %s, join: [%s], %s}\n", c.clusterName(), yamlText(address), strings.Join(quoted, ", "), size)
}

// clusterName returns a name with the virtual_router_id, which is unique on its network, too.
func (c agents) clusterName() string {
	if id := c.router.instances[0].last("virtual_router_id"); id != nil && strings.Trim(id.arg(1), "0123456789") == "" && id.arg(1) != "" && len(id.arg(1)) < 4 {
		return "lb" + id.arg(1)
	}
	return "lb"
}

// director returns the settings that only directors have.
func (c agents) director() string {
	r := &c.router
	var b strings.Builder
	sync := r.sync
	if sync == "" {
		sync = r.main
	}
	if len(c.doc.Services) > 0 {
		fmt.Fprintf(&b, "sync: {interface: %s} # to receive keepalived's connections\n", yamlText(sync))
	}
	fmt.Fprintf(&b, "vip: {interface: %s", yamlText(r.main))
	if len(c.networks) > 0 {
		var networks []string
		for _, name := range slices.Sorted(maps.Keys(c.networks)) {
			networks = append(networks, name+": "+yamlText(c.networks[name]))
		}
		fmt.Fprintf(&b, ", networks: {%s}", strings.Join(networks, ", "))
	}
	b.WriteString("}\n")
	for i, entry := range r.tracked[:min(len(r.tracked), maxTracked)] {
		if i == 0 {
			b.WriteString("track:\n")
		}
		b.WriteString("  - " + entry + "\n")
	}
	b.WriteString(c.hooks.yaml())
	return b.String()
}
