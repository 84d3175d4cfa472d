package typed

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/text/lazy"
)

var (
	// epoch matches @SECONDS, and what date +%s and journalctl -o short-unix print.
	epoch = lazy.MustCompile(`^(@\d{1,10}|\d{10})(\.\d+)?$`)
	// calendarDays matches an age such as 7d or 1d12h, whose days keep the time of day when the clocks change.
	calendarDays = lazy.MustCompile(`^(\d{1,4})d(\d[\d.a-zµμ]*)?$`)
	// statusAge matches what systemctl status prints after a time.
	statusAge = lazy.MustCompile(`; [\w. ]+ (ago|left) *$`)
	// yearLast matches a day, a time and a year, which date prints in that order.
	yearLast = lazy.MustCompile(`^(.+)( \d\d?:.+)( \d{4})$`)
	// utcOffset matches what browsers print for a zone without an abbreviation.
	utcOffset = lazy.MustCompile(`(?i)^(?:UTC|GMT)([+-]\d\d?)(?::(\d\d))?$`)
	dayWords  = map[string]int{"yesterday": -1, "today": 0, "tomorrow": 1}
	// zoneHours has the offsets of common abbreviations. It lacks CST, CDT, IST and PST, which stand for several zones.
	zoneHours = map[string]int{
		"GMT": 0, "WET": 0, "WEST": 1, "BST": 1, "CET": 1, "CEST": 2, "EET": 2, "EEST": 3, "MSK": 3, "HKT": 8, "JST": 9, "KST": 9,
		"AEST": 10, "AEDT": 11, "NZST": 12, "NZDT": 13, "EDT": -4, "EST": -5, "MDT": -6, "MST": -7, "PDT": -7,
	}
)

// Time reads the timestamps of systemd.time(7), and those that journalctl, date and ipvs-ha print. A bare duration is an
// age, and a time without a day or a year is the last such time. The result is in the zone that s names, or else in
// that of now. Time refuses a date whose order is in doubt, and another zone's abbreviation that may stand for several.
func Time(s string, now time.Time) (at time.Time, ok bool) {
	s = strings.ReplaceAll(statusAge().ReplaceAllString(s, ""), ", ", " ")
	s = strings.Join(strings.Fields(s), " ")
	if at, ok := relative(s, now); ok || s == "" {
		return at, ok
	}
	s = yearLast().ReplaceAllString(s, "$1$3$2")
	if at, ok := absolute(s, now); ok {
		return at, true
	}
	return absolute(strings.ToUpper(s), now) // Go reads T, Z, PM and zones only in upper case
}

// absolute reads a day, a time of day or both, and perhaps a zone.
func absolute(s string, now time.Time) (time.Time, bool) {
	words := strings.Fields(s)
	if last := len(words) - 1; last > 0 {
		if zone := zoneNamed(words[last], now.Location()); zone != nil {
			words = words[:last]
			now = now.In(zone)
		}
	}
	fits := func(time.Time) bool { return true }
	if day, ok := weekday(words[0]); ok {
		words = words[1:]
		fits = func(t time.Time) bool { return t.Weekday() == day }
	} else if days, ok := dayWords[strings.ToLower(words[0])]; ok {
		words[0] = now.AddDate(0, 0, days).Format(time.DateOnly)
	}
	s = strings.Join(words, " ")
	if at, ok := withDate(s, now); ok {
		return at, fits(at)
	}
	at, ok := withClock(time.DateOnly+" ", now.Format(time.DateOnly)+" "+s, now)
	if !ok {
		return at, false
	}
	for at = at.AddDate(0, 0, 1); at.After(now) || !fits(at); {
		at = at.AddDate(0, 0, -1)
	}
	return at, true
}

// relative reads a time that is counted from now, or from 1970.
func relative(s string, now time.Time) (time.Time, bool) {
	if strings.EqualFold(s, "now") {
		return now, true
	}
	if epoch().MatchString(s) {
		d, err := Duration(strings.TrimPrefix(s, "@") + "s")
		return time.Unix(0, int64(d)).In(now.Location()), err == nil
	}
	if m := calendarDays().FindStringSubmatch(s); m != nil {
		days, _ := strconv.Atoi(m[1])
		age, err := Duration("0s" + m[2])
		return now.AddDate(0, 0, -days).Add(-age), err == nil
	}
	if MayMeanMonths(s) {
		s = capitalM().ReplaceAllString(s, "${1}month${2}")
	}
	span, sign := s, time.Duration(-1)
	switch lower := strings.ToLower(s); {
	case strings.HasSuffix(lower, " ago"):
		span = strings.TrimSuffix(lower, " ago")
	case strings.HasSuffix(lower, " left"):
		span, sign = strings.TrimSuffix(lower, " left"), 1
	case strings.HasPrefix(s, "-"):
		span = s[1:]
	case strings.HasPrefix(s, "+"):
		span, sign = s[1:], 1
	}
	d, err := Duration(span)
	// 0 may be meant as the beginning of time.
	return now.Add(sign * d), err == nil && span != "0" && !strings.ContainsAny(span, "+-")
}

// zoneNamed returns the zone for UTC, CET, GMT+1 or Europe/Berlin. It returns nil for an abbreviation of the local
// zone, which inZones reads, and for any other word.
func zoneNamed(word string, local *time.Location) *time.Location {
	if word == "UTC" {
		return time.UTC
	}
	if at, err := time.ParseInLocation("MST", word, local); err == nil && at.Location() == local {
		return nil
	}
	if hours, ok := zoneHours[word]; ok {
		return time.FixedZone(word, hours*3600)
	}
	if m := utcOffset().FindStringSubmatch(word); m != nil {
		hours, _ := strconv.Atoi(m[1])
		minutes, _ := strconv.Atoi(m[1][:1] + m[2])
		return time.FixedZone(strings.ToUpper(word), hours*3600+minutes*60)
	}
	if strings.Contains(word, "/") {
		zone, _ := time.LoadLocation(word)
		return zone
	}
	return nil
}

func weekday(word string) (time.Weekday, bool) {
	for day := range time.Saturday + 1 {
		if name := day.String(); strings.EqualFold(word, name) || strings.EqualFold(word, name[:3]) {
			return day, true
		}
	}
	return 0, false
}

// withDate reads a date, and the time and zone that may follow it. A date without a year is the last such day.
func withDate(s string, now time.Time) (time.Time, bool) {
	if at, ok := onDate(s, now, "2006-1-2", "2006-1-2T", "Jan 2 2006", "2 Jan 2006"); ok {
		return at, true
	}
	// A time that is less than a day ahead is rather from another zone than from last year.
	latest := now.AddDate(0, 0, 1)
	const leapCycle = 8 // years
	for year := latest.Year(); year >= latest.Year()-leapCycle; year-- {
		if at, ok := onDate(strconv.Itoa(year)+" "+s, now, "2006 Jan 2", "2006 2 Jan"); ok && !at.After(latest) {
			return at, true
		}
	}
	return time.Time{}, false
}

// onDate reads a date with one of the layouts, and the time and zone that may follow it.
func onDate(s string, now time.Time, layouts ...string) (time.Time, bool) {
	for _, layout := range layouts {
		for _, date := range []string{layout, layout + " "} {
			if at, ok := inZones(date, s, now, zones); ok {
				return at, true
			}
			if at, ok := withClock(date, s, now); ok {
				return at, true
			}
		}
	}
	return time.Time{}, false
}

// zones are the layouts of a zone that may follow a date as well as a time.
var zones = []string{"", "Z07:00", " Z07:00", " Z0700", " Z07", " MST"}

// withClock reads a date with the given layout, a time of day, and perhaps a zone.
func withClock(date, s string, now time.Time) (time.Time, bool) {
	for _, clock := range []string{"15:04", "15:04:05", "3:04 PM", "3:04:05 PM"} {
		if at, ok := inZones(date+clock, s, now, slices.Concat(zones, []string{"Z0700", "Z07"})); ok {
			return at, true
		}
	}
	return time.Time{}, false
}

func inZones(layout, s string, now time.Time, zones []string) (time.Time, bool) {
	for _, zone := range zones {
		at, err := time.ParseInLocation(layout+zone, s, now.Location())
		// Go takes an abbreviation that it does not know for UTC.
		foreign := zone == " MST" && at.Location() != now.Location() && at.Location() != time.UTC
		if err == nil && !foreign {
			return at, true
		}
	}
	return time.Time{}, false
}
