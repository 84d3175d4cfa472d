package fsm

import "slices"

// restore is a Request that ends a stage whose parts hold a backup file, and adopts the backup.
type restore struct {
	stageName
	Needs      int  `json:"needs"` // the level of the backup
	KeepTokens bool `json:"keep_tokens,omitempty"`

	backup *Backup // nil in a log entry
}

// Restore returns a Request that replaces the table, the drains, the settings of directors and,
// unless keepTokens is set, the tokens with those of b. It always makes a new revision, which is
// above that of b. Encode it with Command.Entries.
func (b *Backup) Restore(keepTokens bool) Request {
	return restore{Needs: b.State.level, KeepTokens: keepTokens, backup: b}
}

func (r restore) check(Command) error {
	if r.backup != nil {
		return nil
	}
	return r.stageName.check()
}

func (r restore) level() int { return max(levelExtended, r.Needs) }

// entries returns the parts of the file, and then c.
func (r restore) entries(c Command, limit int) (entries [][]byte, err error) {
	var parts []*part
	for data := range slices.Chunk(r.backup.file, (limit-2*maxEnvelope)/4*3) { // base64, and an author full of escapes
		parts = append(parts, &part{Data: data})
	}
	if entries, r.stageName, err = c.encodeParts(parts, limit); err != nil {
		return nil, err
	}
	c.Request = r
	last, err := c.encode(limit)
	return append(entries, last), err
}

func (r restore) apply(s State, c Command, result *Result) (_ State, err error) {
	if r.backup == nil {
		var g stage
		if s, g, err = s.endStage(c.ID, r.stageName, result); err != nil {
			return s, err
		}
		var file []byte
		for _, p := range g.pieces {
			file = append(file, p.Data...)
		}
		if r.backup, err = ReadBackup(file); err != nil {
			return s, reject(Invalid, err)
		}
	}
	saved := r.backup.State
	c.Request = Replace(saved.table.Document())
	next, err := s.after(c, result)
	if err != nil {
		return s, err
	}
	next = next.withListMarks(restoredMarks(s.table, saved.table, next.table))
	drains, err := restoredDrains(next.effective.Drains(), saved.effective.Drains(), c.Time)
	if err != nil {
		return s, err
	}
	next.effective = next.effective.WithDrains(drains)
	next.directors = saved.directors
	next.names = saved.names
	if !r.KeepTokens {
		next.tokens = saved.tokens
	}
	next.history = joinHistories(saved, s)
	next.revision = max(s.index+s.ahead, next.history[len(next.history)-1].Number+1)
	next.ahead = next.revision - s.index
	return next, nil
}

// joinHistories returns the revisions of saved, followed by the higher ones of current. If current was
// ever changed, its table is the last, so that a rollback undoes the restore.
func joinHistories(saved, current State) []*Revision {
	older, own := saved.revisions(), current.revisions()
	newer := slices.DeleteFunc(slices.Clone(own), func(r *Revision) bool { return r.Number <= saved.revision })
	if len(newer) == 0 && current.revision > 0 && !current.table.Equal(saved.table) {
		renumbered := *own[len(own)-1]
		renumbered.Number = saved.revision + 1
		newer = []*Revision{&renumbered}
	}
	joined := slices.Clone(older)
	for i, r := range newer {
		before, moved := joined[len(joined)-1], *r
		if i == 0 {
			moved.Difference = before.Table.Difference(r.Table)
		}
		moved.kept = before.kept + onlyIn(before.Table, r.Table)
		joined = append(joined, &moved)
	}
	return joined[max(0, len(joined)-maxHistory):]
}
