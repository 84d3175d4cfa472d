// Package events remembers what has happened on this node.
//
// The parts of an agent add events to one Log, which never blocks. Each reader follows the Log in a goroutine of its
// own: File, and the packages hooks and outbox. Nothing waits for a reader, so a hung disk, command or URL delays no
// failover.
//
// A Collector merges the events of all members for the API. It keeps copies for the time when a member is down, or has
// left. Package history says when to update them.
package events
