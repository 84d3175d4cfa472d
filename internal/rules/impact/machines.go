package impact

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

const (
	maxSubjects = 6 // addresses in one sentence about a machine
	maxTexts    = 4 // different causes of a machine, and different remedies
)

// Machines tells which real servers are one machine: those that share a name, or else an address.
type Machines map[netip.Addr]string

// Add notes the name of a server. An address keeps its first name.
func (m Machines) Add(d ipvs.Destination) {
	if a := d.Addr.Addr(); m[a] == "" && d.Name != "" {
		m[a] = d.Name
	}
}

// A Complaint is something that is wrong with a real server.
type Complaint struct {
	Server  netip.AddrPort // port 0: the host as a whole
	At      netip.AddrPort // of the service; zero: none in particular
	Message string
	Remedy  string
}

// Group returns the indexes of the complaints about each machine, in the order of their first ones.
func (m Machines) Group(all []Complaint) (groups [][]int) {
	type machine struct {
		name    string
		address netip.Addr
	}

	places := map[machine]int{}
	for i, c := range all {
		key := machine{name: m[c.Server.Addr()]}
		if key.name == "" {
			key.address = c.Server.Addr()
		}
		if _, known := places[key]; !known {
			places[key], groups = len(groups), append(groups, nil)
		}
		groups[places[key]] = append(groups[places[key]], i)
	}
	return groups
}

// Sum says once what the chosen complaints, which are about one machine, have in common.
func (m Machines) Sum(all []Complaint, chosen []int) (object, message, remedy string) {
	var servers []string
	var messages, remedies sentences
	for _, i := range chosen {
		c := all[i]
		server := c.Server.String()
		if c.Server.Port() == 0 {
			server = c.Server.Addr().String()
		}
		if !slices.Contains(servers, server) {
			servers = append(servers, server)
		}
		messages.add(c.Message, c.At.String())
		remedies.add(c.Remedy, c.At.Addr().String())
	}

	object = shorten.Sentence(servers, maxSubjects, shorten.Of)
	if name := m[all[chosen[0]].Server.Addr()]; name != "" {
		object = fmt.Sprintf("%s (%s)", name, object)
	}
	return object, messages.String(), remedies.String()
}

// sentences joins the texts that differ only in their subject.
type sentences []sentence

type sentence struct {
	before, after string
	subjects      []string
}

// add adds a text, which may have subject as one of its words.
func (l *sentences) add(text, subject string) {
	if text == "" {
		return
	}

	before, after, found := strings.Cut(text+" ", " "+subject+" ")
	i := slices.IndexFunc(*l, func(s sentence) bool { return s.before == before && s.after == after })
	if i < 0 {
		i, *l = len(*l), append(*l, sentence{before: before, after: after})
	}
	if s := &(*l)[i]; found && !slices.Contains(s.subjects, subject) {
		s.subjects = append(s.subjects, subject)
	}
}

func (l sentences) String() string {
	texts := shorten.Names(l, maxTexts, func(s sentence) string {
		return strings.TrimSpace(s.before + " " + shorten.Sentence(s.subjects, maxSubjects, shorten.Of) + " " + s.after)
	})
	return shorten.List(texts, len(l), "; ")
}
