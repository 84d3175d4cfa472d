package main

import (
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/ipvs-ha/ipvs-ha/api"
)

const sinceForms = `a time such as 03:00 or "03:00 UTC", an age such as 2h or 7d, a date such as 2026-12-24 or "2026-12-24 03:00", or an event id`

var (
	// dateForm matches a date with an optional time, whether or not they exist. A month or another order is no id either.
	dateForm = regexp.MustCompile(`^(\d{4}-\d\d?(-\d\d?)?|\d\d?-\d\d?-\d{4})([T ]\d\d?:.*)?$`)
	ageForm  = regexp.MustCompile(`^(?:(\d{1,4})d)?(\d.*[a-z])?$`)
)

// parseSince reads the flag --since. It returns either a time, in the zone in which it was meant, or the ids of events.
func parseSince(text string, now time.Time) (time.Time, api.Position, error) {
	if ids, err := api.ParsePosition(text); err == nil && !dateForm.MatchString(text) && !strings.Contains(text, ":") {
		return time.Time{}, ids, nil
	}
	at, ok := parseTime(strings.TrimSpace(text), now)
	switch {
	case !ok:
		return at, nil, usagef("--since %q: want %s", text, sinceForms)
	case at.After(now):
		return at, nil, usagef("--since %q is in the future: it is %s now", text, now.In(at.Location()).Format(zonedTime))
	}
	return at, nil, nil
}

// parseTime takes a time of day for the last one that has passed.
func parseTime(text string, now time.Time) (time.Time, bool) {
	if m := ageForm.FindStringSubmatch(text); m != nil && text != "" {
		days, _ := strconv.Atoi(m[1])
		if age, err := time.ParseDuration("0s" + m[2]); err == nil {
			return now.AddDate(0, 0, -days).Add(-age), true
		}
	}
	for _, date := range []string{"2006-1-2", "2006-1-2 ", "2006-1-2T", ""} {
		for _, clock := range []string{"", "15:04", "15:04:05"} {
			for _, zone := range []string{"", "Z07:00", " Z07:00", " Z0700", " Z07", " MST"} {
				layout, value := date+clock+zone, text
				if date == "" {
					layout, value = time.DateOnly+" "+layout, now.Format(time.DateOnly)+" "+text
				}
				at, err := time.ParseInLocation(layout, value, now.Location())
				// Go takes an abbreviation that it does not know for UTC.
				foreign := zone == " MST" && at.Location() != now.Location() && at.Location() != time.UTC
				if err != nil || foreign || date+clock == "" {
					continue
				}
				if date == "" {
					for at = at.AddDate(0, 0, 1); at.After(now); {
						at = at.AddDate(0, 0, -1)
					}
				}
				return at, true
			}
		}
	}
	return time.Time{}, false
}
