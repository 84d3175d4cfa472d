package typed

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

var (
	// epoch matches @SECONDS, and what journalctl -o short-unix prints.
	epoch = regexp.MustCompile(`^(@\d{1,10}(\.\d+)?|\d{10}\.\d{6})$`)
	// calendarDays matches an age such as 7d or 1d12h, whose days keep the time of day when the clocks change.
	calendarDays = regexp.MustCompile(`^(\d{1,4})d(\d[\d.a-zµμ]*)?$`)
	// utcOffset matches UTC, and what browsers print for a zone without an abbreviation.
	utcOffset = regexp.MustCompile(`(?i)^(?:UTC|GMT)(?:([+-]\d\d?)(?::(\d\d))?)?$`)
	dayWords  = map[string]int{"yesterday": -1, "today": 0, "tomorrow": 1}
)

// Time reads the timestamps of systemd.time(7), and those that journalctl and ipvs-ha print. A bare duration is an
// age, and a time without a day or a year is the last such time. The result is in the zone that s names, or else in
// that of now. Time refuses a date whose order is in doubt, and another zone's abbreviation, which may stand for several.
func Time(s string, now time.Time) (at time.Time, ok bool) {
	s, _, _ = strings.Cut(s, "; ") // systemctl status adds the age
	words := strings.Fields(strings.ReplaceAll(s, ", ", " "))
	if at, ok := relative(strings.Join(words, " "), now); ok || len(words) == 0 {
		return at, ok
	}
	if last := len(words) - 1; last > 0 {
		if zone := zoneNamed(words[last], now); zone != nil {
			words, now = words[:last], now.In(zone)
		}
	}
	fits := func(time.Time) bool { return true }
	if day, ok := weekday(words[0]); ok {
		words, fits = words[1:], func(t time.Time) bool { return t.Weekday() == day }
	} else if days, ok := dayWords[strings.ToLower(words[0])]; ok {
		words[0] = now.AddDate(0, 0, days).Format(time.DateOnly)
	}
	s = strings.Join(words, " ")
	if at, ok := withDate(s, now); ok {
		return at, fits(at)
	}
	at, ok = withClock(time.DateOnly+" ", now.Format(time.DateOnly)+" "+s, now)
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
	if epoch.MatchString(s) {
		d, err := Duration(strings.TrimPrefix(s, "@") + "s")
		return time.Unix(0, int64(d)).In(now.Location()), err == nil
	}
	if m := calendarDays.FindStringSubmatch(s); m != nil {
		days, _ := strconv.Atoi(m[1])
		age, err := Duration("0s" + m[2])
		return now.AddDate(0, 0, -days).Add(-age), err == nil
	}
	if MayMeanMonths(s) {
		s = capitalM.ReplaceAllString(s, "${1}month${2}")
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

// zoneNamed returns the zone for UTC, GMT+1 or Europe/Berlin, and nil for any other word.
func zoneNamed(word string, now time.Time) *time.Location {
	local, _ := now.Zone()
	switch m := utcOffset.FindStringSubmatch(word); {
	case strings.EqualFold(word, "UTC"):
		return time.UTC
	case m != nil && word != local:
		hours, _ := strconv.Atoi(m[1])
		minutes, _ := strconv.Atoi(m[2])
		if strings.HasPrefix(m[1], "-") {
			minutes = -minutes
		}
		return time.FixedZone(strings.ToUpper(word), hours*3600+minutes*60)
	case strings.Contains(word, "/"):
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

// withDate reads a date, and the time and zone that may follow it.
func withDate(s string, now time.Time) (time.Time, bool) {
	for _, date := range []string{"2006-1-2", "2006-1-2 ", "2006-1-2T"} {
		if at, ok := inZones(date, s, now, zones); ok {
			return at, true
		}
		if at, ok := withClock(date, s, now); ok {
			return at, true
		}
	}
	// A time that is less than a day ahead is rather from another zone than from last year.
	latest := now.AddDate(0, 0, 1)
	const leapCycle = 8 // years
	for year := latest.Year(); year >= latest.Year()-leapCycle; year-- {
		for _, date := range []string{"2006 Jan 2", "2006 2 Jan"} {
			dated := strconv.Itoa(year) + " " + s
			at, ok := withClock(date+" ", dated, now)
			if !ok {
				at, ok = inZones(date, dated, now, []string{""})
			}
			if ok && !at.After(latest) {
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
	for _, clock := range []string{"15:04", "15:04:05"} {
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
