package mail

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/events"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/durable"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

const (
	queueFile = "mail-deferred.json"
	maxQueued = 100 // letters
	maxAge    = 24 * time.Hour
)

// A queue repeats the letters that some recipients have got for those whom the server has deferred. Later mail to the
// others does not wait for that.
type queue struct {
	Config
	path string
	wake notify.Ping

	mu      sync.Mutex
	letters []letter // oldest first
	waiting error    // why they wait
	lost    error    // of the last letter that was given up, until a mail reaches all recipients
}

func openQueue(c Config) *queue {
	q := &queue{Config: c, path: filepath.Join(c.Settings.Get().DataDir, queueFile), wake: notify.NewPing()}
	data, err := os.ReadFile(q.path)
	if err == nil {
		err = json.Unmarshal(data, &q.letters)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		q.letters = nil
		c.Logger.Warn("cannot read the deferred mails; they are lost", "file", q.path, "error", err)
	}
	return q
}

// add takes note of a new letter that the server has accepted for somebody.
func (q *queue) add(l letter, a attempt) {
	q.update(func() {
		if l.To = a.deferred; len(l.To) > 0 {
			q.letters, q.waiting = append(q.letters, l), a.deferral
		} else if a.refusal == nil {
			q.lost = nil
		}
	})
	q.wake.Send()
}

// update makes a change, and applies the limits and the settings. It publishes the result, and returns the letters.
func (q *queue) update(change func()) []letter {
	q.mu.Lock()
	defer q.mu.Unlock()
	before := slices.Clone(q.letters)
	change()
	m := q.Settings.Get().Mail
	wanted := recipients(m)
	var kept []letter
	for i, l := range q.letters {
		l.To = slices.DeleteFunc(slices.Clone(l.To), func(to string) bool { return !slices.Contains(wanted, to) })
		switch {
		case len(l.To) == 0:
		case len(q.letters)-i > maxQueued || time.Since(l.Date) > maxAge:
			q.giveUp(fmt.Errorf("recipient %s was deferred for too long", strings.Join(l.To, ", ")))
		default:
			kept = append(kept, l)
		}
	}
	if q.letters = kept; len(kept) == 0 {
		q.waiting = nil
	}
	if !m.On() {
		q.lost = nil
	}
	q.Faults.Set(q, "mail "+m.Address(), joined(q.waiting, q.lost))
	if !slices.EqualFunc(before, kept, func(a, b letter) bool { return a.ID == b.ID && slices.Equal(a.To, b.To) }) {
		q.save()
	}
	return slices.Clone(kept)
}

func (q *queue) giveUp(why error) {
	q.lost = fmt.Errorf("a mail was given up: %w", why)
	q.Logger.Warn("a deferred mail was given up", "error", why)
}

func (q *queue) save() {
	data, err := json.Marshal(q.letters)
	if len(q.letters) == 0 {
		err = os.Remove(q.path)
	} else if err == nil {
		err = durable.Replace(q.path, data)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		q.Logger.Warn("cannot record the deferred mails; a restart may lose or repeat them", "file", q.path, "error", err)
	}
}

// run repeats the letters until ctx ends: after 1 s, and with twice the pause each time, up to 1 min.
func (q *queue) run(ctx context.Context) {
	life, stop := events.Outliving(ctx, 5*time.Second) // a letter that is broken off may arrive twice
	defer stop()
	for pause := time.Second; ctx.Err() == nil; {
		changed := q.Settings.Changed()
		if len(q.update(func() {})) == 0 {
			pause = time.Second
			select {
			case <-ctx.Done():
			case <-changed:
			case <-q.wake:
			}
			continue
		}
		select {
		case <-ctx.Done():
		case <-changed:
			pause = time.Second
		case <-time.After(pause):
			pause = q.round(ctx, life, pause)
		}
	}
}

// round tries the letters in order, and returns the next pause. A recipient is asked for no further letter once the
// server has deferred one.
func (q *queue) round(ctx, life context.Context, pause time.Duration) time.Duration {
	pause = min(2*pause, time.Minute)
	var skipped []string
	for _, l := range q.update(func() {}) {
		if l.To = slices.DeleteFunc(slices.Clone(l.To), func(to string) bool { return slices.Contains(skipped, to) }); len(l.To) == 0 || ctx.Err() != nil {
			continue
		}
		a := courier{*q.Settings.Get(), q.Dial}.submit(life, l)
		done := a.refused
		if a.outcome == accepted || a.outcome == unwanted {
			done, pause = slices.DeleteFunc(l.To, func(to string) bool { return slices.Contains(a.deferred, to) }), time.Second
		}
		q.update(func() { q.note(l.ID, done, a) })
		switch skipped = append(skipped, a.deferred...); {
		case a.err == nil || a.outcome == unwanted:
		case a.outcome == denied:
			return refusedPause
		default:
			return pause
		}
	}
	return pause
}

// note records an attempt to repeat a letter, after which the recipients in done no longer wait for it.
func (q *queue) note(id string, done []string, a attempt) {
	if i := slices.IndexFunc(q.letters, func(l letter) bool { return l.ID == id }); i >= 0 {
		q.letters[i].To = slices.DeleteFunc(slices.Clone(q.letters[i].To), func(to string) bool { return slices.Contains(done, to) })
	}
	if a.outcome == unwanted {
		q.giveUp(a.err)
	} else if a.err != nil {
		q.waiting = a.err
	}
	if a.deferral != nil {
		q.waiting = a.deferral
	}
	if a.refusal != nil {
		q.giveUp(a.refusal)
	}
}
