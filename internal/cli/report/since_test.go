package report

import (
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
)

func TestParseSince(t *testing.T) {
	now := time.Date(2026, 12, 31, 0, 30, 0, 0, time.FixedZone("CET", 3600))
	for text, want := range map[string]string{
		"00:10":                     "2026-12-31 00:10:00 CET",
		"3:00":                      "2026-12-30 03:00:00 CET",
		"23:15:30 UTC":              "2026-12-30 23:15:30 UTC",
		"23:45Z":                    "2026-12-29 23:45:00 UTC",
		"2h":                        "2026-12-30 22:30:00 CET",
		"7d":                        "2026-12-24 00:30:00 CET",
		"1d1h30m":                   "2026-12-29 23:00:00 CET",
		"2026-12-24":                "2026-12-24 00:00:00 CET",
		"2026-12-24 03:00":          "2026-12-24 03:00:00 CET",
		"2026-12-24 03:00:05 CET":   "2026-12-24 03:00:05 CET",
		"2026-12-24T03:00:05.129Z":  "2026-12-24 03:00:05 UTC",
		"2026-12-24T03:00:00-05:30": "2026-12-24 03:00:00 -0530",
		"d1-17,lb-2-18":             "d1-17,lb-2-18",
		"2026-12-1766511353000000":  "2026-12-1766511353000000",
		"2027-01-01":                "in the future",
		"2026-02-30":                "want a time",
		"2026-12":                   "want a time",
		"24-12-2026":                "want a time",
		"03:00 PST":                 "want a time",
		"25:00":                     "want a time",
		"-2h":                       "2026-12-30 22:30:00 CET",
		"yesterday":                 "2026-12-30 00:00:00 CET",
		"Thu 2026-12-24":            "2026-12-24 00:00:00 CET",
		"tomorrow":                  "in the future",
		"24-Dec-2026":               "24-Dec-2026",
		"12-24":                     "12-24",
		"2":                         "want a time",
		" ":                         "want a time",
	} {
		at, ids, err := parseSince(text, now)
		got := at.Format(session.ZonedTime)
		if err != nil {
			got = err.Error()
		} else if len(ids) > 0 {
			got = ids.String()
		}
		if got != want && (want[0] == '2' || want == text || !strings.Contains(got, want)) {
			t.Errorf("%q: %s, want %s", text, got, want)
		}
	}
}

func TestPrintOutages(t *testing.T) {
	start := time.Date(2026, 12, 31, 2, 0, 0, 0, time.UTC)
	all := api.Outages{RecordedSince: start, Outages: []api.RecordedOutage{
		{State: api.PeriodNobody, Start: start, End: start, LengthMS: 12_301, Groups: []string{"b", "default"}, Causes: []string{"one", "two"}, EndedBy: "d2"},
		{State: api.PeriodUnknown, Start: start, End: start, LengthMS: 500, Groups: []string{"b"}, Causes: []string{"three"}},
		{
			State: api.OutagePartial, Start: start, End: start, LengthMS: 13_000, Exact: true, Groups: []string{"b"}, Causes: []string{"four"},
			Services: []api.FailedService{{Name: "db"}, {Name: "db"}, {Name: "dns"}},
		},
	}}
	var out, notes strings.Builder
	if err := printOutages(&out, &notes, all, start.Add(-time.Hour).In(time.FixedZone("CET", 3600))); err != nil {
		t.Fatal(err)
	}
	const want = `START                    LENGTH                GROUPS     SERVICES  SERVED NEXT BY  CAUSES
2026-12-31 03:00:00 CET  at most 12.4s         b,default  all       d2              one
                                                                                    two
2026-12-31 03:00:00 CET  unknown (0 to 500ms)  b          -         -               three
2026-12-31 03:00:00 CET  13s                   b          db,dns    -               four
the record begins at 2026-12-31 03:00:00 CET
`
	if got := out.String() + notes.String(); got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}
