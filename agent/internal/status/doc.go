// Package status tells how this node and the cluster are doing.
//
// A Reporter asks every member for its own status. cluster.go, which does no I/O, then finds who serves and merges the
// faults, most serious first. A Monitor gives the same facts to Prometheus and load balancers, and never reads the
// kernel's table for that.
package status
