// Package director decides what this host must serve now, and whether it is fit to.
//
// One goroutine, the follow loop, combines the replicated state, the cluster's state and the health check verdicts into
// a role.Role and a reconcile.Desired. It writes nothing to the host itself: the converge loop and the ingress.Path do.
// The end of the lease bypasses the loop: owner.go passes it from the cluster to the path at once, and orders the steps
// of a planned move.
//
// The other parts report faults. fitness.go combines them into the one value by which the cluster ranks the directors,
// and faults.go lists the same faults for status.
//
// The director of a restarted node writes nothing to its kernel until it has caught up with a leader. The survivor of a
// pair cannot be elected, but changes its role like a leader: leads is true once it has the lease. A candidate already
// gets the active role, so that its sync daemon starts during the election.
//
// fault.Layout says which faults concern a group. trial.go deals with moves that do not help, failback.go with
// failback, and offer.go with when an anycast group is served. primary.go and doubts.go bar a director that is not a
// database's true primary.
package director
