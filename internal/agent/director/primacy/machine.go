package primacy

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

const (
	// askInterval is the time between two questions to a member.
	askInterval = 500 * time.Millisecond
	// freshTime is how long an answer counts, from its question.
	freshTime = 2 * time.Second
)

// A Database is the groups that follow the same primary checks on this director.
type Database struct {
	// Groups includes names that the table lacks, so that a new or renamed group has the past of the others.
	Groups []string
	Check  Stance // Passes, Fails, or empty without a result
	// FailsFor is how long ago a database whose check Fails may have ceased to be the primary.
	FailsFor  time.Duration
	Serves    bool // this director has the lease of one of the groups, and uses it
	Announces bool // it serves one of them that is an anycast group
}

// A Member is a node of the cluster, which may be this one.
type Member struct {
	ID             string
	Voter, Witness bool
}

// A View is what a member sees at one moment.
type View struct {
	Databases []Database
	Members   []Member // none before this node has joined
	CutOff    bool     // this director has lost a link or a gateway
}

// A Machine decides for one member. It does no I/O and reads no clock. Times are since boot. After any other change,
// call Step.
type Machine struct {
	self      string
	lineages  map[string]Lineage // by group, like databases
	databases map[string]database
	answers   map[string]answer // by member

	starting bool // no step has had a database yet
	// lost means that a group without a mark may have had this director as its incumbent: the record is damaged, or
	// the group was renamed while no agent ran. It ends with starting.
	lost bool
}

// An answer is the result of the last question to a member. Its word is nil if there was none.
type answer struct {
	asked time.Duration
	word  Word
}

// A Record is what a member stores.
type Record struct {
	Lineages map[string]Lineage `json:"lineages"`
	Marks    map[string]memory  `json:"marks,omitempty"`
}

// NewMachine returns the machine of the member with the id self. A nil record stands for one that is damaged.
func NewMachine(self string, r *Record) *Machine {
	m := &Machine{self: self, lineages: map[string]Lineage{}, databases: map[string]database{}, answers: map[string]answer{}, starting: true}
	if r == nil {
		m.lost = true
		return m
	}

	for group, l := range r.Lineages {
		m.learn(group, l)
	}
	for group, stored := range r.Marks {
		m.databases[group] = database{memory: stored}
	}
	return m
}

// Record returns what a restart must not forget.
func (m *Machine) Record() Record {
	r := Record{Lineages: maps.Clone(m.lineages), Marks: map[string]memory{}}
	for group, d := range m.databases {
		r.Marks[group] = d.memory
	}
	return r
}

// Hear takes the lineages of a question or an answer.
func (m *Machine) Hear(w Word) {
	for group, r := range w {
		m.learn(group, r.Lineage)
	}
}

func (m *Machine) learn(group string, l Lineage) {
	if len(l) == 0 {
		return
	}
	m.lineages[group] = m.lineages[group].merge(l)

	if len(m.lineages) > maxGroups {
		byAge := func(a, b string) int { return cmp.Compare(m.lineages[a].newest(), m.lineages[b].newest()) }
		delete(m.lineages, slices.MinFunc(slices.Collect(maps.Keys(m.lineages)), byAge))
	}
}

// Answered takes the answer to a question that was sent at the time asked. w is nil if the member has given none.
// The machine keeps w.
func (m *Machine) Answered(member string, asked time.Duration, w Word) {
	// A member of 0.8.0 does not say for how long its check has failed, so that counts from its first such answer.
	last := m.answers[member]
	for group, r := range w {
		if before := last.word[group]; r.Stance == Fails && r.FailsFor == 0 && before.Stance == Fails {
			r.FailsFor = before.FailsFor + asked - last.asked
			w[group] = r
		}
	}

	m.answers[member] = answer{asked, w}
	m.Hear(w)
}

// Outdated reports whether a member's question shows that its last answer has been overtaken.
func (m *Machine) Outdated(member string, question Word) bool {
	for group, r := range question {
		if m.databases[group].sight.Groups != nil && m.answers[member].word[group].Stance != r.Stance {
			return true
		}
	}
	return false
}

// Trust lets this director take a database over for a short time, whatever its past. It reports whether that has
// changed anything.
func (m *Machine) Trust(t Trust, now time.Duration) bool {
	d := m.databases[t.Group]
	switch {
	case t.Ends:
		d.trusted = 0
	case d.sight.Check != Passes || d.verdict.At(now, d.sight.Serves) == None && !d.sight.primary:
		return false
	default:
		d.trusted = now + trustTime
	}

	for _, name := range d.sight.Groups {
		m.databases[name] = d
	}
	return true
}

// Tell returns this member's word on some groups.
func (m *Machine) Tell(groups []string, now time.Duration) Word {
	w := Word{}
	for _, group := range groups {
		d := m.databases[group]
		r := Report{Lineage: m.lineages[group], Stance: d.stance}
		if r.Stance == Fails {
			r.FailsFor = now - d.failed
		}
		w[group] = r
	}
	return w
}

// Step returns the verdicts by group. wall is the wall clock in milliseconds.
func (m *Machine) Step(now time.Duration, wall int64, v View) map[string]Verdict {
	maps.DeleteFunc(m.answers, func(id string, _ answer) bool {
		return !slices.ContainsFunc(v.Members, func(o Member) bool { return o.ID == id })
	})

	if m.starting {
		m.lost = m.lost || m.ledOther(v.Databases)
	}

	verdicts := map[string]Verdict{}
	for _, db := range v.Databases {
		d, l := m.recall(db.Groups)
		s := m.look(now, v, db, l.incumbent())
		s.wall = wall
		s.first = d.sight.Groups == nil
		s.continues = !s.first && now-d.sight.now < freshTime

		l = d.step(s, l)
		for _, group := range db.Groups {
			m.databases[group] = d
			verdicts[group] = d.verdict
			if l.incumbent() == m.self { // only the incumbent knows for sure which groups are its database's
				m.learn(group, l)
			}
		}
	}
	if len(v.Databases) > 0 {
		m.starting, m.lost = false, false
	}

	// A group that has gone keeps only its mark, since the table and the others' checks arrive late after a start.
	for group, d := range m.databases {
		if _, present := verdicts[group]; present {
			continue
		}
		if m.databases[group] = (database{memory: d.memory}); m.lineages[group] == nil {
			delete(m.databases, group)
		}
	}
	return verdicts
}

// ledOther reports whether this director is the incumbent of a group that none of the databases has.
func (m *Machine) ledOther(databases []Database) bool {
	for group, l := range m.lineages {
		has := func(db Database) bool { return slices.Contains(db.Groups, group) }
		if len(databases) > 0 && l.incumbent() == m.self && !slices.ContainsFunc(databases, has) {
			return true
		}
	}
	return false
}

// recall returns the state and the lineage of a database. Of its groups, the one with the newest past counts.
func (m *Machine) recall(groups []string) (d database, l Lineage) {
	if m.lost {
		d.Mark = deposed
	}

	found := false
	for _, group := range groups {
		l = l.merge(m.lineages[group])
		known, ok := m.databases[group]
		running := known.sight.Groups != nil && d.sight.Groups == nil
		if ok && (!found || known.Serial > d.Serial || known.Serial == d.Serial && running) {
			d, found = known, true
		}
	}
	return d, l
}

// look returns what the answers say about a database.
func (m *Machine) look(now time.Duration, v View, db Database, incumbent string) sight {
	s := sight{Database: db, now: now, self: m.self, cutOff: v.CutOff, asked: len(v.Members) > 0}
	var voters []time.Duration // until when the answer of each counts
	directors := forever       // until when those of all directors do
	for _, member := range v.Members {
		a, asked := m.answers[member.ID]
		var until time.Duration
		switch {
		case member.ID == m.self:
			until = forever
		case a.word != nil:
			until = a.asked + freshTime
		}

		if member.Voter {
			voters = append(voters, until)
		}
		if member.Witness || member.ID == m.self {
			continue
		}
		directors = min(directors, until)
		s.asked = s.asked && asked
		if now < until {
			s.add(a, member.ID == incumbent)
		}
	}

	s.pair = len(voters) == 2
	if slices.Sort(voters); len(voters) > 0 {
		s.heardUntil = max(directors, voters[(len(voters)-1)/2])
	}
	return s
}

// add takes the stance of another director.
func (s *sight) add(a answer, incumbent bool) {
	for _, group := range s.Groups {
		switch r := a.word[group]; {
		case r.Stance == Passes:
			s.primary, s.heir = true, true
			s.primaryAt = max(s.primaryAt, a.asked)
		case r.Stance == Waits:
			s.heir = true
		case r.Stance == Fails && incumbent:
			s.incumbentFails = true
			s.incumbentFailed = a.asked - r.FailsFor
		}
	}
}
