package keepalived

import (
	"net/netip"
	"path"
	"slices"
	"strings"
	"sync"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A notifier is a virtual_server, with what it has become in the table.
type notifier struct {
	*virtual
	services []ipvs.ServiceKey
	members  []member // of the first service: keepalived runs a script once for a whole virtual_server_group
	anycast  bool     // a group does the work of its quorum_up and quorum_down
	alpha    bool
	omega    func() bool // consumes the keyword, which means nothing without a script or a FIFO
}

// A member is a real_server, and its address in the table.
type member struct {
	*server
	destination netip.AddrPort
}

// addServer records that r has become a destination of the service with key k.
func (h *hooks) addServer(v *virtual, r *server, k ipvs.ServiceKey, destination netip.AddrPort) {
	if len(h.virtuals) == 0 || h.virtuals[len(h.virtuals)-1].virtual != v {
		h.virtuals = append(h.virtuals, &notifier{
			virtual: v, alpha: holds(v.statement, "alpha"), omega: sync.OnceValue(func() bool { return v.Has("omega") }),
		})
	}
	n := h.virtuals[len(h.virtuals)-1]
	if len(n.services) == 0 || n.services[len(n.services)-1] != k {
		n.services = append(n.services, k)
	}
	if len(n.services) == 1 {
		n.members = append(n.members, member{r, destination})
	}
}

// edges say what keepalived reports at its start and stop.
type edges struct {
	assume     string
	downAtStop bool
}

func (e edges) yaml() (settings []string) {
	if e.assume != "up" {
		settings = append(settings, "assume: "+e.assume)
	}
	if e.downAtStop {
		settings = append(settings, "down_at_stop: true")
	}
	return settings
}

// holds reports whether s has a statement with that keyword, and consumes nothing.
func holds(s *statement, keyword string) bool {
	return slices.ContainsFunc(s.Body, func(inner *statement) bool { return inner.Keyword() == keyword })
}

// alphaIn returns the setting of alpha in a real_server or a check.
func alphaIn(s *statement, inherited bool) bool {
	for _, inner := range s.Body {
		if inner.Keyword() == "alpha" {
			inherited = !slices.Contains([]string{"false", "off", "no"}, inner.Peek())
		}
	}
	return inherited
}

// startsDown reports whether keepalived waits for the first result of m, because one of its checks has alpha.
func (n *notifier) startsDown(m member) bool {
	own := alphaIn(m.statement, n.alpha)
	return slices.ContainsFunc(m.Body, func(check *statement) bool {
		return (strings.HasSuffix(check.Keyword(), "_CHECK") || strings.HasSuffix(check.Keyword(), "_GET")) && alphaIn(check, own)
	})
}

// serverEdges: keepalived reports the first result of a server with alpha, and otherwise only a failure.
func (n *notifier) serverEdges(m member, globals *statement) edges {
	e := edges{"up", n.omega()}
	if globals.Has("rs_init_notifies") || n.startsDown(m) {
		e.assume = "nothing"
	}
	return e
}

// serviceEdges: a service begins without its quorum, which keepalived reports only if there is a sorry server. Servers
// without alpha give it the quorum at once, so that their failure is reported too.
func (n *notifier) serviceEdges() edges {
	e := edges{"down", n.omega()}
	if n.sorry != nil || slices.ContainsFunc(n.members, func(m member) bool { return !n.startsDown(m) }) {
		e.assume = "nothing"
	}
	return e
}

// healthScripts converts notify_up, notify_down, quorum_up and quorum_down.
func (c *converter) healthScripts(globals *statement) {
	for _, n := range c.hooks.virtuals {
		service := "service: " + yamlText(n.services[0].String())
		for _, m := range n.members {
			if holds(m.statement, "notify_up") || holds(m.statement, "notify_down") {
				c.healthHook(&c.hooks.servers, m.statement, "notify_", service+", server: "+yamlText(m.destination.String()), n.serverEdges(m, globals))
			}
		}
		if !n.anycast && (holds(n.statement, "quorum_up") || holds(n.statement, "quorum_down")) {
			c.healthHook(&c.hooks.services, n.statement, "quorum_", service, n.serviceEdges())
		}
	}
}

// healthHook adds an entry for the scripts of owner whose keywords begin with prefix.
func (c *converter) healthHook(to *[]string, owner *statement, prefix, subject string, e edges) {
	entry, down := []string{subject}, false
	for _, state := range []string{"up", "down"} {
		s, args := c.notifyScript(owner, prefix+state)
		switch {
		case s == nil:
		case slices.ContainsFunc(args, func(arg string) bool { return arg == "ipvsadm" || strings.HasSuffix(arg, "/ipvsadm") }):
			c.notes.add(Lost, s.Line, s.Keyword(), "the command changes the kernel's table, which belongs to the agent, so it is left out. Add the service that it changes to the table, with the same checks")
		case c.changesVIP(args):
			c.notes.add(Lost, s.Line, s.Keyword(), "the command adds or deletes a VIP, which only the agent may do, so it is left out. The %s, whatever the state of the services", c.router.whoHasVIPs())
		case len(*to) == configs.MaxHealthHooks:
			c.notes.add(Lost, s.Line, s.Keyword(), "the agent's configuration has commands for at most %d servers and as many services; one entry without a name is for all", configs.MaxHealthHooks)
		default:
			if command := c.hookCommand(s, args); command != "" {
				entry, down = append(entry, state+": "+command), state == "down"
				c.notes.add(Differs, s.Line, "notify_up, quorum_up", "each director runs the commands for servers and services, from the results of the active director. None runs before a server's first result, even without alpha")
			}
		}
	}
	if e.downAtStop = e.downAtStop && down; len(entry) > 1 {
		*to = append(*to, "{"+strings.Join(append(entry, e.yaml()...), ", ")+"}")
	}
}

// changesVIP reports whether a command is like "ip address add VIP".
func (c *converter) changesVIP(args []string) bool {
	if path.Base(args[0]) != "ip" || !slices.ContainsFunc(args, func(arg string) bool { return arg == "a" || arg == "addr" || arg == "address" }) {
		return false
	}
	return slices.ContainsFunc(args, func(arg string) bool {
		prefix, err := ipvs.ParsePrefix(arg)
		return err == nil && slices.ContainsFunc(c.router.vips, func(v address) bool { return v.prefix.Addr() == prefix.Addr() })
	})
}

// isCommand reports whether a keyword is that of a script for a server or a service.
func isCommand(name string) bool {
	return slices.Contains([]string{"notify_up", "notify_down", "quorum_up", "quorum_down"}, name)
}
