package fault

// Code names a kind of fault, for programs. Codes never change: status prints them, and
// monitoring relies on them.
type Code string

// Faults in the kernel's IPVS, from package reconcile.
const (
	NoIPVS      Code = "no-ipvs"      // the kernel has no IPVS, so this director balances nothing
	Kernel      Code = "kernel"       // the agent cannot read or change the kernel's IPVS services
	NoScheduler Code = "no-scheduler" // the kernel lacks a scheduler or a persistence engine, so a service [uses another](forwarding.md#a-missing-scheduler)
	Refused     Code = "refused"      // the kernel refuses a part of the table
	Sync        Code = "sync"         // one of the kernel's connection sync daemons is not running as it should
	Sysctl      Code = "sysctl"       // the agent cannot set a sysctl that it needs
	Disk        Code = "disk"         // the data directory cannot be written, or [its disk stalls](../troubleshooting.md#a-failing-disk)
	Record      Code = "record"       // the agent has replaced a damaged file that lists its IPVS services or VIPs

	NATRules  Code = "nat-rules"  // the agent cannot set up the nftables rules or sysctls for `snat` or a port list
	NATUpkeep Code = "nat-upkeep" // the agent cannot protect `snat` or a port list from [a reload of the firewall](firewall.md#the-agents-nftables-tables), or cannot remove rules, conntrack entries or sysctls that they no longer need
	NATTuning Code = "nat-tuning" // the agent cannot set or restore an optional sysctl for source NAT

	NoPromptSync Code = "no-prompt-sync" // the agent cannot speed up connection sync, so new connections reach the standbys later
	Reader       Code = "reader"         // the agent cannot use [its BPF program](connections.md#readers) to read the kernel's IPVS connections
	Guessed      Code = "guessed"        // a standby's copies of some connections may have the wrong service or forwarding method, so a failover may break those connections
	Unlike       Code = "unlike"         // a standby's copies of some connections differ from the originals, so a failover may break those connections

	OutdatedTemplates Code = "outdated-templates" // a failover would send some persistent clients back to a real server that they have left
	Unrenewed         Code = "unrenewed"          // after a move, persistence may end while a client is still connected, so its next connection may go to another real server
)

// What a director lacks of the table's needs; see package needs.
const (
	NoForwarding     Code = "no-forwarding"     // a service has `masq` or `snat`, but a director does not [forward the servers' replies](forwarding.md#what-a-director-needs)
	NoMark           Code = "no-mark"           // no firewall rule on a director [sets the mark](forwarding.md#what-a-director-needs) of a `fwmark://` service
	NoHelper         Code = "no-helper"         // a director lacks `ip_vs_ftp` for FTP, or the tunnel interface that it needs as a real server
	VIPUnannounced   Code = "vip-unannounced"   // a VIP is on an interface without ARP, so [other hosts on that network do not learn of a move](forwarding.md#what-a-director-needs)
	ConntrackFull    Code = "conntrack-full"    // the conntrack table is nearly full, so new connections may fail
	ConntrackRefuses Code = "conntrack-refuses" // it has so little room that new connections fail
)

// Virtual address faults, from package vip.
const (
	VIP              Code = "vips"              // a director cannot add, fence or announce a VIP
	VIPLink          Code = "vip-link"          // a VIP interface is missing, down or without carrier
	VIPWithoutLink   Code = "vip-without-link"  // this host cannot serve a VIP; its interface has a VIPLink fault
	VIPFence         Code = "vip-fence"         // the fence cannot be read or written
	VIPAddresses     Code = "vip-addresses"     // addresses cannot be read or changed
	VIPAnnouncements Code = "vip-announcements" // VIPs cannot be announced
	VIPRecord        Code = "vip-record"        // the VIP ownership record cannot be written
	VIPRoutes        Code = "vip-routes"        // this host's routes cannot be read or changed
	VIPRouting       Code = "vip-routing"       // a director cannot install a route or a policy rule that belongs to a VIP
	VIPServer        Code = "vip-server"        // the real server on this host is not receiving its packets
	VIPWaits         Code = "vip-waits"         // another program on a director, such as keepalived, has the address of a new VIP, so ipvs-ha does not serve it yet
	InitialWaits     Code = "initial-waits"     // a new cluster cannot add [its initial VIPs](configuration.md#if-the-initial-vips-do-not-appear) yet
	VIPRelay         Code = "vip-relay"         // a director cannot forward the packets that still reach it after a planned move, so clients lose packets for a few milliseconds
	VIPCopied        Code = "vip-copied"        // another program also has a VIP on its interface, behind the fence
	VIPReclaimed     Code = "vip-reclaimed"     // another program has lately made the owner's VIP permanent
	VIPContested     Code = "vip-contested"     // another host keeps answering for a VIP, and may get its clients
	VIPAnswers       Code = "vip-answers"       // an interface answers ARP for another interface's VIP
)

// Faults in tracked checks, from package track.
const (
	TrackedInterface Code = "tracked-interface" // an interface is missing, down or without carrier
	TrackedGateway   Code = "tracked-gateway"   // a gateway is not responding
	TrackedProcess   Code = "tracked-process"   // a process or unit is not running
	TrackedFile      Code = "tracked-file"      // a file is missing, or exists but must not
	TrackedCheck     Code = "tracked-check"     // a check on this host is failing
	TrackedUnknown   Code = "tracked-unknown"   // the state of an object cannot be determined
	NotPrimary       Code = "not-primary"       // an object with "primary" fails, as it does on every replica
	PrimaryUnknown   Code = "primary-unknown"   // the state of such an object cannot be determined
)

// Faults that bar a director whose primary check passes, from package director.
const (
	StalePrimary       Code = "stale-primary"       // a director passes the check with `primary: true`, but must not serve, because [its database may be stale](tracking.md#a-stale-primary)
	PrimaryUnconfirmed Code = "primary-unconfirmed" // a director passes the check with `primary: true`, but [waits to learn](tracking.md#a-stale-primary) whether another is the primary
)

// Faults of programs that leave a director eligible, from packages track and agent.
const (
	StartFailed    Code = "start-failed"    // a program that follows the VIPs failed to start when this standby last had the VIPs
	UnitUnloadable Code = "unit-unloadable" // systemd on a standby cannot load the unit of a program that follows the VIPs
	UnitMasked     Code = "unit-masked"     // that unit is masked
	HookUnrunnable Code = "hook-unrunnable" // the checker cannot run the hook that starts a program that follows the VIPs
	ProgramUnknown Code = "program-unknown" // a standby cannot determine the state of a program that follows the VIPs
	NoChecker      Code = "no-checker"      // commands such as hooks cannot run, because the checker is stopped
	SecondCopy     Code = "second-copy"     // a program that should run only on the owner of the VIPs is running on a standby
	IdleUnit       Code = "idle-unit"       // the systemd unit of a program that follows the VIPs is failed, masked or missing on a standby, which still counts as ready
	UnitInDoubt    Code = "unit-in-doubt"   // the state of a tracked systemd unit may not show whether its program runs
)

// Director faults, from package agent.
const (
	CatchingUp         Code = "catching-up"          // a director has just started, and may lack the latest changes to the table
	NotProgrammed      Code = "not-programmed"       // the kernel has not been programmed since startup
	NoVIPInterface     Code = "no-vip-interface"     // the configuration names no interface for VIPs
	NoLease            Code = "no-lease"             // the active director cannot serve, because no majority grants its lease
	Takeover           Code = "takeover"             // a director is about to serve the VIPs
	Drained            Code = "drained"              // an operator drained the director
	NotSynced          Code = "cold"                 // a director has no copy of the owner's IPVS connections yet, so a failover to it would break them
	Unproven           Code = "unproven"             // the agents have not verified for several minutes that a standby has the IPVS connections
	ServersUnreachable Code = "servers-unreachable"  // other directors reach real servers that this one cannot
	Anycast            Code = "anycast"              // this director cannot announce an address of an anycast group
	SyncPath           Code = "sync-path"            // this director's sync messages do not reach another director, so a failover may break connections
	SyncID             Code = "sync-id"              // another cluster on the network has the same `sync.id`
	Foreign            Code = "foreign-services"     // the kernel has services that are not in the table
	ForeignOnVIP       Code = "foreign-on-vip"       // a director's kernel has a service on a VIP [that is not in the table](table.md#services-that-the-cluster-owns)
	Stranded           Code = "stranded-connections" // a VIP's former owner could not close its own programs' connections on that VIP, so those programs wait until TCP gives up
	Hook               Code = "hook"                 // a hook has failed, waits too long behind other hooks, or names a server or service that is not in the table
	HooksDiffer        Code = "hooks-differ"         // one director lacks the `active` hook or `hooks.wait_for_standby`, so a program that follows the VIPs may not start there, or may run twice
	HookWaits          Code = "hook-waits"           // the new owner delays its `active` hook until the former owner's `standby` hook has finished
	Starting           Code = "program-starting"     // the program that follows the VIPs is still starting on the new owner
	Notify             Code = "notify"               // this node cannot deliver its events to a mail server or a webhook
	Firewall           Code = "firewall"             // this host's firewall drops packets that a service needs
	ClusterPortsClosed Code = "cluster-ports-closed" // a director's firewall drops new connections from another member of the cluster
	VIPPortsClosed     Code = "vip-ports-closed"     // a director's firewall prevents clients from reaching a service or the tracked program on a VIP
	ServiceDNAT        Code = "service-dnat"         // a director's own DNAT or REDIRECT rule may take a service's packets before IPVS sees them
	KubeProxy          Code = "kube-proxy"           // [kube-proxy](firewall.md) deletes the table's services from the kernel
	ServicesDeleted    Code = "services-deleted"     // another program has deleted services lately, and the agent has restored them
)

// Faults in the translations of source NAT, from package agent.
const (
	SNATSync  Code = "snat-sync"  // the conntrack entries for `snat` do not reach a standby, so a failover may break those connections
	SNATPorts Code = "snat-ports" // source NAT is running out of ports, so new connections may fail
)

// Faults of the configuration file, from package agent.
const (
	ConfigInvalid   Code = "config-invalid"   // the configuration file has a mistake, names a file that cannot be used, or was refused by `ipvs-ha reload`
	CheckerCommands Code = "checker-commands" // you have edited the configuration's hooks or checks without a reload, and a restarted checker cannot run the old ones
	ConfigChanged   Code = "config-changed"   // the configuration file has edits that wait for `ipvs-ha reload`
	RestartNeeded   Code = "restart-needed"   // the configuration file or the secret's file has edits that wait for a restart; only those of the secret need attention
)

// What a start needs and lacks, from packages nextstart and agent.
const (
	RestartFails  Code = "restart-fails"  // the agent runs, but [would not return after a restart](members.md#what-a-restart-needs)
	SecretChanged Code = "secret-changed" // the secret's file differs from the secrets that the agent has loaded
	DiskLow       Code = "disk-low"       // the disk of the data directory is [nearly full](members.md#what-a-restart-needs)
	CannotListen  Code = "cannot-listen"  // the agent cannot listen on one of its addresses, such as `api.listen`; it keeps trying
)

// Faults of vip.attach, from package agent.
const (
	Attaching     Code = "attaching"      // the cloud provider has not yet confirmed a VIP's move
	Attach        Code = "attach"         // the cloud provider has not moved a VIP to this host in time, or does not answer
	AttachFailed  Code = "attach-failed"  // a VIP did not arrive in time, so another director should try
	AttachUnknown Code = "attach-unknown" // a standby keeps getting no answer from the provider

	AttachUnanswered   Code = "attach-unanswered"    // the provider does not answer; that moves nothing
	AttachFailedBefore Code = "attach-failed-before" // a standby is eligible again, but its last attempt has failed
)

// Faults of a group, based on what all directors report.
const (
	GroupWithdrawn Code = "group-withdrawn" // no director serves a group, so its clients get no answer
	GroupInReserve Code = "group-reserve"   // no director is fit to serve an anycast group, so the routers use those in reserve
	NoPackets      Code = "no-packets"      // a director that serves an anycast group gets no packets for it, although other directors do
	VIPRegrouping  Code = "vip-regrouping"  // nobody serves a VIP until all directors have confirmed its change of group
	TrackGroup     Code = "track-group"     // a tracked check names a group that is not in the table
)

// Faults of a pair, based on its heartbeats.
const (
	ServesAlone Code = "serves-alone" // a director of [a pair](../pairs.md) serves without its peer, so there is no standby
	OldTable    Code = "old-table"    // a director of a pair was stopped, and may lack changes that its peer accepted meanwhile
	BeaconPath  Code = "beacon-path"  // one of the network paths that carry a pair's heartbeats does not work
	NoGateway   Code = "no-gateway"   // a director of a pair has [no default gateway](failover.md#without-a-gateway) on a VIP interface, so a failover may take longer
	VIPIsolated Code = "vip-isolated" // a VIP interface has a carrier, but no longer reaches its network
	PairKey     Code = "pair-key"     // `cluster.pair` or `cluster.changes_alone` is set on only one director, or cannot take effect, for example with more than two nodes
)

// Faults that status finds when it compares the reports of all members with the table.
const (
	TwoOwners         Code = "two-owners"          // more than one director accepts packets for the VIPs, so connections can break
	VIPUnowned        Code = "vip-unowned"         // a VIP is missing from the interface of the director that should serve it
	GroupPartial      Code = "group-partial"       // no single director serves all addresses of a group
	Behind            Code = "behind"              // a member lacks the current table
	NoStandby         Code = "no-standby"          // no other director can take over, and no other fault explains why
	NoSecret          Code = "no-secret"           // a member's configuration has neither a secret nor `secret_file: none`, so any host can control the cluster
	PreferAbsent      Code = "prefer-absent"       // a group's `prefer` list names a host that is not a director of the cluster
	PortUnserved      Code = "port-unserved"       // the connections of a port's clients keep failing, as [measured](clients.md) by the owner
	NoReplies         Code = "no-replies"          // handshakes on a port complete, but [requests get no reply](clients.md#notes)
	PortInDoubt       Code = "port-in-doubt"       // connections to a port keep failing, but [that may be harmless](clients.md#notes), or its service was deleted
	NotListening      Code = "not-listening"       // the tracked program on the owner runs, but no longer listens for the VIPs
	ServedPortClosed  Code = "served-port-closed"  // the owner's firewall drops all new connections to a program's port that has had clients
	StandbyPortClosed Code = "standby-port-closed" // a standby's firewall closes a port that clients use on the owner, so a move would lock them out

	VIPNoListener Code = "vip-no-listener" // the tracked program on the owner listens on some other address, but not on a VIP
	DrainedLong   Code = "drained-long"    // a director has been drained for more than an hour
	NoVIP         Code = "no-vip"          // the address of a service is not among the table's VIPs, so no director takes it
	VIPUnwatched  Code = "vip-unwatched"   // a VIP has neither a service nor a tracked check, so it would not move if the program behind it failed
)

// Faults that only doctor finds.
const (
	Unchecked      Code = "unchecked"       // `doctor` could not carry out one of its checks
	NoAgent        Code = "no-agent"        // no agent answers on this host
	NoAddress      Code = "no-address"      // the configuration names an address that this host does not have
	PortTaken      Code = "port-taken"      // another program is using a port that the agent needs
	PortBlocked    Code = "port-blocked"    // packets do not get through to one of [the cluster's ports](firewall.md#ports) on a member
	PathMTU        Code = "path-mtu"        // the network between two members drops packets that are above [a certain size](firewall.md#the-mtu)
	Capability     Code = "capability"      // the agent lacks a Linux capability that it needs
	Memory         Code = "memory"          // the agent is not protected from paging or from the OOM killer
	Differs        Code = "differs"         // two nodes disagree on a setting that must be the same on both
	Clock          Code = "clock"           // the clocks of two nodes differ
	IPVSAdmService Code = "ipvsadm-service" // [the service of ipvsadm](ipvsadm.md#the-service-of-ipvsadm) is enabled, and changes the kernel's IPVS
	ServerAnswers  Code = "server-answers"  // [a real server](../real-servers.md) answers ARP for a VIP, so clients may bypass the director
)

// Real server and health check faults, from package agent.
const (
	NoHealthyServer   Code = "no-healthy-server"   // none of a service's servers passes its checks
	FewHealthyServers Code = "few-healthy-servers" // too few of a service's real servers are healthy: it is below its quorum, or its failed servers get connections too
	ServersDown       Code = "servers-down"        // some real servers fail their health checks, but their services still have other servers
	CheckIgnored      Code = "check-ignored"       // no server has passed a health check since you changed that check, so its failures are ignored
	NoCheckResult     Code = "no-check-result"     // a problem on this director keeps some health checks from giving a result
	ChecksLate        Code = "checks-late"         // health checks run less often than configured, because this host is overloaded
	ServersMissed     Code = "servers-missed"      // a standby cannot reach servers that the active director can
	ServerSilent      Code = "server-silent"       // a real server does not answer at its own address, or its port is closed
	ServerSetup       Code = "server-setup"        // a real server is not [prepared for its forwarding method](../real-servers.md)
	ServersFull       Code = "servers-full"        // a service refuses new clients, because its real servers are at their connection limit
)

// Cluster faults, based on what package cluster reports.
const (
	CutOff         Code = "cut-off"         // this node cannot reach a majority of the nodes
	NoMajority     Code = "no-majority"     // [too few voting nodes](../troubleshooting.md#a-lost-majority) can be reached
	Election       Code = "election"        // the nodes are still choosing the active director
	Unreachable    Code = "unreachable"     // a node is not responding
	Apart          Code = "apart"           // two nodes answer this one, but not each other
	NotJoined      Code = "not-joined"      // a node is waiting to join the cluster
	NoPrimary      Code = "no-primary"      // no director passes the check with `primary: true`, or only one that may be stale, so none serves the VIPs
	TwoPrimaries   Code = "two-primaries"   // more than one director passes the check with `primary: true`
	NotEligible    Code = "not-eligible"    // a director is not ready to take over, for a reason that has no code of its own
	Failback       Code = "failback"        // a preferred director is going to take the VIPs back
	MoveWaits      Code = "move-waits"      // [a planned move](connections.md#planned-moves) waits until the agents have verified that the next owner has the IPVS connections
	MovePaused     Code = "move-paused"     // the VIPs stay on a less healthy owner, because [earlier moves did not help](failover.md#moves-that-do-not-help)
	Stretched      Code = "stretched"       // the lease is extended after an overload or a failover, so a failover takes longer
	StretchLimited Code = "stretch-limited" // a node's version or `cluster.timing` limits how far the lease can be extended under overload
	Timings        Code = "timings"         // two nodes have different timers
	TrackDiffers   Code = "track-differs"   // two directors have different tracked checks
	InitialDiffers Code = "initial-differs" // two directors have different lists in `vip.initial`, which is harmless now that the cluster has a table
	Unpunctual     Code = "unpunctual"      // a node's timers, disk writes or lease renewals are too slow for the lease of its `cluster.profile`
	OldRelease     Code = "old-release"     // a member's version of ipvs-ha is too old for some changes that the cluster has stored
	Holding        Code = "holding"         // a director keeps the VIPs without a majority, because of `cluster.on_quorum_loss: hold`
	OneDirector    Code = "one-director"    // the cluster has only one director, so there is no standby
	TwoVoters      Code = "two-voters"      // the cluster has only two voting nodes and is no pair, so it [cannot fail over](#how-long-an-excuse-lasts)
	HoldIgnored    Code = "hold-ignored"    // `cluster.on_quorum_loss: hold` has no effect, because the cluster is not exactly two directors
	RejectedPeer   Code = "rejected-peer"   // this node has rejected another node, which failed authentication or has a different cluster name
	OtherCluster   Code = "other-cluster"   // another cluster of the same name is running
	Copied         Code = "copied"          // another node runs with [a copy of this node's data directory](../troubleshooting.md#a-copied-data-directory)
	SameName       Code = "same-name"       // several members have the same name
	NoDatagrams    Code = "no-datagrams"    // two nodes use the slower TCP, because their UDP packets to the cluster port are lost
	Diverged       Code = "diverged"        // a node's [table differs](../troubleshooting.md#tables-that-differ) from that of the majority
	Disputed       Code = "disputed"        // the nodes' [tables differ](../troubleshooting.md#tables-that-differ), and no majority agrees on one
	Versions       Code = "versions"        // nodes run different versions

	DrainedServers Code = "drained-servers" // an operator drained real servers
	DeadlineWaits  Code = "deadline-waits"  // a drain's deadline or a `delete_delay` has passed, but the cluster accepts no changes, so only the directors that serve have removed the server
	Unconfirmed    Code = "unconfirmed"     // a change is waiting for `ipvs-ha confirm`
	RollbackWaits  Code = "rollback-waits"  // the [automatic rollback](table.md#the-automatic-rollback) of an unconfirmed change is postponed, because it could hurt clients

)
