package main

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
)

// budget is how many instructions the tests of make test-all may execute in guests. They then keep two processors
// busy for about 40 minutes. Only the stored costs must stay within it, because the count of a run differs with the
// kernel's version.
const budget int64 = 350e9

// printCosts prints what the guests have executed, and the ten tests that cost most.
func (all outcomes) printCosts(w io.Writer, budgeted bool) {
	var total int64
	for _, o := range all {
		total += o.instructions
	}
	if total == 0 {
		return
	}
	fmt.Fprintf(w, "The tests in guests have executed %.1f billion instructions", float64(total)/1e9)
	switch {
	case budgeted && total > budget:
		fmt.Fprintf(w, ", which is OVER THE BUDGET of %d; leave a case to make test-full", budget/1e9)
	case budgeted:
		fmt.Fprintf(w, ", of a budget of %d", budget/1e9)
	}
	fmt.Fprintln(w)
	names := slices.SortedFunc(maps.Keys(all), func(a, b string) int {
		return cmp.Or(cmp.Compare(all[b].instructions, all[a].instructions), cmp.Compare(a, b))
	})
	for _, name := range names[:min(len(names), 10)] {
		if cost := all[name].instructions; cost > 0 {
			fmt.Fprintf(w, "  %5.1f %s\n", float64(cost)/1e9, name)
		}
	}
}
