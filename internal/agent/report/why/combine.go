package why

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// opinionTime is how long a director may take to answer.
const opinionTime = listTime + 3*time.Second

// An Opinion is what one of several active directors knows about a client.
type Opinion struct {
	Why    api.Why           `json:"why"`
	Flows  []int             `json:"flows"` // for each of Why.Services, the number of the client's flows
	Active bool              `json:"active"`
	Groups []api.GroupStatus `json:"groups"`         // the anycast groups
	Owns   []string          `json:"owns,omitempty"` // the groups with one owner whose lease it has
}

// about returns the opinion about a service, and the number of the client's flows.
func (o Opinion) about(key ipvs.ServiceKey) (s api.WhyService, flows int) {
	i := slices.IndexFunc(o.Why.Services, func(s api.WhyService) bool { return s.Service == key })
	if i < 0 || i >= len(o.Flows) {
		return api.WhyService{}, 0
	}
	return o.Why.Services[i], o.Flows[i]
}

// combine explains each service from the directors that may get the client's packets.
func combine(t ipvs.Table, query api.WhyQuery, replies []peers.Reply[Opinion]) (api.Why, error) {
	why := api.Why{Client: query.Client}
	var opinions []Opinion
	var missing []string
	keys := map[ipvs.ServiceKey]bool{}
	for _, r := range replies {
		if r.Err != nil {
			missing = append(missing, fmt.Sprintf("%s: %v", r.Node, r.Err))
			continue
		}
		if r.Result.Why.Missing != "" {
			missing = append(missing, r.Node+": "+r.Result.Why.Missing)
		}
		why.Node, why.Nodes, opinions = cmp.Or(why.Node, r.Node), append(why.Nodes, r.Node), append(opinions, r.Result)
		why.Facts = append(why.Facts, r.Result.Why.Facts...)
		for _, s := range r.Result.Why.Services {
			keys[s.Service] = true
		}
	}
	if len(missing) > 0 {
		why.Missing = shorten.SomeOf(missing)
	}
	if len(opinions) == 0 {
		return api.Why{}, api.NewProblem(api.Refused, "no director answers: "+cmp.Or(why.Missing, "there is none"))
	}
	slices.Sort(why.Nodes)
	for _, key := range slices.SortedFunc(maps.Keys(keys), ipvs.ServiceKey.Compare) {
		s, asked := carriers(t, key, opinions)
		flows := merge(t, &s, asked, len(missing) == 0)
		if (flows > 0 || len(asked) == 0 || query.Service != nil) && len(why.Services) < api.MaxWhyServices {
			why.Services = append(why.Services, s)
		}
	}
	return why, nil
}

// carriers returns the opinions of the directors that get the packets of a service, and begins the explanation with
// who they are.
func carriers(t ipvs.Table, key ipvs.ServiceKey, opinions []Opinion) (s api.WhyService, asked []Opinion) {
	s.Service = key
	if service := t.Service(key); service != nil {
		s.Name = service.Name
	}
	unserved := func(message string) {
		s.Causes = append(s.Causes, api.Cause{Code: api.CauseNotServed, Message: message, Remedy: seeStatus})
	}
	group := t.GroupOf(key.Addr)
	if group == nil {
		for _, o := range opinions {
			if o.Active || t.Spread(key) {
				asked = append(asked, o)
			}
		}
		if len(asked) == 0 {
			unserved("no director that answers is active")
		}
		return s, asked
	}
	if !group.Everywhere {
		asked = slices.DeleteFunc(slices.Clone(opinions), func(o Opinion) bool { return !slices.Contains(o.Owns, group.Name) })
		if len(asked) == 0 {
			unserved(fmt.Sprintf("%s is in group %s, and no director that answers owns it", key.Addr, group.Name))
		} else {
			s.Facts = append(s.Facts, fmt.Sprintf("%s is in group %s, which is owned by %s", key.Addr, group.Name, shorten.SomeOf(names(asked))))
		}
		return s, asked
	}
	in := map[string][]Opinion{}
	var partial []string
	for _, o := range opinions {
		g := api.NodeStatus{Groups: o.Groups}.Group(group.Name)
		in[g.State] = append(in[g.State], o)
		if g.State == api.GroupServing && g.Reason != "" {
			partial = append(partial, fmt.Sprintf("%s does not serve all addresses of the group: %s", o.Why.Node, g.Reason))
		}
	}
	switch asked = in[api.GroupServing]; {
	case len(asked) > 0:
		s.Facts = append(s.Facts, fmt.Sprintf("%s is in group %s, which is served by %s", key.Addr, group.Name, shorten.SomeOf(names(asked))))
	case len(in[api.GroupReserve]) > 0:
		asked = in[api.GroupReserve]
		s.Facts = append(s.Facts, fmt.Sprintf("%s is in group %s, which nobody serves: routers use the reserves, %s", key.Addr, group.Name, shorten.SomeOf(names(asked))))
	default:
		unserved(fmt.Sprintf("%s is in group %s, and no director that answers announces it", key.Addr, group.Name))
	}
	s.Facts = append(s.Facts, partial...)
	return s, asked
}

func names(opinions []Opinion) (list []string) {
	for _, o := range opinions {
		list = append(list, o.Why.Node)
	}
	slices.Sort(list)
	return list
}

// merge adds the opinions to s, and returns the number of the client's flows in all of them. complete means that all
// directors have listed all connections.
func merge(t ipvs.Table, s *api.WhyService, opinions []Opinion, complete bool) (flows int) {
	s.Nodes = names(opinions)
	count := func(o Opinion) int { _, n := o.about(s.Service); return n }
	opinions = slices.SortedStableFunc(slices.Values(opinions), func(a, b Opinion) int { return cmp.Compare(count(b), count(a)) })
	var silence *api.Cause
	for i, o := range opinions {
		one, own := o.about(s.Service)
		flows += own
		for _, fact := range one.Facts {
			switch {
			case own > 0 && t.Sync().Disabled && len(opinions) > 1:
				s.Facts = append(s.Facts, "on "+o.Why.Node+", "+strings.TrimPrefix(fact, "on "+o.Why.Node+", "))
			case (i == 0 || flows == 0) && !slices.Contains(s.Facts, fact): // with sync, the others repeat the first
				s.Facts = append(s.Facts, fact)
			}
		}
		for _, what := range one.Unexamined {
			s.Unexamined = addText(s.Unexamined, what)
		}
		for _, c := range one.Causes {
			if c.Code == api.CauseNoPacket {
				silence = &c
			} else if own > 0 || flows == 0 || ofHost(c.Code) { // a director without flows does not see that persistence helps
				s.Causes = addCause(s.Causes, c)
			}
		}
	}
	switch {
	case silence == nil || flows > 0 || slices.ContainsFunc(s.Causes, func(c api.Cause) bool { return c.Code != api.CauseFirewall }):
	case !complete:
		s.Unexamined = addText(s.Unexamined, noneFound)
	default:
		if len(opinions) > 1 {
			silence.Message = fmt.Sprintf("none of %s has a connection of %s with this service: %s", shorten.SomeOf(s.Nodes), opinions[0].Why.Client, unheard)
		}
		if g := t.GroupOf(s.Service.Addr); len(opinions[0].Groups) > 0 && s.Service.FWMark == 0 && (g == nil || g.Everywhere) {
			silence.Remedy += ", and that the routers have learned " + s.Service.Addr.String() + " from the directors' BGP daemons"
		}
		s.Causes = append(s.Causes, *silence)
	}
	return flows
}

// ofHost reports whether a cause lies in one director, not in the table or the servers.
func ofHost(code api.CauseCode) bool {
	return slices.Contains([]api.CauseCode{api.CauseFirewall, api.CauseKubeProxy, api.CauseNotServed, api.CauseRoute, api.CauseDirector}, code)
}

func addText(list []string, text string) []string {
	if slices.Contains(list, text) {
		return list
	}
	return append(list, text)
}

// addCause adds c to list, unless another director has named the same cause.
func addCause(list []api.Cause, c api.Cause) []api.Cause {
	if slices.ContainsFunc(list, func(o api.Cause) bool { return o == c || o.Code == c.Code && !ofHost(c.Code) }) {
		return list
	}
	return append(list, c)
}
