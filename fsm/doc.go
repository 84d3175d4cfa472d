// Package fsm is the replicated state machine of ipvs-ha. It defines what a committed log
// entry does.
//
// The state is one immutable value, State. Each log entry holds one Command. The new state
// depends only on the old state and the bytes of the entry, not on a clock, I/O, randomness
// or map order, so every replica has the same state at the same log index. Machine connects
// the state to hashicorp/raft.
//
// The package promises no stable Go API. Only the formats that it stores are stable.
//
// # Levels
//
// A release refuses log entries with fields that it does not know. If only some members refuse
// an entry, their states differ. The state therefore has a level, see MaxLevel, and entries that
// need a higher level are refused by every release.
//
//   - Members can be upgraded in any order. Below a level, entries and snapshots have only the
//     fields of the older releases.
//   - The level is raised by a command, Raise, when the first write needs it. A write that is refused
//     or changes nothing raises no level.
//   - Every member that takes part supports the levels of the previous release. A higher level needs
//     all members to be known to support it. For a member that is down, the release that it last ran counts.
//   - Only an operator's change raises the level beyond that of the previous release, because that ends the
//     way back. What an agent writes by itself may use such a level only once the cluster has it.
//   - The leader does not admit a new node whose release does not support the level: this node
//     would refuse old log entries.
//   - A snapshot names its level, and an older release refuses it. After a raise, package cluster
//     makes such a snapshot the only one, so no member can return to an older release.
//   - A node stops before an entry that is not Readable.
//
// The binding of a token to the cluster's secret needs no level; bindings.go says how it is stored.
//
// # Digests
//
// States can still differ, after a bug or because an early release has skipped entries. Members
// therefore compare each other's Digest, and Machine.Adopt replaces a wrong state.
//
// # Large tables
//
// A table above 256 KiB passes through the log in parts, and takes effect with the last one. Beyond four unfinished
// tables or 64 MiB of parts, the oldest is dropped, and its write is retried.
//
// # A new kind of entry
//
// It needs a file of its own, and its place in kinds.go, digest.go and internal/model/feature/levels.go.
package fsm
