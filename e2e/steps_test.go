package e2e_test

import (
	"fmt"
	"time"
)

// mark is the time between the last packet that the former owner accepted and the end of a step of
// the failover. The steps are those in the event of the new active director.
type mark struct {
	step  string
	after time.Duration
}

// marksOf returns the marks of the director other than former that became active, counted from
// lost. It returns none for systems that report no steps.
func marksOf(l *lab, former *node, lost time.Time) (marks []mark) {
	if l.keepalived != nil {
		return nil
	}
	l.await("the successor's event", func() error {
		for _, n := range l.others(former) {
			events, err := n.events("--node", n.name)
			if err != nil {
				return err
			}
			for _, e := range events.Events { // the director may lose the lease later and get it again
				if e.Kind != "active" || e.Time.Before(lost) {
					continue
				}
				at := e.Time.Sub(lost) - time.Duration(e.TotalMS)*time.Millisecond
				marks = []mark{{e.From, at}}
				for _, step := range e.Steps {
					at += time.Duration(step.MS) * time.Millisecond
					marks = append(marks, mark{step.Name, at})
				}
				return nil
			}
		}
		return fmt.Errorf("none since %s", lost)
	})
	return marks
}
