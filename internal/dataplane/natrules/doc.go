// Package natrules gives a director what source NAT and port lists need beside IPVS: nftables rules and sysctls. A table
// without those keys needs nothing, except beside firewalld (firewalld.go).
//
// The rules are a pure function of the operator's table, apart from one limit (room.go) and the source ports of UDP (udpports.go).
// Services only add elements to hash sets (package natsets), and the
// rules depend only on which sets have elements (chains.go), so a packet's cost does not grow with the services. Each
// address family has its own nftables table, which spares the rules a test, and the other family connection tracking.
//
// For each protocol, a port list needs one element for each aligned block of 256 ports, and one for each other port:
// 40 for 10240-20479, but 311 for 10000-20000. With snat it needs five times as many, and more with a pool. Beside
// another service with snat, it needs up to three times as many.
//
// Source NAT needs the modules nf_conntrack_netlink, nft_ct, nft_nat, nft_chain_nat, nft_limit and nft_socket, and for
// each address family its nft_fib and nft_reject.
//
// A client's packet passes these hooks:
//
//	prerouting  -300  services without masq are not tracked, because conntrack would call their packets invalid
//	input       -140  packets that cannot be translated are dropped
//	input          9  beside firewalld, invalid packets become untracked
//	input         97  a port list sets its mark, after the host's routing and firewall have seen their own
//	input         98  the anchor drops a SYN that lacks this mark
//	input         99  IPVS chooses a server
//	output      -500  the mark is cleared
//	output      -140  the translation must name the same server as IPVS
//	postrouting  nat  the first packet gets a source address and port, or else the anchor drops it
//
// An answer gets its client back from conntrack, and its service from IPVS. answers.go corrects the service.
// In both directions, events.go spares the kernel the reports that no director needs.
//
// Another program may flush the ruleset, or load a saved copy of it. The Keeper restores the rules at once, and anchor.go
// protects the connections until then.
//
// A new rule or sysctl may also change which packets a service needs, in internal/agent/sensors/firewall/firewall.go.
package natrules
