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

// OfNeeds returns one warning for each lack, with the directors that have it. None blocks the change.
func OfNeeds(list []needs.Need, supplies []Supply) (all []api.Warning) {
	type lack struct {
		code                    fault.Code
		object, message, remedy string
	}
	var lacks []lack
	var silent reasons
	directors := map[lack][]string{}
	for _, s := range supplies {
		silent.add(s.Director, s.Silent)
		for _, r := range s.Results {
			if !r.Missing() {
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
