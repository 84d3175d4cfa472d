// Package reconcile makes a kernel match the desired state: the virtual service table, the
// connection timeouts, some sysctls and the sync daemons. No other part of the process writes to
// them.
//
// The Loop is level-triggered. It compares the newest Desired with the kernel and does not depend
// on the values in between. After a change it applies only the difference between the two desired
// tables. At startup, on a timer, on request and after a conflict it scans the whole kernel and
// repairs drift. IPVS has no change notifications, so only a scan finds drift. A scan of a large
// table takes seconds, during which the Loop continues to apply roles and changes.
//
// Services that are not in the table and that this host never added for the cluster are foreign.
// The Loop reports them and leaves them alone, unless it is exclusive. It deletes the services that
// it did add once they leave the table, even after a crash or a long absence. The ownership record,
// a file in the data directory, lists them.
//
// A service whose scheduler the kernel lacks gets the nearest one that it has, until a scan finds the module (standins.go).
//
// Stopping the Loop leaves the kernel unchanged.
//
// # Order
//
// A large table never delays a role change. A scan runs in its own goroutine (scan.go), with its own
// socket, and pauses often unless something is waiting for it. The repair skips any services that
// changed during the scan. At startup, and after the kernel has stopped responding, the state of the
// kernel is unknown, so the Loop waits for the scan before it writes the table. Changes are written in
// batches, and the newest role is applied between batches. Each scan also returns the traffic
// counters, which are part of Status.
//
// A service is written to the ownership record, and gets its Rules, before it is added to the kernel. It loses them
// after it is deleted.
//
// A connection that arrives by sync before its service exists is never assigned to a destination. The
// Loop therefore writes the table before it starts the first backup daemon. If the table fits into one
// batch, the Loop also writes it before starting any other daemon.
//
// The Loop sets sysctls before it writes the table, except expire_quiescent_template=0, which waits until the servers
// that must lose their persistent clients have left.
//
// A scan adds the missing servers of sh and dh in the owner's order, and never moves one that the kernel has.
package reconcile
