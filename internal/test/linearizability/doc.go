// Package linearizability tests that the table of a cluster behaves like a single copy. It has only tests.
//
// TestUnderFaults runs three agents, each in a network namespace. Clients on all nodes read, write,
// compare-and-set, roll back, hang up early and repeat request ids, while nodes are killed, stopped and cut off,
// leadership is transferred, and disks fill up or are read-only. Porcupine then looks for an order of the operations that
// keeps these promises:
//
//   - A read or write takes effect at one moment between its request and its answer.
//   - A stale read may be old, but shows a table that was committed, unless api.OnOutdated marks it.
//   - A write that is refused, also with no-leader or timeout, has no effect.
//   - A write with an unknown outcome takes effect at any time after its request, or never.
//   - A request id takes effect once, and a repetition gets the first result.
//
// As a control, the checker must reject the same history when its stale reads count as ordinary ones.
//
// TestUnderFaultsOfAPair kills either half of a pair and both, boots each alone, separates them, and transfers
// leadership. A read that is marked because a director serves alone counts as a stale read, but must have every
// acknowledged write. A stale read from a pair may show a write that is committed only later.
//
// TestUnderFaultsWithChangesAlone gives a pair cluster.changes_alone. It stops either half and both, kills the survivor,
// and boots each alone. The survivor must accept writes, and only a read that api.OnOutdated marks may lack them.
//
// Power loss, snapshots sent to a follower, changes of membership, tables of several log entries
// and confirmations are not covered.
//
// The test needs root and "e2e/guest/run --native", but no ip_vs. It reads these variables:
//
//	IPVS_HA_BIN     the absolute path of ipvs-ha
//	IPVS_HA_ROUNDS  a number of long rounds instead of one short one; each has a new cluster, the next seed,
//	                every fault three times, and restarts from snapshots
//	IPVS_HA_SEED    the first seed (default: random); it fixes the order of faults and the clients' choices, not the timing
//
// A failed round names a directory with the agents' logs and porcupine's visualisation.
package linearizability
