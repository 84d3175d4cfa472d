package impact

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// An OwnedQuestion asks a director which of its settings do not suit groups with one owner.
type OwnedQuestion struct {
	VIPs    []netip.Addr `json:"vips,omitempty"`    // of all these groups
	Sources []string     `json:"sources,omitempty"` // that the checks use

	before, after ipvs.Table
	all           bool
}

func askOwned(before, after ipvs.Table, all bool) OwnedQuestion {
	if !all && before.Groups().Equal(after.Groups()) && slices.Equal(sources(before), sources(after)) {
		return OwnedQuestion{}
	}
	var vips []netip.Addr
	for _, g := range after.Owned() {
		vips = append(vips, g.VIPs...)
	}
	if vips == nil {
		return OwnedQuestion{}
	}
	return OwnedQuestion{VIPs: vips, Sources: sources(after), before: before, after: after, all: all}
}

// IsZero reports whether there is nothing to ask.
func (q OwnedQuestion) IsZero() bool { return len(q.VIPs) == 0 }

func sources(t ipvs.Table) (names []string) {
	for _, c := range t.Checks() {
		if c.Source != "" && !slices.Contains(names, c.Source) {
			names = append(names, c.Source)
		}
	}
	return names
}

// Settings are those of a director that matter to an OwnedQuestion.
type Settings struct {
	BackupOnly bool                    // the sysctl
	Holds      bool                    // on_quorum_loss: hold
	Sources    map[string][]netip.Addr // checks.sources
}

// Examine adds the findings of a director with these settings to answer.
func (q OwnedQuestion) Examine(s Settings, answer Answer) {
	for _, a := range q.VIPs {
		f := answer[a]
		f.BackupOnly, f.Holds = s.BackupOnly, s.Holds
		if i := slices.IndexFunc(q.Sources, func(name string) bool { return slices.Contains(s.Sources[name], a) }); i >= 0 {
			f.Source = q.Sources[i]
		}
		if f != (Finding{}) {
			answer[a] = f
		}
	}
}

// judge returns the warnings about the groups. Only what the change brings about blocks it.
func (q OwnedQuestion) judge(members []Member) []api.Warning {
	var w warnings
	for _, g := range q.after.Owned() {
		var texts []api.Warning
		warn := func(code string, fresh, blocks bool, format string, args ...any) {
			if one := (api.Warning{Code: code, Blocks: fresh && blocks, Message: fmt.Sprintf(format, args...)}); (fresh || q.all) && !slices.Contains(texts, one) {
				texts = append(texts, one)
				w.add(name(g.Name), one)
			}
		}
		former, existed := q.former(g.Name)
		// All addresses have these findings.
		if nodes := having(members, g.VIPs[0], func(f Finding) bool { return f.BackupOnly }); nodes != "" && !q.after.Sync().Disabled {
			warn(NoGroup, !existed, true, "with the sysctl net.ipv4.vs.backup_only, %s cannot forward while receiving the connections of other owners; set it to 0", nodes)
		}
		if nodes := having(members, g.VIPs[0], func(f Finding) bool { return f.Holds }); nodes != "" && !existed {
			warn(OddGroup, true, false, "on_quorum_loss: hold (on %s) keeps only the group default, so nobody serves another group without a quorum; to keep it too, use cluster.pair", nodes)
		}
		for _, a := range g.VIPs {
			for _, source := range q.Sources {
				if nodes := having(members, a, func(f Finding) bool { return f.Source == source }); nodes != "" {
					warn(NoGroup, ownerOf(q.before, a) == slot.DefaultName || !slices.Contains(sources(q.before), source), true,
						"%s is the source %s of health checks (on %s), but the director that judges the servers may not own the group; put an address of the host into checks.sources", a, source, nodes)
				}
			}
		}
		for _, entry := range g.Prefer {
			i := slices.IndexFunc(members, func(m Member) bool { return ipvs.NamesDirector(entry, m.Name, netip.AddrPortFrom(m.Address, m.Port)) })
			if fresh := !slices.Contains(former.Prefer, entry); i < 0 {
				warn(NoMember, fresh, false, "prefer names %s, which is no member; correct that, unless it will join", entry)
			} else if members[i].Witness {
				warn(NoMember, fresh, false, "prefer names %s, which is a witness and never owns a group; name a director", entry)
			} else if count := bearers(members, entry); count > 1 {
				warn(NoGroup, fresh, true, "prefer names %s, which is the name of %d directors; give one of them another name, or write the cluster address of the one that you mean", entry, count)
			}
		}
	}
	return w.list("group")
}

// bearers counts the directors with that name. A node that waits to join has not been asked, and does not count.
func bearers(members []Member, name string) (count int) {
	for _, m := range members {
		if m.Name == name && (m.Answer != nil || m.Silent != "") {
			count++
		}
	}
	return count
}

// former returns the group with one owner that had that name before the change.
func (q OwnedQuestion) former(name string) (ipvs.Group, bool) {
	for _, g := range q.before.Owned() {
		if g.Name == name {
			return g, true
		}
	}
	return ipvs.Group{}, false
}

// having names the members whose finding about a passes a test.
func having(members []Member, a netip.Addr, test func(Finding) bool) string {
	var names []string
	for _, m := range members {
		if test(m.Answer[a]) {
			names = append(names, m.Name)
		}
	}
	return strings.Join(names, ", ")
}

// ownerOf returns the name of the group with one owner that has a, which is the default group for all other addresses.
func ownerOf(t ipvs.Table, a netip.Addr) string {
	if g := t.GroupOf(a); g != nil && !g.Everywhere {
		return g.Name
	}
	return slot.DefaultName
}

// oddReplies warns of the masq servers whose replies may reach another director than the owner of the service in next,
// but not in old.
func oddReplies(old, next ipvs.Table, near vicinity) []api.Warning {
	if len(next.Owned()) == 0 || old.SameVIPs(next) && !addsMasq(old, next) {
		return nil
	}
	var w warnings
	all := !old.SameVIPs(next)
	if all {
		near.services = ipvs.Table.Services
	}
	known, found := detours(old, near), detours(next, near)
	for _, server := range slices.SortedFunc(maps.Keys(found), netip.Addr.Compare) {
		if (all || near.hosts[server]) && found[server] != known[server] {
			w.add(server, api.Warning{Code: OddGroup, Message: found[server]})
		}
	}
	return w.list("server")
}

func addsMasq(old, next ipvs.Table) bool {
	for have, want := range ipvs.Unshared(old, next) {
		if want != nil && slices.ContainsFunc(want.Destinations, func(d ipvs.Destination) bool {
			was, found := cmp.Or(have, &ipvs.Service{}).Destination(d.Addr)
			return masq(d) && (!found || !masq(was) || sourceOf(have).IsValid())
		}) {
			return true
		}
	}
	return false
}

// detours says for each masq server why its replies may miss the director that knows the connection.
func detours(t ipvs.Table, near vicinity) map[netip.Addr]string {
	served := sync.OnceValue(func() map[netip.Addr]bool { return serviceAddresses(t) })
	users := map[netip.Addr][]string{}
	for s := range near.services(t) {
		group := ownerOf(t, s.Key.Addr)
		if sourceOf(s).IsValid() { // the replies go to an address of its group
			continue
		}
		for _, d := range s.Destinations {
			if a := d.Addr.Addr(); masq(d) && s.Key.FWMark == 0 && !slices.Contains(users[a], group) { // a mark may stand for any group
				users[a] = append(users[a], group)
			}
		}
	}
	subnets := slices.DeleteFunc(t.WithoutServices().OwnedVIPs(), func(v ipvs.VIP) bool { return v.Prefix.IsSingleIP() })
	texts := map[netip.Addr]string{}
	for server, groups := range users {
		if slices.Sort(groups); len(groups) > 1 {
			texts[server] = "the " + named("group", groups) + " may have different owners, but with masq all replies go to the server's one gateway; use one group, or a server address for each, or snat or droute"
			continue
		}
		if slices.ContainsFunc(subnets, func(v ipvs.VIP) bool { return v.Prefix.Contains(server) && ownerOf(t, v.Prefix.Addr()) == groups[0] }) {
			continue
		}
		if gateway := slices.IndexFunc(subnets, func(v ipvs.VIP) bool { return v.Prefix.Contains(server) && !served()[v.Prefix.Addr()] }); gateway >= 0 {
			a := subnets[gateway].Prefix.Addr()
			texts[server] = fmt.Sprintf("with masq, replies must pass the owner of group %s; if the gateway is the VIP %s, move that there from group %s", groups[0], a, ownerOf(t, a))
		}
	}
	return texts
}
