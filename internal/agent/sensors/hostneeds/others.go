package hostneeds

import (
	"context"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/rules/needs"
)

// askAgain is how long answers last that confirm no lack.
const askAgain = 10 * time.Second

// An inquiry is the last question to the other directors.
type inquiry struct {
	at        time.Time
	confirmed map[needs.Key]bool // for each lack that was in doubt
	answers   []map[needs.Key]needs.State
}

// confirm makes a note of each lack that may be unused, unless another director meets the need. For a mark, that shows
// that the service has clients, and that its rule is of a kind that can be read.
func (w *Watcher) confirm(ctx context.Context, results []needs.Result, now time.Time) {
	var doubted []int
	var question, ownMarks []needs.Need
	due := now.Sub(w.others.at) >= askAgain
	for i, n := range w.list {
		switch record := w.hooks[n.Key]; {
		case !n.MayBeUnused() || n.Doubtful:
		case results[i].State == needs.Lacking && !(record.supplied && record.brought): // only an owner may ever have what a hook supplies
			doubted = append(doubted, i)
			question = append(question, n)
			confirmed, asked := w.others.confirmed[n.Key]
			due = due || confirmed || !asked
		case n.Kind == needs.Mark && (results[i].State == needs.Met || record.worked):
			ownMarks = append(ownMarks, n)
		}
	}

	if len(doubted) == 0 {
		w.others = inquiry{}
		return
	}
	if due {
		w.ask(ctx, slices.Concat(question, ownMarks), now)
	}

	w.others.confirmed = map[needs.Key]bool{}
	for _, i := range doubted {
		n, r := w.list[i], &results[i]
		confirmed := slices.ContainsFunc(w.others.answers, func(theirs map[needs.Key]needs.State) bool { return confirms(theirs, n, ownMarks) })
		w.others.confirmed[n.Key] = confirmed

		switch {
		case !confirmed:
			r.State = needs.Noted
		case n.Kind == needs.Mark:
			r.Message += ", although another director has one"
		}
	}
}

// ask renews the answers. If nobody answers, the last ones stand.
func (w *Watcher) ask(ctx context.Context, question []needs.Need, now time.Time) {
	w.others.at = now

	var answers []map[needs.Key]needs.State
	for _, results := range w.cfg.AskOthers(ctx, question) {
		states := map[needs.Key]needs.State{}
		for i, n := range question {
			states[n.Key] = results[i].State
		}
		answers = append(answers, states)
	}
	if len(answers) > 0 {
		w.others.answers = answers
	}
}

// confirms reports whether the answer of another director shows that this one must meet n. If each sets a mark that the
// other lacks, each may have a service of its own for the same clients.
func confirms(theirs map[needs.Key]needs.State, n needs.Need, ownMarks []needs.Need) bool {
	replaces := func(own needs.Need) bool {
		return n.Kind == needs.Mark && own.Family == n.Family && theirs[own.Key] != needs.Met
	}
	return theirs[n.Key] == needs.Met && !slices.ContainsFunc(ownMarks, replaces)
}
