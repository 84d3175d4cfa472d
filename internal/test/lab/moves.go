package lab

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// An Acceptance is an echo request that a director has accepted, at some time between Sent and
// Answered. On a busy kernel, a request may wait in a queue for longer than a failover takes.
type Acceptance struct {
	Director       string
	Sent, Answered time.Time
}

// prompt reports whether the request was accepted immediately after it was sent.
func (a Acceptance) prompt() bool { return a.Answered.Sub(a.Sent) < promptly }

// Stay is the minimum duration of a role. If a director accepts requests before and after others
// within a shorter time, it counts as the owner for the whole time.
const Stay = 150 * time.Millisecond

// BySent returns a copy in the order of the requests.
func BySent(accepts []Acceptance) []Acceptance {
	return slices.SortedStableFunc(slices.Values(accepts), func(a, b Acceptance) int { return a.Sent.Compare(b.Sent) })
}

// MovesOf returns, for each change of owner, how long no director accepted packets. It also
// returns how many requests were accepted by one director while another one was accepting requests
// too: a request of the other was sent and answered between two of its own, or at the same time as
// one of them.
func MovesOf(accepts []Acceptance) (gaps []time.Duration, overlap int) {
	accepts = BySent(accepts)
	for i, a := range accepts {
		if i > 0 && accepts[i-1].Director != a.Director {
			gaps = append(gaps, a.Sent.Sub(accepts[i-1].Sent))
		}
		var other time.Time // the first reply from another director to a request that was sent after a
		for _, b := range accepts[i+1:] {
			if b.Sent.Sub(a.Sent) > Stay {
				break
			}
			switch {
			case b.Director != a.Director && b.Sent.Sub(a.Sent) < promptly && a.prompt() && b.prompt():
				overlap++
			case b.Director != a.Director:
				if b.Sent.After(a.Answered) && (other.IsZero() || b.Answered.Before(other)) {
					other = b.Answered
				}
			case !other.IsZero() && other.Before(b.Sent):
				overlap++
			}
		}
	}
	return gaps, overlap
}

// AroundMoves lists the requests next to the first changes of owner, so that a second owner can be compared with the logs.
func AroundMoves(accepts []Acceptance) string {
	const near, most = 3, 40
	accepts = BySent(accepts)
	var lines []string
	for i, a := range accepts {
		others := slices.ContainsFunc(accepts[max(i-near, 0):min(i+near+1, len(accepts))], func(b Acceptance) bool { return b.Director != a.Director })
		if others && len(lines) < most {
			lines = append(lines, fmt.Sprintf("sent at %s, answered by %s after %v", a.Sent.Format(time.StampMicro), a.Director, a.Answered.Sub(a.Sent)))
		}
	}
	return strings.Join(lines, "\n")
}
