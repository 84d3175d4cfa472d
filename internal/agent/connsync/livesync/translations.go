package livesync

import "context"

// SendTranslations queues records of source NAT, at most 64 KiB, for all other directors. It keeps them, and does not block.
func (s *Sender) SendTranslations(records []byte) {
	s.eachLink(func(l *link) {
		if l.path.linked || l.path.failure == nil { // a link that returns begins with a gap
			l.enqueue(frame{kindTranslations, records})
		}
	})
}

// Gap tells all other directors that records are missing.
func (s *Sender) Gap() { s.eachLink(func(l *link) { l.gap = true }) }

func (s *Sender) eachLink(do func(*link)) {
	current := s.session.Load()
	if current == nil {
		return
	}
	current.mu.Lock()
	defer current.mu.Unlock()
	for _, l := range current.links {
		do(l)
	}
}

// Confirm reports whether the director with that id has applied the translations so far before ctx ended. It first lets its
// backup daemon read the messages that have arrived.
func (s *Sender) Confirm(ctx context.Context, id string) bool {
	current := s.session.Load()
	if current == nil {
		return false
	}
	var mark uint64
	current.mu.Lock()
	l := current.links[id]
	if l != nil && l.path.linked {
		l.marks++
		mark = l.marks
		l.enqueue(frame{kindMark, []byte{byte(mark)}})
	}
	current.mu.Unlock()
	return mark != 0 && current.await(ctx, l, func() bool { return l.marked >= mark })
}
