// Package reply gives the answers of an agent's parts a common form: errors become API problems, faults get their
// severity and remedy, long lists are cut short, and a wait ends before the caller gives up.
package reply
