// Package status tells how this node and the cluster are doing.
//
// A Reporter asks every member for its own status. view.judge, which does no I/O, then finds who serves, merges the
// members' faults, and looks for proof of each condition of a healthy cluster. A Monitor gives the same judgement to
// Prometheus, and never reads the kernel's table for that.
//
// The conditions are that every VIP has one working owner, a current table and a standby. What is unknown never counts
// as healthy. The exit status of "status --check" and the alerts only show the resulting api.Judgement.
//
// The judgement calls clients.Judge for each group with all reports, and makes outages of the faults behind its causes.
// An owner calls it with its own report for the record of service, and only adds the times (proof.go).
package status
