package configs

import (
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testmanual"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

const referencePages = "../docs/reference/"

func withoutSections(keys []key) []key {
	return slices.DeleteFunc(keys, func(k key) bool { return k.read == nil })
}

func TestManualHasConfigurationKeys(t *testing.T) {
	var rows [][]string
	for _, k := range withoutSections(new(Config).keys()) {
		standard := k.standard
		if !slices.Contains([]string{mandatory, "none", "the host name", "the profile's"}, standard) {
			standard = "`" + k.standard + "`"
		}
		rows = append(rows, []string{"`" + k.name + "`", standard, k.meaning})
	}
	testmanual.Table(t, referencePages+"configuration.md", "keys", []string{"key", "default", "meaning"}, rows)
}

// TestManualNamesInnerKeys covers the keys inside entries of track, hooks and notify, which pages explain by example.
func TestManualNamesInnerKeys(t *testing.T) {
	var text []byte
	for _, page := range []string{"configuration.md", "tracking.md", "hooks.md", "notifications.md"} {
		data, err := os.ReadFile(referencePages + page)
		if err != nil {
			t.Fatal(err)
		}
		text = append(text, data...)
	}
	for _, k := range topPlace(false).allKeys() {
		isInner := strings.Contains(k.path, "[]") || strings.Contains(k.path, ".NAME")
		if isInner && !regexp.MustCompile("[`{ ]"+k.name+"[`:]").Match(text) {
			t.Errorf("no page names the key %s", k.path)
		}
	}
}

func TestManualHasTableKeys(t *testing.T) {
	repeated := regexp.MustCompile(`^groups\.NAME\.vips\[|\.snat\[|\.(http|grpc)\.tls\.`) // the keys of vips and tls
	sections := []struct{ name, prefix string }{
		{"servers", "services[].destinations[]."}, {"services", "services[]."}, {"checks", "checks.NAME."}, {"settings", ""},
	}
	tables := map[string][][]string{}
	for _, k := range topPlace(true).allKeys() {
		if k.read == nil || repeated.MatchString(k.path) {
			continue
		}
		for _, s := range sections {
			if name, ok := strings.CutPrefix(k.path, s.prefix); ok {
				tables[s.name] = append(tables[s.name], []string{"`" + name + "`", k.describe()})
				break
			}
		}
	}
	for _, s := range sections {
		testmanual.Table(t, referencePages+"table-keys.md", s.name, []string{"key", "meaning"}, tables[s.name])
	}
}

func TestManualHasLimits(t *testing.T) {
	var rows [][]string
	for _, l := range []struct {
		what  string
		limit int
		unit  string
	}{
		{"services", ipvs.MaxServices, ""},
		{"real servers of all services together", ipvs.MaxDestinations, ""},
		{"real servers of one service", ipvs.MaxServiceDestinations, ""},
		{"services with a [port list](port-lists.md)", ipvs.MaxPortLists, ""},
		{"ports and port ranges in one port list", ipvs.MaxPortRanges, ""},
		{"VIPs listed in the top-level `vips`", ipvs.MaxVIPs, ""},
		{"anycast groups", ipvs.MaxGroups, ""},
		{"groups other than anycast groups and `default`", ipvs.MaxOwnedGroups, ""},
		{"directors in one group's `prefer`", ipvs.MaxPrefer, ""},
		{"addresses under `groups`, in all groups together", ipvs.MaxGroupVIPs, ""},
		{"definitions of health checks", ipvs.MaxChecks, ""},
		{"total size of all definitions of health checks, written as JSON", ipvs.MaxCheckBytes >> 10, " KiB"},
		{"health checks of one real server", ipvs.MaxServiceChecks, ""},
		{"length of the name of a service, real server, group or health check", ipvs.MaxName, " bytes"},
		{"length of a comment", ipvs.MaxComment, " bytes"},
		{"length of the name in a `network` key", ipvs.MaxNetwork, " characters"},
		{"size of a whole table, as a file or as an API request", ipvs.MaxDocument >> 20, " MiB"},
		{"keys and values in a table file", maxTableValues, ""},
		{"keys and values in a configuration file, or outside `services` in a table file", maxSettingValues, ""},
		{"entries of one list or mapping in a file", maxElements, ""},
		{"size of a configuration file", maxFile >> 20, " MiB"},
		{"size of one change, unless it replaces the whole table", fsm.MaxCommandSize >> 10, " KiB"},
		{"size of an API request that does not contain a whole table", api.MaxRequest >> 20, " MiB"},
	} {
		number := strconv.Itoa(l.limit)
		for i := len(number) - 3; i > 0; i -= 3 {
			number = number[:i] + "," + number[i:]
		}
		rows = append(rows, []string{l.what, number + l.unit})
	}
	testmanual.Table(t, referencePages+"table-keys.md", "limits", []string{"what", "limit"}, rows)
}
