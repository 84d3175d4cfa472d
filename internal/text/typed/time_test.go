package typed

import (
	"testing"
	"time"
	_ "time/tzdata"
)

func TestTime(t *testing.T) {
	berlin, err := time.LoadLocation("Europe/Berlin")
	if err != nil {
		t.Fatal(err)
	}
	now := time.Date(2027, 1, 2, 0, 30, 0, 0, berlin) // a Saturday, and still Friday in UTC
	for want, texts := range map[string][]string{
		"2027-01-02 00:30:00 CET":  {"now", " Now ", "0s"},
		"2027-01-02 00:00:00 CET":  {"today", "30min", "30 minutes ago", "Sat 00:00"},
		"2027-01-01 00:00:00 CET":  {"yesterday", "Jan  1", "Friday 2027-01-01"},
		"2027-01-01 00:00:00 UTC":  {"today UTC", "today utc"},
		"2027-01-01 03:00:00 CET":  {"03:00", "yesterday 3:00", "03:00:00 CET"},
		"2027-01-01 22:00:00 CET":  {"2h 30min", "-2h30m", "2 hours  30 min ago", "2H30M", "2.5h"},
		"2026-12-26 00:30:00 CET":  {"1week", "7d", "1 week 0 days ago", "-1w"},
		"2026-12-31 03:00:00 CET":  {"Thu 03:00"},
		"2026-12-02 14:00:00 CET":  {"1M", "1 month ago"},
		"2026-10-04 00:30:00 CEST": {"90d"},
		"2026-10-04 01:30:00 CEST": {"90 days ago", "2160h"},
		"2027-01-02 01:30:00 CET":  {"+1h", "1h left", "Jan 02 01:30:00"},
		"2024-02-29 03:00:00 CET":  {"Feb 29 03:00:00"},
		"2026-12-24 03:00:00 CET": {
			"Thu 2026-12-24 03:00:00 CET", "thursday 2026-12-24 03:00", "Thu 2026-12-24 03:00:00 CET; 1 week 1 day ago", "2026-12-24T03:00:00+0100",
			"2026-12-24T03:00:00.123456+01:00", "Dec 24 03:00:00", "Dec 24 03:00:00.123456", "24 Dec, 03:00 CET", "@1798077600", "1798077600.000000",
			"2026-12-24 03:00 Europe/Berlin", "1798077600", "2026-12-24t03:00+01:00", "2026-12-24 03:00 cet", "Thu Dec 24 03:00:00 CET 2026",
			"Thu Dec 24 03:00:00 AM CET 2026", "Thu 24 Dec 03:00:00 CET 2026", "Thu, 24 Dec 2026 03:00:00 +0100", "Dec 24, 2026, 3:00 am",
		},
		"2026-12-24 15:00:00 EST":      {"Thu 24 Dec 2026 03:00:00 PM EST", "Thu 2026-12-24 15:00:00 EST"},
		"2026-10-25 02:30:00 CEST":     {"Sun 2026-10-25 02:30:00 CEST"},
		"2026-10-25 02:30:00 CET":      {"Sun Oct 25 02:30:00 CET 2026"},
		"2026-12-24 03:00:00 GMT-5:30": {"Dec 24, 03:00 GMT-5:30"},
		"2026-12-24 03:00:00 JST":      {"2026-12-24 03:00 Asia/Tokyo"},
		"refused": {
			"", "0", "-0", "30", "Thu", "UTC", "ago", "--1h", "-1h ago", "1h-5m", "Fri 2026-12-24", "Fri Dec 24 03:00", "Feb 30 03:00", "12-24", "26-12-24",
			"01/02/2026", "01.02.2026", "24-Dec-2026", "2026-12-24-03", "03:00 IST", "03:00 Europe/Nowhere", "@", "@99999999999", "1000years",
			"1h; 2h", "Fri Dec 24 03:00:00 CET 2026", "13:00 PM",
		},
	} {
		for _, text := range texts {
			got := "refused"
			if at, ok := Time(text, now); ok {
				got = at.Format(time.DateTime + " MST")
			}
			if got != want {
				t.Errorf("%q: %s, want %s", text, got, want)
			}
		}
	}
}

func TestTimeKeepsTheLocalZoneForItsOwnAbbreviation(t *testing.T) {
	london, err := time.LoadLocation("Europe/London")
	if err != nil {
		t.Fatal(err)
	}
	summer := time.Date(2027, 7, 1, 12, 0, 0, 0, london)
	if at, ok := Time("2026-12-24 03:00 GMT", summer); !ok || at.Location() != london {
		t.Errorf("got %v in %v, so that later times would not be printed in summer time", at, at.Location())
	}
}
