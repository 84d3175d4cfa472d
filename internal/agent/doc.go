// Package agent builds the parts of one node and connects them. The parts are the packages below it,
// and none of them knows this one.
//
// parts.go builds the parts of every node, and balancer.go those that only a director has. endpoints.go says which
// part answers an API request, and peer.go which part answers another agent.
//
// Each part gets what it needs through its constructor, and is tested without an agent: on the fake kernel, or on the
// fake cluster of package nodetest.
//
// # Who writes what
//
// Each piece of state has only one writer:
//
//	fsm.State                               fsm.Machine, called by raft or for a repair
//	raft's configuration                    the leader loop of cluster.Node
//	the settings in effect                  reload.Reloader.Run
//	the role                                the follow loop, director.Director.Run
//	IPVS, sysctls, sync daemons, NAT rules  the converge loop, reconcile.Loop.Run
//	fence, VIPs, announcements              vip.Keeper.Run
//	anycast addresses                       anycast.Keeper.Run
//	connections that a standby has missed   conns.Follower.Run; for groups, connsync/mesh.go
//	when persistence templates end          conns.Renewer, run by connsync/templates.go
//	copies of conntrack entries             natsync.Keeper.Run
//	the nftables set clashes                natrules.WatchClashes
//	the nftables set ended                  staleconns.Sweeper.EndOrphans
//	the streams of sync records             livesync.Sender.Run
//	the past and the verdict of each port   handshakes.Watcher on the port's owner; the others hold copies
//	who served last as a primary            primacy.Keeper
//	this node's spans                       history.Keeper.Run
//	this director's verdicts                servers.Checker
//
// The fence has two exceptions: vip.Keeper.Hold renews an open BPF fence, and clsact.Filters.FollowPorts leaves new
// ports.
//
// Loops are level-triggered: a writer publishes an immutable value, and wakes its readers through package notify. All
// long-lived parts run in the agent's errgroup. The first error stops them all, and cancellation is not an error. No
// goroutine starts in a constructor, except that of a quiet.Timer.
//
// # Busy and idle agents
//
// Under load, everything gives way to the lease. The agent uses at least two threads, locks its program in memory, and
// from Linux 6.12 on asks for short time slices. Large API answers share half of the processors (timing.InTurn),
// concurrent pollers share one answer (peers.Shared), and health checks start late. A blocked log keeps 4,096 lines and
// counts the rest.
//
// An idle agent's cost is mostly that of waking threads. What runs with each renewal therefore uses the system calls
// and timers of package quiet, and other periodic work waits for quiet.UntilBeat to share one wake-up. Beacons share
// packets with lease messages (cluster/peer/bundle.go), which also replace most of raft's heartbeats
// (cluster/internal/serving/raftheartbeat.go).
package agent
