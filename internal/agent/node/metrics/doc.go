// Package metrics exposes the state of one node to Prometheus, in its text format.
//
// It reads only values that the parts of the agent have published, and never asks the kernel. The traffic counters
// come from the last scan by package reconcile. A Recorder counts and times events, such as role changes.
//
// There are three scopes. The series of the node always exist, from the first request on. Each virtual service and
// each destination has series of its own, unless there are too many of them.
package metrics
