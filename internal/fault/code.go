package fault

// Code names a kind of fault, for programs. Codes never change: status prints them, and
// monitoring relies on them.
type Code string

// Faults in the kernel's IPVS, from package reconcile.
const (
	NoIPVS      Code = "no-ipvs"      // the kernel has no IPVS
	Kernel      Code = "kernel"       // the kernel's table cannot be read or written
	NoScheduler Code = "no-scheduler" // the kernel lacks a scheduler or a persistence engine
	Refused     Code = "refused"      // the kernel refuses part of the table
	Sync        Code = "sync"         // a sync daemon is not running as it should
	Sysctl      Code = "sysctl"       // a sysctl cannot be set
	Disk        Code = "disk"         // the data directory cannot be written, or its disk stalls
	Record      Code = "record"       // a file in the data directory was damaged, and was replaced

	NATRules     Code = "nat-rules"     // a service lacks the rules or sysctls for snat or for its port list
	NATUpkeep    Code = "nat-upkeep"    // rules, sysctls or conntrack entries of snat or port lists cannot be removed
	NATTuning    Code = "nat-tuning"    // a sysctl that snat can do without is not set, or not restored yet
	NoForwarding Code = "no-forwarding" // a service has snat, but IP forwarding is off

	NoPromptSync Code = "no-prompt-sync" // the kernel refuses the internal service that speeds up connection sync
	Reader       Code = "reader"         // the BPF program cannot read the connection table
	Guessed      Code = "guessed"        // the service or the forwarding method of some copied connections is a guess
	Unlike       Code = "unlike"         // some copied connections differ from their originals, and may end in a failover

	OutdatedTemplates Code = "outdated-templates" // a standby would send some persistent clients back to a server that they have left
	Unrenewed         Code = "unrenewed"          // a director cannot renew persistence templates, which may then end while their clients are connected
)

// Virtual address faults, from package vip.
const (
	VIP              Code = "vips"              // a director cannot take, fence or announce a VIP
	VIPLink          Code = "vip-link"          // a VIP interface is missing, down or without carrier
	VIPWithoutLink   Code = "vip-without-link"  // this host cannot serve a VIP; its interface has a VIPLink fault
	VIPFence         Code = "vip-fence"         // the fence cannot be read or written
	VIPAddresses     Code = "vip-addresses"     // addresses cannot be read or changed
	VIPAnnouncements Code = "vip-announcements" // VIPs cannot be announced
	VIPRecord        Code = "vip-record"        // the VIP ownership record cannot be written
	VIPRoutes        Code = "vip-routes"        // this host's routes cannot be read or changed
	VIPRouting       Code = "vip-routing"       // this host cannot have a route or rule of a VIP
	VIPServer        Code = "vip-server"        // the real server on this host is not receiving its packets
	VIPWaits         Code = "vip-waits"         // a new VIP has not started, because another program has the address on a director
	InitialWaits     Code = "initial-waits"     // the table of a new cluster does not have the addresses of vip.initial yet
	VIPRelay         Code = "vip-relay"         // the kernel cannot relay packets in a planned move
	VIPCopied        Code = "vip-copied"        // another program also has a VIP on its interface, behind the fence
	VIPReclaimed     Code = "vip-reclaimed"     // another program has lately made the owner's VIP permanent
	VIPContested     Code = "vip-contested"     // another host keeps answering for a VIP of this owner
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

// Faults of programs that leave a director eligible, from packages track and agent.
const (
	StartFailed    Code = "start-failed"    // a program that follows the VIPs did not come up at its last start on a standby
	UnitUnloadable Code = "unit-unloadable" // systemd on a standby cannot load the unit of a program that follows the VIPs
	UnitMasked     Code = "unit-masked"     // that unit is masked
	HookUnrunnable Code = "hook-unrunnable" // the checker cannot run the hook that starts a program that follows the VIPs
	ProgramUnknown Code = "program-unknown" // a standby cannot determine the state of a program that follows the VIPs
	NoChecker      Code = "no-checker"      // the configuration has commands, but the checker does not run
	SecondCopy     Code = "second-copy"     // a program that follows the VIPs runs on a standby
	UnitInDoubt    Code = "unit-in-doubt"   // a tracked unit may lack its process, may be masked by mistake, or keeps its last result while systemd does not answer
)

// Director faults, from package agent.
const (
	CatchingUp         Code = "catching-up"          // a director has started, and may still lack changes to the table
	NotProgrammed      Code = "not-programmed"       // the kernel has not been programmed since startup
	NoVIPInterface     Code = "no-vip-interface"     // the configuration names no interface for VIPs
	NoLease            Code = "no-lease"             // most nodes do not grant the active director its lease, so it cannot serve
	Takeover           Code = "takeover"             // a director is about to serve
	Drained            Code = "drained"              // an operator drained the director
	NotSynced          Code = "cold"                 // a director does not have a copy of the IPVS connections yet
	Unproven           Code = "unproven"             // for several minutes, nothing has proven that a standby knows the connections
	ServersUnreachable Code = "servers-unreachable"  // other directors reach real servers that this one cannot
	Anycast            Code = "anycast"              // this director cannot announce an address of an anycast group
	SyncPath           Code = "sync-path"            // this director's sync records do not reach another director
	SyncID             Code = "sync-id"              // another cluster's master sync daemon has the same sync id
	Foreign            Code = "foreign-services"     // the kernel has services that are not in the table
	Stranded           Code = "stranded-connections" // connections of VIPs that have left this host could not be ended
	Hook               Code = "hook"                 // a hook has failed, lags or matches nothing
	HooksDiffer        Code = "hooks-differ"         // a director lacks the hook that starts a program, or hooks.wait_for_standby, or runs a release without that and "owner_only"
	HookWaits          Code = "hook-waits"           // the owner's hook active waits for the former owner's hook standby
	Starting           Code = "program-starting"     // a check with "owner_only" does not pass yet on the new owner
	Notify             Code = "notify"               // a mail server or a webhook does not take this node's events
	Firewall           Code = "firewall"             // this host's firewall drops packets that a service needs
	ClusterPortsClosed Code = "cluster-ports-closed" // a director's firewall drops a member's new connections
	VIPPortsClosed     Code = "vip-ports-closed"     // a director's firewall keeps a VIP's clients from a service or the tracked program
	ServiceDNAT        Code = "service-dnat"         // a director's own DNAT or REDIRECT rule may take a service's packets before IPVS sees them
	KubeProxy          Code = "kube-proxy"           // kube-proxy deletes the table's services from the kernel
	ServicesDeleted    Code = "services-deleted"     // another program has deleted services lately, and the agent has restored them
)

// Faults in the translations of source NAT, from package agent.
const (
	SNATSync      Code = "snat-sync"      // the translations of source NAT do not reach a standby
	SNATPorts     Code = "snat-ports"     // a source address has few ports left for a server
	ConntrackFull Code = "conntrack-full" // the conntrack table has little room left
)

// Faults of the configuration file, from package agent.
const (
	ConfigInvalid   Code = "config-invalid"   // the configuration has a mistake, or a reload has refused it
	CheckerCommands Code = "checker-commands" // the checker lacks commands that are in effect, or would after its restart
	ConfigChanged   Code = "config-changed"   // the configuration has changes that a reload would apply
	RestartNeeded   Code = "restart-needed"   // the configuration has changes that only a restart applies
)

// Faults of vip.attach, from package agent.
const (
	Attaching     Code = "attaching"      // the provider has not confirmed that a VIP is attached to its owner
	Attach        Code = "attach"         // vip.attach has not moved a VIP in time, or cannot ask the cloud's provider
	AttachFailed  Code = "attach-failed"  // a VIP did not arrive in time, so another director should try
	AttachUnknown Code = "attach-unknown" // a standby keeps getting no answer from the provider

	AttachUnanswered   Code = "attach-unanswered"    // the provider does not answer; that moves nothing
	AttachFailedBefore Code = "attach-failed-before" // a standby is eligible again, but its last attempt has failed
)

// Faults of a group, based on what all directors report.
const (
	GroupWithdrawn Code = "group-withdrawn" // the group has no owner, or no director announces it
	GroupInReserve Code = "group-reserve"   // no director serves an anycast group, so routers use the longer paths
	NoPackets      Code = "no-packets"      // a serving director gets no packets, although others do
	VIPRegrouping  Code = "vip-regrouping"  // nobody serves an address until all directors know that it has changed groups
	TrackGroup     Code = "track-group"     // an entry of track names a group that the table does not have
)

// Faults of a pair, based on its heartbeats.
const (
	ServesAlone Code = "serves-alone" // a director of a pair serves without its peer
	OldTable    Code = "old-table"    // a director may lack changes that its peer accepted while it was stopped
	BeaconPath  Code = "beacon-path"  // a path of the heartbeats does not work, although both directors run
	NoGateway   Code = "no-gateway"   // no VIP interface has a default gateway; the note names the neighbour that answers in its place, if any
	VIPIsolated Code = "vip-isolated" // a VIP interface has a carrier, but has lost its network
	PairKey     Code = "pair-key"     // cluster.pair or cluster.changes_alone has no effect, or only one director still sets it
)

// Faults that status finds when it compares the reports of all members with the table.
const (
	TwoOwners     Code = "two-owners"      // more than one director accepts packets for the VIPs
	VIPUnowned    Code = "vip-unowned"     // the serving director lacks a VIP
	GroupPartial  Code = "group-partial"   // no director serves all addresses of a group
	Behind        Code = "behind"          // a member lacks the current table
	NoStandby     Code = "no-standby"      // no other director can take over, and no fault says why
	NoSecret      Code = "no-secret"       // the cluster has no secret
	PreferAbsent  Code = "prefer-absent"   // a group prefers a host that is no director
	VIPNoListener Code = "vip-no-listener" // the owner's program listens on another address, but not on a VIP
	DrainedLong   Code = "drained-long"    // a director has been drained for more than an hour
	VIPUnwatched  Code = "vip-unwatched"   // a VIP has neither a service nor a tracked check
)

// Faults that only doctor finds.
const (
	Unchecked     Code = "unchecked"      // doctor could not make a check
	NoAgent       Code = "no-agent"       // no agent answers on this host
	NoAddress     Code = "no-address"     // the configuration names an address that this host does not have
	PortTaken     Code = "port-taken"     // another program has a port of the agent
	PortBlocked   Code = "port-blocked"   // packets to a port of a member do not arrive
	Capability    Code = "capability"     // the agent lacks a capability
	Memory        Code = "memory"         // a lack of memory can delay or end the agent
	Differs       Code = "differs"        // two nodes have different settings
	Clock         Code = "clock"          // the clocks of two nodes differ
	ServerAnswers Code = "server-answers" // a real server answers ARP for a VIP
)

// Real server and health check faults, from package agent.
const (
	NoHealthyServer   Code = "no-healthy-server"   // none of a service's servers passes its checks
	FewHealthyServers Code = "few-healthy-servers" // too few of a service's servers pass their checks
	ServersDown       Code = "servers-down"        // servers are failing their checks, but their services have others
	CheckIgnored      Code = "check-ignored"       // a check has failed on all servers since it was changed, so it does not count
	NoCheckResult     Code = "no-check-result"     // checks have no result, because of this host
	ChecksLate        Code = "checks-late"         // checks run less often than configured, because this host is overloaded
	ServersMissed     Code = "servers-missed"      // a standby cannot reach servers that the active director can
	ServerSilent      Code = "server-silent"       // a real server does not answer at its own address, or its port is closed
	ServerSetup       Code = "server-setup"        // a real server is not prepared for its forwarding method
	ServersFull       Code = "servers-full"        // a service refuses new clients, because its servers are at their upper limit
)

// Cluster faults, based on what package cluster reports.
const (
	CutOff         Code = "cut-off"         // this node reaches no majority, and the others may be working
	NoMajority     Code = "no-majority"     // most voting nodes cannot be reached
	Election       Code = "election"        // the nodes are choosing the active director
	Unreachable    Code = "unreachable"     // a node is not responding
	NotJoined      Code = "not-joined"      // a node is waiting to join
	NoPrimary      Code = "no-primary"      // the VIPs follow a primary, and there is none
	TwoPrimaries   Code = "two-primaries"   // more than one director says that it is the primary
	NotEligible    Code = "not-eligible"    // a director is not eligible, for a reason other than a fault
	Failback       Code = "failback"        // a preferred director is going to take the VIPs back
	MovePaused     Code = "move-paused"     // the VIPs stay, because the fitter directors did no better when they were active
	Stretched      Code = "stretched"       // the lease is extended after an overload, a fault or a restart, so a failover takes longer
	StretchLimited Code = "stretch-limited" // a node's release or timings limit how far the lease is extended under overload
	Timings        Code = "timings"         // two nodes have different timings
	TrackDiffers   Code = "track-differs"   // two directors have different tracked checks
	InitialDiffers Code = "initial-differs" // two directors have different lists in vip.initial, which no longer applies
	Unpunctual     Code = "unpunctual"      // a node is too slow for the leases of its profile
	OldRelease     Code = "old-release"     // a member's release does not understand all changes
	Holding        Code = "holding"         // a director keeps the VIPs without a majority, by on_quorum_loss: hold
	OneDirector    Code = "one-director"    // there is no standby
	TwoVoters      Code = "two-voters"      // losing one voting node means losing the majority
	HoldIgnored    Code = "hold-ignored"    // cluster.on_quorum_loss: hold has no effect
	RejectedPeer   Code = "rejected-peer"   // a peer failed authentication, or has a different cluster name
	OtherCluster   Code = "other-cluster"   // another cluster of the same name is running
	Copied         Code = "copied"          // another node runs with a copy of this node's data directory
	SameName       Code = "same-name"       // several members have one name
	NoDatagrams    Code = "no-datagrams"    // UDP to the cluster port is lost between two nodes, so they use the slower TCP
	Diverged       Code = "diverged"        // a node's copy of the cluster's data, such as the table, is wrong
	Disputed       Code = "disputed"        // the nodes' copies of the cluster's data differ, and no majority shows which is right
	Versions       Code = "versions"        // nodes run different versions
	NodeError      Code = "node-error"      // an error from a release that has no codes

	DrainedServers Code = "drained-servers" // an operator drained real servers
	DeadlineWaits  Code = "deadline-waits"  // the deadline of a drain or a delete_delay has passed, but the cluster cannot commit its end
	Unconfirmed    Code = "unconfirmed"     // a change to the table is awaiting confirmation
	RollbackWaits  Code = "rollback-waits"  // the automatic rollback of an unconfirmed change is due, but would do harm now
)
