package cluster

// A readAhead lets half of a pair use its whole log, committed or not.
type readAhead struct{ *base }

// current reports whether the state that readers see includes the whole log. It does not block.
func (a *readAhead) current() bool {
	r := a.raft.Load()
	return r.AppliedIndex() >= r.LastIndex()
}
