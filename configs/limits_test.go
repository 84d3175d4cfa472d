package configs

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestLargeInputIsRefusedCheaply(t *testing.T) {
	times := strings.Repeat
	farm := "x-farm: &farm [" + times("10.9.0.1, ", 2000) + "]\n"
	service := "- service: fwmark://1\n  destinations:\n" + times("  - address: 10.9.0.1\n", 100)
	laughs := "x-0: &a0 {name: a}\n"
	for i := range 70 {
		laughs += fmt.Sprintf("x-%d: &a%d {<<: [*a%d, *a%[3]d]}\n", i+1, i+1, i)
	}
	for name, tt := range map[string]struct {
		files []string
		says  string
	}{
		"aliases":          {[]string{farm + "services:\n" + times("- {destinations: *farm}\n", 5000)}, "limit for all services is 200000"},
		"merges":           {[]string{farm + "x-s: &s {destinations: *farm}\nservices:\n" + times("- <<: *s\n", 101)}, "limit for all services is 200000"},
		"nested merges":    {[]string{laughs + "services: []"}, "with its aliases expanded"},
		"long alias":       {[]string{"x-a: &a " + times("a", 1<<20) + "\nvips: [" + times("*a,", 100) + "]"}, "with its aliases expanded"},
		"aliased services": {[]string{"x-a: &a {}\nservices: [" + times("*a,", 20_001) + "]"}, "too many services"},
		"services":         {[]string{"services:\n" + times("- service: fwmark://1\n", 200_000)}, "too many services"},
		"destinations":     {[]string{"services:\n" + times(service, 2001)}, "limit for all services is 200000"},
		"two files":        {[]string{"services:\n" + times(service, 2), "services:\n" + times(service, 1999)}, "limit for all services is 200000"},
		"one service":      {[]string{`{"services":[{"destinations":[` + times(`{"address":"10.9.0.1:80"},`, 200_000) + "{}]}]}"}, "limit for one service is 10000"},
		"bare addresses":   {[]string{"services: [{destinations: [" + times("10.9.0.1,", 400_000) + "]}]"}, "limit for one service is 10000"},
		"settings":         {[]string{"vips: [" + times("{a: 1},", 200_000) + "]"}, "limit for settings is 500000"},
		"longer list":      {[]string{"services: [" + times("{},", 1_000_000) + "]"}, "limit for any list or mapping is 20000"},
		"long list":        {[]string{"vips: [" + times("1,", 20_001) + "]"}, "limit for any list or mapping is 20000"},
		"mistakes":         {[]string{"x-a: &a [" + times("x,", 2000) + "]\nservices:\n" + times("- {flags: *a}\n", 2000)}, "stopped after 1000 mistakes"},
	} {
		var files []TableFile
		for i, text := range tt.files {
			files = append(files, TableFile{Name: fmt.Sprint(i), Data: []byte(text)})
		}
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := ParseTables(files...)
		message := fmt.Sprint(err)
		runtime.ReadMemStats(&after)
		if !strings.Contains(message, tt.says) {
			t.Errorf("%s: got %.300s, want an error that says %q", name, message, tt.says)
		}
		if used := (after.TotalAlloc - before.TotalAlloc) >> 20; used > 64 {
			t.Errorf("%s: allocated %d MiB", name, used)
		}
	}
}

func TestSurveyPassesTheLargestTable(t *testing.T) {
	doc := benchDocument(10)
	doc.VIPs = &ipvs.VIPs{Listed: true, List: []ipvs.VIP{{}}}
	doc.Checks = ipvs.Checks{{Name: "10.9.0.1-a", Address: mustAddr("10.9.0.1"), GRPC: &ipvs.GRPCCheck{Service: "a"}}}
	doc.Services[0].Comment = `it's {address: a, "service": b} 10.9.0.1`
	doc.Services[0].Checks = ipvs.CheckNamesOf("10.9.0.1-a")
	asJSON, _ := FormatTable(doc, "json")
	generic, _ := FormatYAML(doc)
	for _, text := range []string{string(formatYAML(doc)) + "# - address: 10.9.0.1\n", string(asJSON), string(generic)} {
		for _, tt := range []struct {
			others tally
			errors int
		}{
			{tally{ipvs.MaxServices - 1, ipvs.MaxDestinations - 10}, 0},
			{tally{ipvs.MaxServices, 0}, 1},
			{tally{0, ipvs.MaxDestinations - 9}, 1},
		} {
			f := &file{text: []byte(text), isTable: true}
			if f.survey(&tt.others); len(f.errs) != tt.errors {
				t.Errorf("after %+v: got %v, want %d errors in\n%s", tt.others, f.errs, tt.errors, text)
			}
		}
	}
}
