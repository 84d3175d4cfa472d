// Package events remembers what has happened on this node, and tells others.
//
// The parts of an agent add events to one Log, which never blocks. Each reader follows the Log in a goroutine of its
// own, and is the only writer of one file in the data directory: File of "events", Hooks of "hooks", and each Webhook
// of a "notified-*". Nothing waits for a reader, so a hung disk, command or URL delays no failover.
//
// A Collector merges the events of all members for the API.
package events
