// Package status tells how this node and the cluster are doing.
//
// A Reporter asks every member for its own status. view.judge, which does no I/O, then finds who serves, merges the
// members' faults, and looks for proof of each condition of a healthy cluster. A Monitor gives the same judgement to
// Prometheus, and never reads the kernel's table for that.
package status
