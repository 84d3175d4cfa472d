package impact

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// OfBackup describes b.
func OfBackup(b *fsm.Backup) api.BackupInfo {
	s := b.State
	return api.BackupInfo{
		Cluster: b.Cluster, Node: b.Node, Time: b.Time, Revision: s.Revision(), Services: s.Table().Len(),
		VIPCount: len(s.Table().AllVIPs()), Drains: len(s.Effective().Drains().List()), Tokens: len(s.Tokens()),
	}
}

// OfRestore returns what a restore of saved changes in now, apart from the table.
func OfRestore(now, saved fsm.State, keepTokens bool) []api.RestoredItem {
	items := slices.Concat(differing("server", drained(now), drained(saved)), differing("director", directors(now), directors(saved)))
	if keepTokens {
		return items
	}
	return append(items, differing("token", tokens(now), tokens(saved))...)
}

// differing compares two sets of descriptions by name.
func differing(kind string, before, after map[string]string) (items []api.RestoredItem) {
	names := maps.Clone(before)
	maps.Copy(names, after)
	for _, name := range slices.Sorted(maps.Keys(names)) {
		if before[name] != after[name] {
			items = append(items, api.RestoredItem{Kind: kind, Name: name, Before: before[name], After: after[name]})
		}
	}
	return items
}

func drained(s fsm.State) map[string]string {
	texts := map[string]string{}
	for _, d := range s.Effective().Drains().List() {
		texts[d.Target().String()] = "drained"
		switch {
		case d.Ended:
			texts[d.Target().String()] += ", past its deadline"
		case d.Deadline.Set:
			texts[d.Target().String()] += ", with a deadline of " + d.Deadline.After.String()
		}
	}
	return texts
}

func directors(s fsm.State) map[string]string {
	texts := map[string]string{}
	for _, d := range s.Directors() {
		texts[d.Node] = fmt.Sprint("preference ", d.Preference)
		if d.Drained {
			texts[d.Node] += ", drained"
		}
	}
	return texts
}

func tokens(s fsm.State) map[string]string {
	texts := map[string]string{}
	for _, t := range s.Tokens() { // the hash tells two tokens of one name apart
		texts[t.Name] = fmt.Sprintf("%s, created %s, hash %.8s", t.Grant(), t.Created.UTC().Format(time.DateOnly), t.SHA256)
	}
	return texts
}
