package impact

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/needs"
	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
)

// A Supply is what a director says about a list of needs.
type Supply struct {
	Director string
	Results  []needs.Result // one for each need, unless Silent
	Silent   string         // why it has given no answer
}

// OfNeeds returns one warning for each lack in list, with the directors that have it. added has the needs that the change
// brings. Only a module among these blocks it, if every director is known to lack it.
func OfNeeds(list, added []needs.Need, supplies []Supply) (all []api.Warning) {
	blocks := make([]bool, len(list))
	for i, n := range list {
		mayHave := func(s Supply) bool { return s.Silent != "" || !s.Results[i].Missing() }
		if n.Kind != needs.Module || len(supplies) == 0 || slices.ContainsFunc(supplies, mayHave) {
			continue
		}
		if at := slices.IndexFunc(added, func(o needs.Need) bool { return o.Key == n.Key }); at >= 0 {
			blocks[i] = true
			all = append(all, ofModule(added[at]))
		}
	}

	type lack struct {
		code                    fault.Code
		object, message, remedy string
	}
	var lacks []lack
	var silent reasons
	directors := map[lack][]string{}
	for _, s := range supplies {
		silent.add(s.Director, s.Silent)
		for i, r := range s.Results {
			if !r.Missing() || blocks[i] {
				continue
			}
			one := lack{r.Code, shorten.AndMore(r.Object, r.More+1), r.Message, r.Remedy}
			if directors[one] == nil {
				lacks = append(lacks, one)
			}
			directors[one] = append(directors[one], s.Director)
		}
	}

	for _, l := range lacks[:min(len(lacks), maxCauses)] {
		code := Lacks
		if l.code == fault.NoForwarding {
			code = NoForwarding
		}
		names := strings.Join(slices.Compact(slices.Sorted(slices.Values(directors[l]))), ", ")
		cause := api.Fault{Object: l.object, Message: l.message}.Cause()
		all = append(all, api.Warning{Code: code, Message: fmt.Sprintf("on %s, %s; %s", names, cause, cmp.Or(l.remedy, l.code.Rule().Remedy))})
	}
	if more := len(lacks) - maxCauses; more > 0 {
		all = append(all, api.Warning{Code: Lacks, Message: fmt.Sprintf("the directors lack %d more things; see ipvs-ha status", more)})
	}

	// Every table has the other needs, and hardly a host lacks them.
	byHand := func(n needs.Need) bool { return n.Kind == needs.Forwarding || n.Kind == needs.Mark }
	if i := slices.IndexFunc(list, byHand); i >= 0 && len(silent) > 0 {
		what := map[needs.Kind]string{needs.Forwarding: "IP forwarding", needs.Mark: "a rule that sets its mark"}[list[i].Kind]
		all = append(all, api.Warning{Code: Unchecked, Message: fmt.Sprintf("%s needs %s, which was not checked on every director (%s)", list[i].Service, what, silent)})
	}
	return all
}

// ofModule returns the warning for a module that no director has.
func ofModule(n needs.Need) api.Warning {
	scheduler, engine := n.InModule()
	what, instead := "scheduler "+scheduler, "choose another scheduler"
	if engine != "" {
		what, instead = "persistence engine "+engine, "leave the engine out"
	}

	return api.Warning{Code: NoScheduler, Blocks: true, Message: fmt.Sprintf(
		"%s: no director has the %s, because each one's kernel has no %s; %s, or install the kernel's extra modules and run modprobe %[3]s",
		shorten.AndMore(n.Service.String(), n.Services), what, n.Name, instead)}
}
