package keepalived

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/text/limits"
)

// Node is the configuration of one agent.
type Node struct {
	Title string // such as "director 10.0.0.11, the host of this keepalived.conf"
	YAML  string // with a placeholder in capitals for each address that the configuration lacks
}

// nodes returns the configurations of all agents.
func (c *converter) nodes() []Node {
	r := &c.router
	at := c.start
	if len(r.instances) > 0 {
		at = r.instances[0].Line
	}
	addresses := c.directors()
	size, witness := fmt.Sprintf("expect: %d", len(addresses)), false
	switch {
	case len(addresses) != 2:
	case len(r.instances) > 0 && (len(r.peers) > 0 || len(c.ids) > 1):
		size = "pair: true"
		c.notes.add(Differs, at, "", "the two hosts become a pair, which fails over without a third machine. While one is down, the table cannot be changed. If they lose all contact, both may serve, as with keepalived; a witness prevents that. See docs/pairs.md")
	case len(r.instances) == 0: // a pair would need an interface for VIPs
		size, witness = "expect: 3", true
		c.notes.add(Todo, at, "", "the file does not name the other hosts, so --config prints two directors and a witness, which runs on any third machine. With three or more directors, leave the witness out. For a single host, set expect: 1, and delete join")
	default:
		size, witness = "expect: 3", true
		c.notes.add(Todo, at, "", "the file does not name the other hosts, so --config prints two directors and a witness, which runs on any third machine. With only two machines, import with --peer and the address of the other one instead, which writes this host's configuration for a pair. With three or more directors, leave the witness out")
	}
	c.notes.add(Todo, at, "", "give the cluster a secret, without which its agents do not start. Run (umask 077; head -c 32 /dev/urandom | base64 > /etc/ipvs-ha/secret), copy the file to all nodes, and give it to the user ipvs-ha. For a pair, the import does all that with --peer")
	var list []Node
	for i, address := range addresses {
		title := "director " + address
		if i == 0 && len(c.ids) == 0 {
			title += ", the host of this keepalived.conf"
		}
		cluster := c.cluster(address, addresses, size+r.failbackKey())
		list = append(list, Node{title, cluster + c.accepted(at, cluster, c.director(at, cmp.Or(r.sync, r.main))+c.localYAML(address))})
	}
	if witness {
		list = append(list, Node{"witness, on a third machine", "role: witness\n" + c.cluster("ADDRESS-OF-THE-WITNESS", addresses, size)})
	}
	c.noteHosts(at, len(list))
	return list
}

// directors returns the addresses of the directors, or placeholders.
func (c *converter) directors() []string {
	r := &c.router
	if r.source == "" && len(c.ids) > 1 && len(r.peers) > 1 {
		return r.peers[:min(len(r.peers), limits.Expect)] // lines with @ID would leave one out
	}
	own := cmp.Or(r.source, ownPlaceholder)
	if len(r.peers) > 0 {
		return append([]string{own}, r.peers[:min(len(r.peers), limits.Expect-1)]...)
	}
	if len(c.ids) > 1 {
		var list []string
		for _, id := range c.ids[:min(len(c.ids), limits.Expect)] {
			list = append(list, idPlaceholder(id))
		}
		return list
	}
	return []string{own, "ADDRESS-OF-THE-OTHER-HOST"}
}

const ownPlaceholder = "ADDRESS-OF-THIS-HOST"

// idPlaceholder stands for the address of the host with that --config-id.
func idPlaceholder(id string) string {
	return "ADDRESS-OF-" + strings.Map(func(r rune) rune {
		if r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || r == '.' || r == '_' {
			return r
		}
		return '-'
	}, id)
}

func (c *converter) cluster(address string, join []string, size string) string {
	return fmt.Sprintf("cluster: {name: %s, address: %s, join: %s, %s,\n%s  }\n", c.clusterName(), yamlText(address), yamlList(join), size, secretKey)
}

// secretKey names a file that the operator must create.
const secretKey = "  secret_file: /etc/ipvs-ha/secret,   # to do: create it; see docs/reference/security.md\n"

// clusterName returns a name with the virtual_router_id, which is unique on its network, too.
func (c *converter) clusterName() string {
	if list := c.router.instances; len(list) > 0 && list[0].id != 0 {
		return "lb" + strconv.Itoa(list[0].id)
	}
	return "lb"
}

// director returns the settings that only directors have. sync is the interface for connection sync, or "".
func (c *converter) director(at line, sync string) string {
	r := &c.router
	var b strings.Builder
	if len(c.doc.Services) > 0 && sync != "" {
		fmt.Fprintf(&b, "sync: {interface: %s} # to receive keepalived's connections\n", yamlText(sync))
	}
	b.WriteString(c.vipYAML(at))
	tracked := r.trackEntries()
	if len(tracked) > limits.Tracked {
		c.notes.add(Lost, at, "track_interface", "an agent tracks at most %d objects; the others are left out", limits.Tracked)
	}
	for i, entry := range tracked[:min(len(tracked), limits.Tracked)] {
		if i == 0 {
			b.WriteString("track:\n")
		}
		b.WriteString("  - " + entry + "\n")
	}
	b.WriteString(c.hooks.yaml())
	b.WriteString(c.mailYAML)
	return b.String()
}
