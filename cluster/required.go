package cluster

import "cmp"

// Required returns the Config.Requires of another node that has one, and that node's name. A member counts
// even while it is down, also after a restart of this node. Required does not block.
func (n *Node) Required() (requires, by string) {
	var found entry
	consider := func(e entry) {
		if e.Requires != "" && e.ID != n.id && (found.ID == "" || e.ID < found.ID) {
			found = e
		}
	}
	for _, h := range n.book.lastAnswers() { // a node that has just joined has no book yet
		consider(h.entry)
	}
	n.book.mu.Lock()
	defer n.book.mu.Unlock()
	for _, e := range n.book.entries {
		consider(e)
	}
	return found.Requires, cmp.Or(found.Name, found.ID)
}
