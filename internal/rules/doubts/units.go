package doubts

import (
	"fmt"
	"path"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/text/typed"
)

// Units returns the tracked units that can hardly ever be active.
func Units(track []configs.Tracked) (found []Doubt) {
	for i, t := range track {
		add := func(problem, remedy string) {
			found = append(found, Doubt{fmt.Sprintf("track[%d].unit", i), fmt.Sprintf("%q %s", t.Unit, problem), remedy})
		}
		switch name := strings.TrimSuffix(t.Unit, path.Ext(t.Unit)); {
		case strings.HasSuffix(name, "@"):
			add("is a template, which cannot run", "name its instance, as in "+name+"NAME")
		case strings.ContainsAny(name, "*?["):
			add("is a pattern, which matches nothing here", "give each unit its own entry")
		case typed.HasUnitType(strings.ToLower(name)):
			add("ends with two types of unit", "write the type once, in lower case")
		}
	}
	return found
}
