package judge

import (
	"slices"
	"time"
)

const (
	// spareWitnesses are hurried beyond the need, so that one that is silent too delays nothing.
	spareWitnesses = 2
	// maxEarlyWitnesses limits what one lost probe costs. If more are needed, they are asked when the suspect falls.
	maxEarlyWitnesses = 16
)

// A witness is a healthy destination whose newest probes have not failed. By passing another one, it shows that a
// failure is not common to all.
type witness struct {
	slots  []slot // the checks that can show it
	weight int64
}

// witnesses are those of one service.
type witnesses struct {
	list []witness
	need int64 // the weight that must pass, so that the service cannot be about to fail open
	// needless means that no result could change what happens to the suspects.
	needless bool
}

// witnesses returns the destinations that would get the clients of those that fail a check; nil stands for any check.
func (c comparison) witnesses(failing *check) witnesses {
	var all int64
	for i, d := range c.source.Destinations {
		if !d.Backup {
			all += c.weights[i]
		}
	}

	for _, backups := range []bool{false, true} {
		w := witnesses{need: 1}
		if !backups {
			w.need += int64(max(c.source.Health.FailOpen, 0)) * all / 100
		}

		var offered int64
		mayPass := false // a destination has begun to fail
		for i, d := range c.source.Destinations {
			one := &c.servers[i]
			if d.Backup != backups || c.weights[i] == 0 || c.shares[i] == 0 || one.checked() == 0 {
				continue
			}

			switch slots := one.slotsFor(failing); {
			case len(slots) == 0:
				w.need -= c.weights[i]
			case slices.ContainsFunc(slots, slot.failed):
				mayPass = true
			default:
				w.list = append(w.list, witness{slots, c.weights[i]})
				offered += c.weights[i]
			}
		}

		if w.need <= 0 {
			break
		}
		if offered >= w.need || mayPass {
			return w
		}
	}
	return witnesses{needless: true}
}

// failed reports whether the newest probe has failed, and can help to take the destination out. An unproven check can
// do so if it has kept the share 0. Otherwise that destination could never be compared, and would prolong fail_open.
func (c slot) failed() bool {
	a := c.current()
	return a != nil && a.evidence.Failed && (!c.withheld() || c.kept == 0)
}

// slotsFor returns the failing check if v has it too, so that its other checks delay nothing. Otherwise it returns all
// whose failures count.
func (v *server) slotsFor(failing *check) []slot {
	for i, c := range v.slots {
		if c.target.check == failing && !c.withheld() {
			return v.slots[i : i+1]
		}
	}

	if !slices.ContainsFunc(v.slots, slot.withheld) {
		return v.slots
	}
	return slices.DeleteFunc(slices.Clone(v.slots), slot.withheld)
}

// ask requests probes that are newer than the suspects' failures. It repeats that at each failure before a fall,
// because a common failure may reach the witnesses a little later.
func (w witnesses) ask(suspects []suspect, r *requests) {
	var since time.Time
	overdue := false // a suspect would have left by now
	for _, one := range suspects {
		failed := one.evidence.Ended
		if one.fallen {
			failed = one.evidence.FailingSince
		}
		since = later(since, failed)
		overdue = overdue || one.fallen && one.target != nil && one.doubt.witnessed.IsZero()
	}

	hurried, missing := spareWitnesses, w.need
	for _, one := range w.list {
		if missing > 0 {
			hurried++
			missing -= one.weight
		}
	}

	// The first witnesses may have no results, so the regular probes of all are wanted when it matters.
	asked := w.list
	if !overdue {
		asked = asked[:min(len(asked), hurried, maxEarlyWitnesses)]
	}
	for i, one := range asked {
		for _, c := range one.slots {
			r.news(c.target, since, i < hurried)
		}
	}
}

// A testimony is what enough witnesses show together. It is zero if too few have passed since a suspect began to fail.
type testimony struct {
	first, last time.Time     // their probes ran between these times
	recovered   time.Time     // they have been passing since then; zero = always
	took        time.Duration // the longest of their probes
}

// testimony returns the best that the witnesses offer.
func (w witnesses) testimony(suspects []suspect) testimony {
	var oldest time.Time
	for _, one := range suspects {
		if one.target != nil && (oldest.IsZero() || one.evidence.FailingSince.Before(oldest)) {
			oldest = one.evidence.FailingSince
		}
	}

	var fresh []statement
	for _, one := range w.list {
		if s := one.statement(); !s.first.Before(oldest) {
			fresh = append(fresh, s)
		}
	}

	newest := w.enough(fresh, func(a, b statement) int { return b.first.Compare(a.first) })
	if len(newest) == 0 {
		return testimony{}
	}
	t := testimony{first: newest[len(newest)-1].first}
	for _, s := range newest {
		t.last = later(t.last, s.last)
		t.took = max(t.took, s.took)
	}

	steadiest := w.enough(fresh, func(a, b statement) int { return a.recovered.Compare(b.recovered) })
	t.recovered = steadiest[len(steadiest)-1].recovered
	return t
}

// enough sorts list, and returns its shortest beginning that has the needed weight, or nil.
func (w witnesses) enough(list []statement, order func(a, b statement) int) []statement {
	slices.SortFunc(list, order)

	var sum int64
	for i, s := range list {
		if sum += s.weight; sum >= w.need {
			return list[:i+1]
		}
	}
	return nil
}

// A statement is the testimony of one witness.
type statement struct {
	testimony
	weight int64
}

// statement is zero unless all checks of w have a result.
func (w witness) statement() statement {
	s := statement{weight: w.weight}
	for i, c := range w.slots {
		a := c.current()
		if a == nil || a.evidence.Failed {
			return statement{}
		}

		e := a.evidence
		if i == 0 || e.Began.Before(s.first) {
			s.first = e.Began
		}
		s.last = later(s.last, e.Ended)
		s.recovered = later(s.recovered, e.Recovered)
		s.took = max(s.took, e.Ended.Sub(e.Began))
	}
	return s
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
