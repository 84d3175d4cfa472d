package impact

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
	"github.com/ipvs-ha/ipvs-ha/internal/text/source"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// maxLine is the length in bytes at which a line is cut.
const maxLine = 200

type lines struct{ api.ChangeLines }

// add counts a line. It calls text only if the line is kept, because a change may have a million.
func (l *lines) add(text func() string) {
	if len(l.Lines) == api.MaxChangeLines {
		l.More++
		return
	}
	l.Lines = append(l.Lines, shorten.Text(source.Escape(text()), maxLine, "..."))
}

func (l *lines) say(format string, args ...any) {
	l.add(func() string { return fmt.Sprintf(format, args...) })
}

// Lines says what differs between two tables, one object on each line. vips is the result of VIPs. Every caller of the
// API may see the lines: they do not contain what a health check sends, expects or runs.
func Lines(before, after ipvs.Table, vips *api.VIPChange) *api.ChangeLines {
	l := lines{api.ChangeLines{Lines: []string{}}}
	if vips != nil && len(vips.Removed) > 0 { // first, because it stops traffic
		l.say("%s", Describe(&api.VIPChange{Removed: vips.Removed}))
	}
	edited := after.EditedLists(before)
	formers := formerLists(before, edited)
	for have, want := range ipvs.Unshared(before, after) {
		switch {
		case have == nil && formers[want.Key] != nil:
			l.service(*formers[want.Key], *want)
		case want == nil && edited[have.Key].IsList():
		case have == nil:
			l.add(func() string { return wholeService(want, "added") })
		case want == nil:
			l.add(func() string { return wholeService(have, "deleted") })
		case !have.Equal(want):
			l.service(*have, *want)
		}
	}
	if vips != nil {
		rest := *vips
		rest.Removed = nil
		if text := Describe(&rest); text != "" {
			l.say("%s", text)
		}
	}
	l.settings(before, after)
	return &l.ChangeLines
}

func serverName(d ipvs.Destination) string { return cmp.Or(d.Name, d.Addr.String()) }

// wholeService names a service that comes or goes, and its first servers.
func wholeService(s *ipvs.Service, verb string) string {
	text := s.Key.String()
	if s.Name != "" {
		text = s.Name + " (" + text + ")"
	}
	text += " " + verb
	if len(s.Destinations) > 0 {
		text += ", with " + shorten.Sentence(s.Destinations, 3, serverName)
	}
	return text
}

func (l *lines) service(have, want ipvs.Service) {
	name := cmp.Or(want.Name, want.Key.String())
	old, now := have, want
	if old.Destinations, now.Destinations = nil, nil; !old.Equal(&now) {
		l.add(func() string { return name + ": " + ChangedFields(old, now) })
	}
	for _, d := range have.Destinations {
		if _, stays := want.Destination(d.Addr); !stays {
			l.say("%s %s deleted", name, serverName(d))
		}
	}
	for _, d := range want.Destinations {
		if was, ok := have.Destination(d.Addr); !ok {
			l.say("%s %s added", name, serverName(d))
		} else if was != d {
			l.add(func() string { return name + " " + serverName(d) + ": " + ChangedFields(was, d) })
		}
	}
}

func (l *lines) settings(before, after ipvs.Table) {
	switch was, is := before.ListsVIPs(), after.ListsVIPs(); {
	case was && !is:
		l.say("vips: a list -> auto")
	case is && !was:
		l.say("vips: auto -> a list")
	}
	if !before.SameVIPs(after) {
		had := before.OwnedVIPs()
		for _, v := range after.OwnedVIPs() {
			a := v.Prefix.Addr()
			if i, ok := find(had, a); ok && had[i] != v && (before.ListsVIPs() == after.ListsVIPs() || after.GroupOf(a) != nil) {
				l.add(func() string { return fmt.Sprintf("VIP %s: %s", a, ChangedFields(had[i], v)) })
			}
		}
	}
	if before.Sync() != after.Sync() {
		l.say("sync: %s", ChangedFields(before.Sync(), after.Sync()))
	}
	if before.Timeouts() != after.Timeouts() {
		l.say("timeouts: %s", ChangedFields(before.Timeouts(), after.Timeouts()))
	}
	if before.PersistentClients() != after.PersistentClients() {
		l.say("persistent_clients: %s -> %s", before.PersistentClients(), after.PersistentClients())
	}
	l.checks(before.Checks(), after.Checks())
}

func (l *lines) checks(before, after ipvs.Checks) {
	had := make(map[string]ipvs.Check, len(before))
	for _, c := range before {
		had[c.Name] = c
	}
	for _, c := range after {
		was, ok := had[c.Name]
		delete(had, c.Name)
		if !ok {
			l.say("check %s added", c.Name)
		} else if !was.Equal(c) {
			l.add(func() string { return "check " + c.Name + ": " + ChangedFields(was, c, was.Kind(), c.Kind()) })
		}
	}
	for _, name := range slices.Sorted(maps.Keys(had)) {
		l.say("check %s deleted", name)
	}
}

// ChangedFields lists the fields of a table file in which two objects differ, with both values: "weight 2 -> 0". It
// gives no values for the hidden fields.
func ChangedFields[T any](before, after T, hidden ...string) string {
	old, now := documentFields(before), documentFields(after)
	names := maps.Clone(old)
	maps.Copy(names, now)
	var changed []string
	for _, name := range slices.Sorted(maps.Keys(names)) {
		switch {
		case old[name] == now[name]:
		case slices.Contains(hidden, name):
			changed = append(changed, name+" changed")
		default:
			changed = append(changed, fmt.Sprintf("%s %s -> %s", name, orUnset(name, old), orUnset(name, now)))
		}
	}
	return strings.Join(changed, ", ")
}

// documentFields returns the fields that v has in a table file, as text.
func documentFields(v any) map[string]string {
	var data strings.Builder
	enc := json.NewEncoder(&data)
	enc.SetEscapeHTML(false)
	var fields map[string]json.RawMessage
	if enc.Encode(v) == nil { // v travels through the API in this form
		_ = json.Unmarshal([]byte(data.String()), &fields)
	}
	texts := make(map[string]string, len(fields))
	for name, raw := range fields {
		text := string(raw)
		if plain := strings.ReplaceAll(text, `"`, ""); raw[0] != '"' || !strings.ContainsAny(plain, `\ ,`) {
			text = plain
		}
		texts[name] = text
	}
	return texts
}

// orUnset returns the value of a field, or the default of a field that is missing.
func orUnset(name string, fields map[string]string) string {
	if text, ok := fields[name]; ok {
		return text
	}
	switch name {
	case "vip":
		return "true"
	case "upper", "lower":
		return "0"
	case "backup":
		return "false"
	}
	return "none"
}
