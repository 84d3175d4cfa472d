package web_test

import "testing"

// testTimeline checks that each group has one lane, and that past outages show, and never shorter than they were.
func testTimeline(t *testing.T, browser *chromium) {
	c := newCluster(0)
	c.own("d2", "d2")
	c.timeline = `{"now": "2026-01-01T12:00:00Z", "silent": [], "periods": [
		{"state": "serving", "node": "d1", "start": "2026-01-01T00:00:00Z", "end": "2026-01-01T01:00:00Z"},
		{"state": "nobody", "start": "2026-01-01T01:00:00Z", "end": "2026-01-01T01:00:01.410Z", "start_estimated": true, "cause": "<b>lost"},
		{"state": "serving", "node": "d2", "start": "2026-01-01T01:00:01.410Z", "end": "2026-01-01T04:00:00Z", "end_estimated": true},
		{"state": "nobody", "start": "2026-01-01T04:00:00Z", "end": "2026-01-01T04:01:58.200Z", "at_least": true},
		{"state": "serving", "node": "d1", "start": "2026-01-01T04:01:58.200Z"}
	], "groups": [
		{"state": "serving", "node": "d2", "group": "reader", "one_owner": true, "start": "2026-01-01T05:00:00Z"},
		{"state": "nobody", "group": "reader", "one_owner": true, "start": "2026-01-01T04:59:50Z", "end": "2026-01-01T05:00:00Z", "start_estimated": true, "estimate": true},
		{"state": "nobody", "group": "writer", "one_owner": true, "start": "2026-01-01T04:59:55Z", "end": "2026-01-01T05:00:00Z", "start_estimated": true, "estimate": true, "at_least": true},
		{"state": "serving", "node": "d2", "group": "writer", "one_owner": true, "start": "2026-01-01T05:00:00Z"},
		{"state": "serving", "node": "d1", "group": "writer", "one_owner": true, "start": "2026-01-01T06:00:00Z", "end": "2026-01-01T08:00:00Z"}
	]}`
	p := browser.open(t, c.link(t))
	p.await(texts("#lanes > span:has(+ svg)"), "default,reader,writer")
	p.await(texts("#lanes .legend > *"), "d1,d2,outage")
	p.shows("#timeline tbody", "default\toutage\tat most 1.5 s\t<b>lost")
	p.shows("#timeline tbody", "default\toutage\tat least 1 min 59 s")
	p.shows("#timeline tbody", "reader\toutage\tat most 10 s (estimate)")
	p.shows("#timeline tbody", "writer\toutage\tat least 5 s")
	p.await("new Set([...document.querySelectorAll('#lanes rect')].map((r) => getComputedStyle(r).fill)).size", "3")
	p.await("new Set([...document.querySelectorAll('#lanes svg:last-of-type .director rect')].map((r) => r.getBBox().y)).size", "2") // two owners at once
	p.resize(390, 800)
	p.await("[...document.querySelectorAll('#lanes .bad rect')].filter((r) => r.getBBox().width > 2).length", "4")
	p.await("document.documentElement.scrollWidth", "390")
}
