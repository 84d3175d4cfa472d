package keepalived

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/internal/text/lazy"
	"github.com/ipvs-ha/ipvs-ha/internal/text/limits"
	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// sentences are a list without repetitions.
type sentences []string

func (list *sentences) add(format string, args ...any) {
	const most = 12 // a note has a limit
	if text := fmt.Sprintf(format, args...); len(*list) < most && !slices.Contains(*list, text) {
		*list = append(*list, text)
	}
}

// trackInstead returns the tracked checks that replace the services, as lines of the configuration, and the sentences about them.
func (c *converter) trackInstead(list []loneService) (yaml string, advice sentences) {
	tracked, heading := len(c.router.trackEntries()), "track:\n"
	if tracked > 0 {
		heading = ""
		advice.add("In each director's configuration, add the entries below to track.")
	} else {
		advice.add("Add track to each director's configuration.")
	}
	if slices.ContainsFunc(list, c.hasHealthHook) {
		advice.add("Under hooks, remove the entries that name a deleted service, and any key that is then empty.")
	}
	advice.add("The program must listen on all addresses.")
	if slices.ContainsFunc(list, func(s loneService) bool { return c.downEffects(s).stopsKeepalived != "" }) {
		advice.add("keepalived stayed stopped after a failure, but here a host can get the VIP again once its check passes.")
	}
	var entries []string
	groups := map[string][]string{}
	for _, s := range list {
		adviseOn(s, &advice)
		for _, entry := range c.selfEntries(s, &advice) {
			if groups[entry] == nil {
				entries = append(entries, entry)
			}
			groups[entry] = append(groups[entry], c.groupOf(s.Key))
		}
	}
	if tracked+len(entries) > limits.Tracked {
		advice.add("An agent tracks at most %d objects, so choose among the entries.", limits.Tracked)
	}
	for i, entry := range entries {
		if names := groups[entry]; len(c.doc.Groups) > 0 && !slices.Contains(names, "") {
			slices.Sort(names)
			entry = withKey(entry, "groups: "+yamlList(slices.Compact(names)))
		}
		entries[i] = "  - " + entry
	}
	return heading + strings.Join(entries, "\n"), append(advice, `See "A server that is the host itself" in docs/reference/keepalived.md`)
}

func (c *converter) hasHealthHook(s loneService) bool {
	names := func(entry string) bool { return strings.HasPrefix(entry, "{service: "+yamlText(s.Key.String())+",") }
	return slices.ContainsFunc(c.hooks.servers, names) || slices.ContainsFunc(c.hooks.services, names)
}

// groupOf returns the name of the group that has the address of a service, or "" for a mark.
func (c *converter) groupOf(k ipvs.ServiceKey) string {
	if k.FWMark != 0 {
		return ""
	}
	for _, g := range c.doc.Groups {
		if slices.Contains(g.VIPs, k.Addr) {
			return g.Name
		}
	}
	return slot.DefaultName
}

// adviseOn says what else IPVS did for s.
func adviseOn(s loneService, advice *sentences) {
	if rule := s.redirection(); rule != "" {
		advice.add("Clients use port %d, and the program %d, so each director needs a lasting rule such as: %s.", s.Key.Port, s.destination().Addr.Port(), rule)
	}
	if s.Key.Protocol == ipvs.UDP {
		advice.add("A UDP program must answer from the address that the client has used.")
	}
	if last := s.Destinations[len(s.Destinations)-1]; last.Backup {
		advice.add("The sorry server %s goes with the service; if it is the other director, the VIP moves to it instead.", last.Addr.Addr())
	}
}

// redirection returns the command that leads the clients of s to the port of its server, or "" if they use that port.
func (s loneService) redirection() verbatim {
	port := s.destination().Addr.Port()
	if s.Key.Port == 0 || port == 0 || port == s.Key.Port {
		return ""
	}

	program := map[bool]string{true: "iptables", false: "ip6tables"}[s.Key.Addr.Is4()]
	return verbatim(fmt.Sprintf("%s -t nat -A PREROUTING -d %s -p %s --dport %d -j REDIRECT --to-ports %d",
		program, s.Key.Addr, strings.ToLower(s.Key.Protocol.String()), s.Key.Port, port))
}

// selfEntries converts the checks of s to entries of "track". They name no host's address, so all directors can have them.
func (c *converter) selfEntries(s loneService, advice *sentences) (entries []string) {
	for _, name := range s.Checks.List() {
		at := slices.IndexFunc(c.doc.Checks, func(check ipvs.Check) bool { return check.Name == name })
		if at < 0 {
			continue
		}
		check := c.doc.Checks[at]
		keys := c.selfTest(s, check, advice)
		if keys == "" {
			continue
		}
		timing := []string{fmt.Sprint("interval: ", check.Interval), fmt.Sprint("timeout: ", check.Timeout)}
		if check.Retry != 0 {
			timing = append(timing, fmt.Sprint("retry_interval: ", check.Retry))
		}
		entries = append(entries, trackEntry(keys, false, append(timing, fmt.Sprint("rise: ", check.Rise), fmt.Sprint("fall: ", check.Fall))...))
	}
	switch port := s.destination().Addr.Port(); {
	case len(entries) > 0:
		return entries
	case s.Key.Protocol == ipvs.TCP && port != 0:
		return []string{trackEntry(portTest(netip.AddrPortFrom(loopback(s.host()), port)), false)}
	}
	advice.add("No tracked check tests %s, so replace PROGRAM with the name of its process.", s.Key)
	return []string{"{process: PROGRAM}"}
}

// selfTest returns the keys of a tracked check that tests what check does, or "" if there is none.
func (c *converter) selfTest(s loneService, check ipvs.Check, advice *sentences) string {
	a := cmp.Or(check.Address, s.host())
	if own := a == s.host() || c.isVIP(a) || c.hosts.sources[a] != "" || c.hosts.maybeOnOwnHost() && slices.Contains(c.hosts.here, a); own {
		a = loopback(a)
	}
	target := netip.AddrPortFrom(a, cmp.Or(check.Port, s.destination().Addr.Port()))
	switch h := check.HTTP; {
	case check.TCP != nil:
		return portTest(target)
	case check.SMTP != nil, h != nil && h.Host != "":
		advice.add("The entry tests only the port %d; for an SMTP greeting or a virtualhost, track a script with exec.", target.Port())
		return portTest(target)
	case h != nil:
		if h.MD5 != "" || h.Body != "" || h.NotBody != "" {
			advice.add("The entry for HTTP does not test the body; for that, track a script with exec.")
		}
		scheme := map[bool]string{true: "https://", false: "http://"}[h.TLS != nil]
		keys := "http: " + strconv.Quote(scheme+target.String()+cmp.Or(h.Path, "/"))
		if len(h.Status) > 0 {
			keys += ", status: [" + shorten.Join(h.Status, ", ", ipvs.StatusRange.String) + "]"
		}
		return keys
	case check.DNS != nil:
		advice.add("The entry for DNS passes with any answer, and needs dig and ipvs-ha-checker.")
		return "exec: " + yamlList([]string{"/usr/bin/dig", "@" + a.String(), "-p", strconv.Itoa(int(target.Port())), "+tries=1", "-q", cmp.Or(check.DNS.Name, "."), "-t", cmp.Or(check.DNS.Type, "SOA")})
	case check.Exec != nil:
		return c.selfCommand(s, check.Exec, advice)
	}
	return ""
}

var addressLike = lazy.MustCompile(`\d+(\.\d+){3}|[\da-f]*(:[\da-f]*){2,}`)

// selfCommand returns the keys that run the MISC_CHECK from which check was made, with a loopback address for the server's.
func (c *converter) selfCommand(s loneService, check *ipvs.ExecCheck, advice *sentences) string {
	for _, p := range s.server.probes {
		if p.command == nil || p.dynamic { // with misc_dynamic, a healthy server may exit with any status from 2
			continue
		}
		whole, _ := commandOf(commandFor(p, s.destination()))
		if c.local.commands[whole] != check.Run && !slices.Equal(p.command[1:], check.Args) {
			continue
		}
		args := slices.Clone(p.command)
		for i := points(1, !opensFile(args)); i < len(args); i++ {
			args[i] = addressLike().ReplaceAllStringFunc(args[i], func(text string) string {
				if text == s.host().String() {
					return loopback(s.host()).String()
				}
				return text
			})
		}
		if command, ok := commandOf(args); ok {
			advice.add("The command of exec must test the host on which it runs; if only a primary passes it, add primary: true.")
			return "exec: " + command
		}
	}
	return ""
}

func portTest(target netip.AddrPort) string { return "tcp: " + yamlText(target.String()) }

// loopback returns a if it is a loopback address, and otherwise the one of its family.
func loopback(a netip.Addr) netip.Addr {
	switch {
	case a.IsLoopback():
		return a
	case a.Is4():
		return netip.AddrFrom4([4]byte{127, 0, 0, 1})
	}
	return netip.IPv6Loopback()
}
