// Package vip configures the cluster's virtual addresses (VIPs) on this host while the host is their
// owner, and makes sure that the host stops answering for them when its lease ends.
//
// The cluster decides who the owner is and gives the Keeper a deadline, as time since boot. The
// Keeper passes the deadline on to the kernel. The fence drops every packet to
// or from a VIP unless this host has a permit, and the kernel ends the permit on time by itself. So
// the host stops serving on time even if this process was killed, is stopped or hangs. The addresses
// have a valid lifetime of a few seconds, which cleans up after a crash.
//
// Each VIP is in a slot, and each slot has its own deadline, permit and relay, so a host may own only some VIPs. An
// address that changes slots passes through slot.Waiting, which never opens: see Keeper.Place and placement.go.
//
// The fence is in BPF or in nftables: see FenceKind. It runs before NAT and IPVS see a packet. It covers every
// VIP of the cluster on every director, so that a VIP that is configured on a standby by mistake does not answer either.
// The fence does not cover services that match by firewall mark without a VIP, packets that this host
// routes unchanged, and NAT replies. Frames from packet sockets pass the nftables fence. The Keeper sends its
// announcements through such sockets and checks the deadline right before each frame.
//
// In a planned move, the former owner relays the packets that still reach it to the next owner: see
// Keeper.Relay.
//
// A director that is also a real server has the VIPs on its loopback interface, and its fence admits
// packets that another director has forwarded: see RealServer.
//
// The Keeper never takes over or removes an address that another program configured, except the owner's own entry
// for a VIP: see makePlan. The ownership record, a file that is written before an address is added, lists the Keeper's
// addresses. The routes and rules of the VIPs carry a protocol number of their own.
//
// # Structure
//
// The goroutine of Keeper.Run is the only writer of the fence, the relay, the VIPs, their routes, their announcements
// and the ARP sysctls of a real server, with one exception: Keeper.Hold renews an open BPF fence (deadline.go). Run
// reads the clock before and after each write: permit.go decides when the fence opens and shuts, and fence.go acts.
// Other goroutines write the ownership record, read the gateways and conflicting routes, and read each netlink or
// packet socket. They wake the Keeper, which never waits for them.
package vip
