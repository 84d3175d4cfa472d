package judge

import (
	"slices"
	"time"
)

const (
	// spareWitnesses are hurried beyond the need, so that one that is silent too delays nothing.
	spareWitnesses = 2
	// maxHurried limits the hurried witnesses of a service. If more are needed, their regular probes serve.
	maxHurried = 16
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

// witnesses returns the destinations that would get the clients of the suspects.
func (c comparison) witnesses(suspects []suspect) witnesses {
	var failing []*check
	suspected := make([]bool, len(c.servers))
	for _, one := range suspects {
		suspected[one.index] = true
		if one.target != nil && !slices.Contains(failing, one.target.check) {
			failing = append(failing, one.target.check)
		}
	}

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
		mayPass := false // a destination has begun to fail, or to recover
		for i, d := range c.source.Destinations {
			one := &c.servers[i]
			switch {
			case d.Backup != backups || c.weights[i] == 0:
			case suspected[i]:
				mayPass = mayPass || c.shares[i] > 0
			case c.shares[i] == 0:
			case !slices.ContainsFunc(one.slots, slot.counts):
				w.need -= c.weights[i]
			default:
				w.list = append(w.list, witness{one.slotsFor(failing), c.weights[i]})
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

// counts reports whether the results of the check can take its destination out.
func (c slot) counts() bool { return !c.withheld() }

// slotsFor returns the checks that v shares with the suspects, so that a slow one that passes everywhere delays nothing.
// If there are none, it returns all that count.
func (v *server) slotsFor(failing []*check) []slot {
	if len(v.slots) == 1 {
		return v.slots
	}

	counting := slices.DeleteFunc(slices.Clone(v.slots), slot.withheld)
	shared := slices.DeleteFunc(slices.Clone(counting), func(c slot) bool { return !slices.Contains(failing, c.target.check) })
	if len(shared) == 0 {
		return counting
	}
	return shared
}

// ask requests probes that are newer than the suspects' failures. It repeats that at each failure before a fall,
// because a common failure may reach the witnesses a little later.
func (w witnesses) ask(suspects []suspect, r *requests) {
	var since time.Time
	for _, one := range suspects {
		failed := one.evidence.Ended
		if one.fallen {
			failed = one.evidence.FailingSince
		}
		since = later(since, failed)
	}

	hurried, missing := 0, w.need
	for ; hurried < len(w.list) && missing > 0; hurried++ {
		missing -= w.list[hurried].weight
	}
	asked := min(hurried+spareWitnesses, len(w.list))
	if hurried > maxHurried {
		asked = len(w.list)
	}

	for i, one := range w.list[:asked] {
		for _, c := range one.slots {
			r.news(c.target, since, i < maxHurried)
		}
	}
}

// A testimony is what enough witnesses show together. It is zero if too few have passed since a suspect began to fail.
type testimony struct {
	first, last time.Time     // the starts of their probes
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
		s.last = later(s.last, e.Began)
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
