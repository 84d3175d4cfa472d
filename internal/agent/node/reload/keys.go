package reload

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/health/track"
	"github.com/ipvs-ha/ipvs-ha/internal/text/lazy"
)

// merge returns running with all settings of file that need no restart.
func merge(running, file configs.Config) configs.Config {
	socket := running.Checks.Socket // the checker listens there
	running.Track, running.Hooks, running.Checks = file.Track, file.Hooks, file.Checks
	running.Notify, running.Receivers, running.Mail = file.Notify, file.Receivers, file.Mail
	running.Checks.Socket = socket
	running.VIP.Initial, running.Cluster.ChangesAlone = file.VIP.Initial, file.Cluster.ChangesAlone
	running.VIP.ARPLimit = file.VIP.ARPLimit
	running.MeasureClients = file.MeasureClients

	// Only a secret that comes or goes needs a restart.
	if running.Cluster.SecretFile == "" && file.Cluster.SecretFile == "" {
		running.Cluster.Open = file.Cluster.Open
	}
	return running
}

// changedKeys returns the keys of the file whose values differ between a and b. It walks the fields, so that it
// misses none that is added later.
func changedKeys(a, b configs.Config) (keys []string) {
	for _, hook := range []string{"active", "standby", "fault", "stop"} {
		if !reflect.DeepEqual(a.Hooks.Of(hook), b.Hooks.Of(hook)) {
			keys = append(keys, "hooks."+hook)
		}
	}
	a.Hooks.Then, b.Hooks.Then = nil, nil
	walk("", reflect.ValueOf(a), reflect.ValueOf(b), func(key string, a, b reflect.Value) {
		empty := (a.Kind() == reflect.Slice || a.Kind() == reflect.Map) && a.Len()+b.Len() == 0
		if !empty && !reflect.DeepEqual(a.Interface(), b.Interface()) {
			keys = append(keys, key)
		}
	})
	slices.Sort(keys)
	return slices.Compact(keys)
}

// renamed has the keys that are not named after their fields.
var renamed = map[string]string{
	"vip.arplimit": "vip.arp_limit", "receivers": "notify", "hooks.skip_standby": "hooks.standby_first",
	"cluster.no_stretch": "cluster.timing.stretch", "cluster.open": "cluster.secret_file", "hooks.no_wait": "hooks.wait_for_standby",
}

var wordStart = lazy.MustCompile(`([a-z])([A-Z])`)

// walk calls visit for each setting in the structs a and b.
func walk(prefix string, a, b reflect.Value, visit func(key string, a, b reflect.Value)) {
	for i := range a.NumField() {
		field := a.Type().Field(i)
		key := prefix + strings.ToLower(wordStart().ReplaceAllString(field.Name, "${1}_${2}"))
		if other, found := renamed[key]; found {
			key = other
		}
		switch {
		case !field.IsExported():
		case field.Type.Kind() == reflect.Struct && field.Type.PkgPath() != "net/netip":
			walk(key+".", a.Field(i), b.Field(i), visit)
		default:
			visit(key, a.Field(i), b.Field(i))
		}
	}
}

// touches reports whether one of keys is in that section of the file.
func touches(keys []string, section string) bool {
	return slices.ContainsFunc(keys, func(key string) bool { return key == section || strings.HasPrefix(key, section+".") })
}

// describe names the changed keys for an event. It shows no values, which may be secret, except the names by which
// status compares the entries of track.
func describe(keys []string, before, after configs.Config) string {
	texts := slices.Clone(keys)
	if i := slices.Index(keys, "track"); i >= 0 {
		was, is := trackNames(before), trackNames(after)
		var edits []string
		for _, name := range is {
			if !slices.Contains(was, name) {
				edits = append(edits, "added "+name)
			}
		}
		for _, name := range was {
			if !slices.Contains(is, name) {
				edits = append(edits, "removed "+name)
			}
		}
		if len(edits) > 0 {
			texts[i] = fmt.Sprintf("track (%s)", strings.Join(edits, ", "))
		}
	}
	return strings.Join(texts, ", ")
}

func trackNames(cfg configs.Config) (names []string) {
	for _, t := range cfg.Track {
		kind, name := track.Object(t).Summary(cfg.Cluster.Address)
		names = append(names, kind+" "+name)
	}
	return names
}
