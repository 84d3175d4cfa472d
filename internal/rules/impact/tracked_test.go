package impact

import (
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/model/tracked"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// directorsWith reads directors such as "p!:writer,db h:reader | p:writer": checks with their groups, "!" for primary.
func directorsWith(text string) (all tracked.Cluster) {
	for one := range strings.SplitSeq(text, "|") {
		d := tracked.Director{Name: "d"}
		for word := range strings.FieldsSeq(one) {
			name, groups, _ := strings.Cut(word, ":")
			name, primary := strings.CutSuffix(name, "!")
			d.Checks = append(d.Checks, tracked.Check{
				Name: "exec /check", Digests: []string{name}, Primary: primary,
				Groups: ipvs.GroupNamesOf(strings.FieldsFunc(groups, func(r rune) bool { return r == ',' })...),
			})
		}
		all = append(all, d)
	}
	return all
}

func TestAddressesThatLeaveTrackedChecks(t *testing.T) {
	const (
		none    = "vips: []"
		plain   = "vips: [10.9.0.1]"
		writer  = "groups: {writer: {vips: [10.9.0.1]}}"
		db      = "groups: {db: {vips: [10.9.0.1]}}"
		anycast = "groups: {db: {everywhere: true, vips: [10.9.0.1]}}"
		both    = "groups: {writer: {vips: [10.9.0.1, 10.9.0.2]}}"
		split   = "groups: {writer: {vips: [10.9.0.2]}, db: {vips: [10.9.0.1]}}"
	)
	for name, c := range map[string]struct{ before, after, directors, want string }{
		"a rename":                      {writer, db, "p!:writer | p!:writer", "lost-primary!"},
		"a restore":                     {writer, plain, "p!:writer", "lost-primary!"},
		"to anycast":                    {writer, anycast, "p!:writer", "lost-primary!"},
		"known only to another":         {writer, db, "| p!:writer", "lost-primary!"},
		"one of its groups":             {writer, db, "p!:writer,other", "lost-primary!"},
		"to another database":           {writer, db, "p!:writer q!:db", "lost-primary!"},
		"to another director's":         {writer, db, "p!:writer | q!:db", "lost-primary! few-directors"},
		"both names":                    {writer, db, "p!:writer,db | p!:writer,db |", ""},
		"two entries":                   {writer, db, "p!:writer p!:db", ""},
		"both names on one":             {writer, db, "p!:writer,db | p!:writer", ""},
		"both names, different checks":  {writer, db, "p!:writer,db | q!:writer", "few-directors"},
		"for all groups":                {writer, db, "p! h", ""},
		"deleted":                       {writer, none, "p!:writer", ""},
		"the group stays":               {both, split, "p!:writer", "lost-primary"},
		"from default":                  {plain, db, "p!:default", "lost-primary"},
		"to the check":                  {plain, writer, "p!:writer |", ""},
		"another check":                 {writer, db, "h:writer", "lost-check"},
		"a backup in a rebuilt cluster": {none, plain, "p!:writer", "lost-primary"},
		"the first table":               {none, writer, "p!:writer", ""},
	} {
		before, after := table(t, noServices+c.before), table(t, noServices+c.after)
		var got []string
		for _, w := range OfTracking(before, after, directorsWith(c.directors)) {
			got = append(got, w.Code+map[bool]string{true: "!"}[w.Blocks])
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}
