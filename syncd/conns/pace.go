package conns

import (
	"context"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/quiet"
)

// A Trust says what is known about the sync records of some time.
type Trust int

// The kinds of Trust, the weakest first.
const (
	Doubted   Trust = iota // there was a sign of a loss
	Unwatched              // there was none, but a loss may leave none
	Watched                // there was none, and a loss would have left one
)

// A pace decides which of its pauses follows a round. It does no I/O and reads no clock.
type pace struct {
	pauses
	ended  time.Time // of the last round; zero = none yet
	asked  time.Time // trust covers the time until then
	trust  Trust     // the weakest since the last round began
	proofs int       // the rounds since the last sign of a loss, or since one that gave no proof
	idle   int       // the last of those that had nothing to do
	calm   bool      // these rounds have made up for the loss

	recent []time.Duration // the rare pauses of the last round with each target, and of one more
}

// note takes the Trust of the time since asked.
func (p *pace) note(t Trust, now time.Time) {
	p.asked = now
	p.trust = min(p.trust, t)
	if t == Doubted {
		p.doubt()
	}
}

func (p *pace) doubt() {
	p.proofs, p.idle = 0, 0
	p.calm = false
}

// begin notes the start of a round.
func (p *pace) begin(now time.Time) {
	p.asked = now
	p.trust = Watched
}

// An outcome is what a round means for the next one.
type outcome struct {
	pauses
	proven bool
	idle   bool // it has repaired nothing, and has seen no entry that may be stale
}

// end notes the end of a round with one of that many targets. One round does not make up for a loss: the list in /proc skips
// entries, and a stale entry needs staleAfter rounds.
func (p *pace) end(o outcome, targets int, now time.Time) {
	p.pauses = o.pauses
	p.ended = now
	p.recent = append(p.recent[max(len(p.recent)-targets, 0):], o.rare)
	if !o.proven {
		p.doubt()
		return
	}

	p.proofs++
	p.idle++
	if !o.idle {
		p.idle = 0
	}
	p.calm = p.calm || p.idle >= targets || p.proofs >= staleAfter*targets
}

// pause returns the time between the last round and the next.
func (p *pace) pause() time.Duration {
	switch {
	case !p.calm:
		return p.quick
	case p.trust == Unwatched:
		return p.routine
	}
	return p.rare
}

// depends reports whether the Trust makes a difference.
func (p *pace) depends() bool { return p.rare > p.quick }

// askTrust brings the pace up to date. id is that of the last round.
func (f *Follower) askTrust(id string) {
	if !f.pace.depends() {
		return
	}

	now, trust := time.Now(), Unwatched
	if f.Trust != nil {
		trust = f.Trust(id, f.pace.asked)
	}
	f.pace.note(trust, now)
}

// Due reports whether the caller of Round should call it again. lost means that sync messages were lost since the last call
// began. Only that caller may call Due, and should do so several times a second.
func (f *Follower) Due(lost bool) bool {
	if lost {
		f.pace.doubt()
	}
	if time.Since(f.pace.asked) >= minPause {
		f.askTrust(f.Status().Active)
	}

	waited := time.Since(f.pace.ended)
	return waited >= f.pace.pause() || lost && waited >= f.pace.quick/hurry
}

// A wakeup has the channels that end a pause of Run.
type wakeup struct{ hurried, urged <-chan struct{} }

// rest returns when the round after one with the node with that id is due. Meanwhile it calls Also as often as within requires.
func (f *Follower) rest(ctx context.Context, id string, within time.Duration, w wakeup) {
	lost, alsoEnded := false, f.pace.ended
	for {
		pause := f.pace.pause()
		if lost {
			pause = f.pace.quick / hurry
		}
		left := pause - time.Since(f.pace.ended)
		if left <= 0 {
			return
		}

		if within != 0 {
			untilAlso := max(within, minPause) - time.Since(alsoEnded)
			if untilAlso <= 0 {
				var err error
				if within, err = f.onlyAlso(ctx, id); err != nil { // the round reports it
					return
				}
				alsoEnded = time.Now()
				continue
			}
			left = min(left, untilAlso)
		}
		if f.pace.depends() {
			left = min(left, quiet.UntilBeat(minPause))
		}

		select {
		case <-ctx.Done():
			return
		case <-w.urged:
			return
		case <-w.hurried:
			lost, w.hurried = true, nil
			f.pace.doubt()
		case <-time.After(left):
			f.askTrust(id)
		}
	}
}

func (f *Follower) onlyAlso(ctx context.Context, id string) (within time.Duration, err error) {
	ctx, cancel := context.WithTimeout(ctx, maxRound)
	defer cancel()
	return f.Also(ctx, id)
}
