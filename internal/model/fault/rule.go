package fault

import (
	"cmp"
	"time"
)

// Severity says how much a fault matters to an operator.
type Severity string

// The severities of individual faults. A fault that leaves the cluster without service is an
// outage, which only the state of all nodes can reveal.
const (
	Attention Severity = "attention" // an operator has to act
	Note      Severity = "note"      // planned, temporary, or for information
)

// Class is the effect of faults on a director's eligibility: 0 for none, otherwise a sum of
// the classes below. Each class is worse than all lesser ones combined. The more of the
// service a director lacks, the higher its class: when no director is eligible, the one that
// serves most becomes active. Nodes compare classes with each other, so the values never change.
type Class int

// The classes, from least to most serious.
const (
	ClassNotSynced  Class = 1 << iota // the director serves, but knows few of the connections
	ClassDrained                      // the director serves, but an operator wants another to take over
	ClassIncomplete                   // the kernel lacks part of the table
	ClassNoVIPs                       // the director cannot hold or announce some of the VIPs
	ClassIsolated                     // a tracked object is lost, or no connections reach the standbys
	ClassLinkDown                     // no packets for VIPs reach the director
	ClassNotServing                   // the director serves nothing
)

// Classes lists the classes, most serious first.
var Classes = []Class{ClassNotServing, ClassLinkDown, ClassIsolated, ClassNoVIPs, ClassIncomplete, ClassDrained, ClassNotSynced}

// Grace is how long a fault may last before it counts. It is longer for the active director:
// the standbys then report a fault that affects all directors, such as a table that no kernel
// accepts, before the active director does, and the fault causes no failover.
type Grace struct{ Standby, Active time.Duration }

// brief is the grace period for faults that the next attempt may repair.
var brief = Grace{Standby: time.Second, Active: 3 * time.Second}

// moment is the grace period for faults on this host that the next attempt may not repair. During this time the
// standbys report the same fault, and a restarting service comes back.
var moment = Grace{Active: 400 * time.Millisecond}

// silence is the grace period for a check without a result. It outlasts a restart of the checker, for which
// systemd waits 2 s after a crash.
var silence = Grace{Active: 5 * time.Second}

// restart is the grace period for a service that systemd starts again after 2 s.
var restart = Grace{Standby: 3 * time.Second, Active: 3 * time.Second}

// firewallReload is the grace period for a firewall rule, which is missing while the rules are loaded again.
var firewallReload = Grace{Standby: 3 * time.Second, Active: 5 * time.Second}

// editing is the grace period for a file on which someone may still be working.
var editing = Grace{Standby: 30 * time.Second, Active: 30 * time.Second}

// catchUp is the time that half of a pair has to fetch the changes of a peer that it hears.
const catchUp = 10 * time.Second

// over reports whether a fault that has lasted for the given duration counts.
func (g Grace) over(lasted time.Duration, active bool) bool {
	if active {
		return lasted >= g.Active
	}
	return lasted >= g.Standby
}

// Rule says how faults of one code are judged.
type Rule struct {
	Severity    Severity
	AlertAfter  Grace  // how long the fault is only a Note
	Class       Class  // 0: the fault leaves the director eligible
	Scope       Scope  // which addresses the fault can concern; see Layout
	AsOwner     bool   // a director may notice the fault only while it is active
	Whole       bool   // the fault concerns all VIPs or the whole table, and outweighs those of single objects
	Hinders     bool   // the director would serve worse, so a failback waits even while it is eligible
	Bars        bool   // the director must not serve, even if no other can; there is no grace period
	CountsAfter Grace  // how long the fault leaves the director eligible
	Group       Code   // the code under which status lists the fault
	Shared      bool   // the fault concerns the whole cluster, whichever node reports it
	Remedy      string // human-readable; empty when there is nothing to do, or Message says it

	// Unready means that a standby could not start its program. It stays eligible, as a last resort.
	Unready bool
	// OfLoad means that the fault follows the clients, so that a move would not help. Its Class counts only on a standby.
	OfLoad bool
	// Told means that the fault has events although it is a Note, and even on a drained director.
	Told bool
}

const raiseConntrack = "raise the sysctl net.netfilter.nf_conntrack_max on all directors"

// Tracked is the group for faults in tracked objects.
const Tracked Code = "tracked"

// LeaveContainer is the remedy for services on a director in an unprivileged container.
const LeaveContainer = "an unprivileged container can serve VIPs, but cannot use IPVS: run this director on a host, in a virtual machine or in a privileged container, or delete the services"

// EitherHost says what two voters risk that are no pair, and do not hold the VIPs without a quorum.
const EitherHost = "losing either host stops the VIPs"

// Remedies that several codes share.
const (
	cloudHelpers  = "in a cloud, keep amazon-ec2-net-utils or nm-cloud-setup from adding it: see clouds.md"
	lookAgain     = "check again in a moment"
	repairTracked = "repair it, or correct the interface's name in the configuration"
	startAgents   = "start the agent there, or repair the network"
	repairServers = "repair the network between this director and the servers"
	repairAttach  = "check the commands of vip.attach, their credentials and the provider"
	reload        = "ipvs-ha reload"
	restartInTurn = "run there: ipvs-ha turn -- systemctl restart ipvs-ha"
	seeHealth     = "see: ipvs-ha health"
	repairLocal   = "repair it, or correct track in the configuration"
	chooseState   = "compare ipvs-ha get --stale on these nodes, then: ipvs-ha members repair WRONG --from RIGHT"
	seeRecover    = startAgents + "; when a majority is lost for good, see: ipvs-ha recover --help"
)

// rules holds the rule for each code. An empty Group means the code itself.
var rules = map[Code]Rule{
	NoIPVS:      {Severity: Attention, Scope: OfServices, Class: ClassNotServing, CountsAfter: brief, Remedy: "run modprobe ip_vs"},
	Kernel:      {Severity: Attention, Scope: OfServices, AlertAfter: brief, Class: ClassNotServing, CountsAfter: brief, Remedy: "see the agent's log; the agent tries again"},
	NoScheduler: {Severity: Attention, Scope: OfServices, AlertAfter: brief, Class: ClassNotSynced, CountsAfter: brief, Remedy: "load the kernel module"},
	Refused:     {Severity: Attention, Scope: OfServices, AlertAfter: brief, Class: ClassIncomplete, CountsAfter: brief, Remedy: "change it, or update the kernel; the agent tries again"},
	Sync:        {Severity: Attention, Scope: OfServices, AsOwner: true, AlertAfter: brief, Class: ClassIsolated, CountsAfter: brief, Remedy: "correct sync.interface, or repair the interface"},
	Disk:        {Severity: Attention, AlertAfter: brief, Class: ClassIncomplete, CountsAfter: brief, Remedy: "make room on the disk of the data directory, or repair the disk"},
	Sysctl:      {Severity: Attention, Hinders: true, Scope: OfServices, AlertAfter: brief},
	Record:      {Severity: Note},

	NATRules:  {Severity: Attention, Scope: OfServices, AlertAfter: brief, Class: ClassIncomplete, CountsAfter: brief},
	NATUpkeep: {Severity: Attention, Scope: OfServices, AlertAfter: brief},
	NATTuning: {Severity: Note, Scope: OfServices},

	NoForwarding:     {Severity: Attention, Scope: OfServices, Class: ClassIncomplete, CountsAfter: Grace{Active: brief.Active}},
	NoMark:           {Severity: Attention, Scope: OfServices, AlertAfter: restart, Class: ClassIncomplete, CountsAfter: firewallReload},
	NoHelper:         {Severity: Note, Scope: OfServices},
	VIPUnannounced:   {Severity: Attention, Scope: OfVIPs, Class: ClassNoVIPs, CountsAfter: Grace{Active: brief.Active}},
	ConntrackFull:    {Severity: Attention, Scope: OfServices, Remedy: raiseConntrack},
	ConntrackRefuses: {Severity: Attention, Scope: OfServices, Class: ClassIncomplete, OfLoad: true, Group: ConntrackFull, Remedy: raiseConntrack},

	NoPromptSync: {Severity: Note, Scope: OfServices, Remedy: "set sync: {prompt: false} in the table"},
	Reader:       {Severity: Note, Remedy: "give the BPF reader what it lacks, if there are many connections or services with marks"},
	Guessed:      {Severity: Note, Remedy: "let each director use the reader bpf, which needs a current release"},
	Unlike:       {Severity: Attention, Remedy: `after a change of forward, wait for the older connections to end; otherwise see "Exact copies" in connections.md`},

	OutdatedTemplates: {Severity: Note, Remedy: `before a move to this director, wait until those connections have ended; see "Persistence" in connections.md`},
	Unrenewed:         {Severity: Note, Scope: OfServices, Remedy: "run ipvs-ha doctor on that director"},

	VIP:              {Severity: Attention, Scope: OfVIPs, AlertAfter: brief, Class: ClassNoVIPs, CountsAfter: brief},
	VIPLink:          {Severity: Attention, Scope: OfVIPs, Class: ClassLinkDown, Remedy: repairTracked},
	VIPWithoutLink:   {Severity: Attention, Scope: OfVIPs, Group: VIPLink}, // its VIPLink fault counts
	VIPFence:         {Severity: Attention, Scope: OfVIPs, AsOwner: true, AlertAfter: brief, Class: ClassNoVIPs, Whole: true, CountsAfter: brief, Group: VIP},
	VIPAddresses:     {Severity: Attention, Scope: OfVIPs, AsOwner: true, AlertAfter: brief, Class: ClassNoVIPs, Whole: true, CountsAfter: brief, Group: VIP},
	VIPAnnouncements: {Severity: Attention, Scope: OfVIPs, AsOwner: true, AlertAfter: brief, Class: ClassNoVIPs, Whole: true, CountsAfter: brief, Group: VIP},
	VIPRecord:        {Severity: Attention, Hinders: true, Scope: OfVIPs, AlertAfter: brief, Group: VIP},
	VIPRoutes:        {Severity: Attention, Hinders: true, Scope: OfVIPs, AlertAfter: brief, Group: VIP},
	VIPRouting:       {Severity: Attention, Scope: OfVIPs, AlertAfter: brief, Class: ClassIncomplete, CountsAfter: brief},
	VIPServer:        {Severity: Attention, Hinders: true, Scope: OfVIPs, AlertAfter: brief, Group: VIP},
	VIPAnswers:       {Severity: Attention, Hinders: true, Scope: OfVIPs, AlertAfter: brief, Group: VIP},
	VIPCopied:        {Severity: Attention, Scope: OfVIPs, AlertAfter: brief, Group: VIP, Remedy: "remove it there, and stop the program that added it, such as keepalived; " + cloudHelpers},
	VIPReclaimed:     {Severity: Note, Scope: OfVIPs, Group: VIP, Remedy: cloudHelpers},
	VIPWaits:         {Severity: Attention, Scope: OfVIPs, Shared: true, Remedy: `if it is keepalived, follow "Take over on the same hosts" in docs/migration.md, because a stopping keepalived deletes its IPVS services. Otherwise remove the address there; the VIP then starts by itself`},
	InitialWaits:     {Severity: Attention, Shared: true},
	VIPContested:     {Severity: Attention, AlertAfter: Grace{time.Minute, time.Minute}}, // a move would not help, so it has no class
	VIPRelay:         {Severity: Note, Scope: OfVIPs},

	Attaching:     {Severity: Note, Scope: OfVIPs, Remedy: lookAgain},
	Attach:        {Severity: Attention, Scope: OfVIPs, AlertAfter: Grace{time.Minute, time.Minute}, Remedy: repairAttach}, // providers throttle
	AttachFailed:  {Severity: Attention, Hinders: true, Scope: OfVIPs, Class: ClassNoVIPs, Whole: true, Group: Attach, Remedy: repairAttach + "; restart a standby's agent to make it eligible at once"},
	AttachUnknown: {Severity: Attention, Hinders: true, Scope: OfVIPs, Class: ClassIncomplete, Group: Attach, Remedy: repairAttach},

	AttachUnanswered:   {Severity: Attention, Hinders: true, Scope: OfVIPs, AlertAfter: Grace{time.Minute, time.Minute}, Group: Attach, Remedy: repairAttach},
	AttachFailedBefore: {Severity: Note, Hinders: true, Scope: OfVIPs, Group: Attach, Remedy: repairAttach + "; then try it: ipvs-ha transfer NODE"},

	TrackedInterface: {Severity: Attention, AlertAfter: brief, Class: ClassIsolated, Group: Tracked, Remedy: repairTracked},
	TrackedGateway:   {Severity: Attention, AlertAfter: brief, Class: ClassIsolated, CountsAfter: Grace{Active: brief.Active}, Group: Tracked, Remedy: repairLocal},
	TrackedProcess:   {Severity: Attention, Class: ClassIsolated, CountsAfter: moment, Group: Tracked, Remedy: "start it, or correct track in the configuration"},
	TrackedFile:      {Severity: Attention, Class: ClassIsolated, CountsAfter: moment, Group: Tracked, Remedy: repairLocal},
	TrackedCheck:     {Severity: Attention, Class: ClassIsolated, CountsAfter: moment, Group: Tracked, Remedy: repairLocal},
	TrackedUnknown:   {Severity: Attention, AlertAfter: brief, Class: ClassIsolated, CountsAfter: silence, Group: Tracked},
	NotPrimary:       {Severity: Note, Bars: true, Group: Tracked},
	PrimaryUnknown:   {Severity: Attention, AlertAfter: brief, Class: ClassIsolated, Bars: true, Group: Tracked},

	StalePrimary:       {Severity: Attention, AlertAfter: brief, Bars: true},
	PrimaryUnconfirmed: {Severity: Attention, AlertAfter: brief, Bars: true},

	StartFailed:    {Severity: Attention, Unready: true, Hinders: true, Remedy: "repair the program there, and run: ipvs-ha hooks run"},
	UnitUnloadable: {Severity: Attention, Unready: true, Hinders: true},
	UnitMasked:     {Severity: Attention, Unready: true, Hinders: true, Group: UnitUnloadable},
	HookUnrunnable: {Severity: Attention, Unready: true, Hinders: true, AlertAfter: restart, Remedy: "run ipvs-ha doctor there"},
	ProgramUnknown: {Severity: Attention, Unready: true, Hinders: true, AlertAfter: restart},
	NoChecker:      {Severity: Attention, Unready: true, Hinders: true, AlertAfter: restart, Remedy: "run: systemctl enable --now ipvs-ha-checker"},
	SecondCopy:     {Severity: Note, Told: true, Remedy: "to stop it: ipvs-ha hooks run; if it may run everywhere, remove owner_only"},
	IdleUnit:       {Severity: Note},
	UnitInDoubt:    {Severity: Note},

	CatchingUp:         {Severity: Attention, AlertAfter: Grace{time.Minute, time.Minute}, Class: ClassNotServing, Remedy: "after a minute, look for errors in the agent's log"},
	NotProgrammed:      {Severity: Note, Scope: OfServices, Class: ClassNotServing, Group: Kernel, Remedy: lookAgain},
	NoVIPInterface:     {Severity: Attention, Scope: OfVIPs, Class: ClassNoVIPs, Whole: true, CountsAfter: brief, Remedy: "set it; if another program moves the addresses, set vips: [] in the table"},
	NoLease:            {Severity: Attention, Scope: OfActive, Remedy: lookAgain + ", then at: ipvs-ha events"},
	Takeover:           {Severity: Note, Scope: OfActive, Remedy: lookAgain},
	Drained:            {Severity: Note, Class: ClassDrained, Remedy: "when the work is done: ipvs-ha undrain NODE"},
	NotSynced:          {Severity: Note, Scope: OfActive, Class: ClassNotSynced, Remedy: lookAgain},
	Unproven:           {Severity: Note, Scope: OfServices, Remedy: "see: ipvs-ha status sync"},
	ServersUnreachable: {Severity: Attention, Scope: OfActive, Class: ClassIsolated, Remedy: repairServers},
	Anycast:            {Severity: Attention, Hinders: true, Scope: OfGroups, AsOwner: true, AlertAfter: brief, Class: ClassNoVIPs, CountsAfter: brief},
	SyncPath:           {Severity: Attention, Hinders: true, Scope: OfServices, AlertAfter: brief, Remedy: "see: ipvs-ha status sync"},
	SyncID:             {Severity: Attention, Scope: OfServices, Remedy: "set a different sync.id in the table of one cluster"},
	Foreign:            {Severity: Note},
	ForeignOnVIP:       {Severity: Attention},
	Stranded:           {Severity: Note, Scope: OfVIPs, Remedy: "restart the programs on this host that wait for these connections"},
	Hook:               {Severity: Attention},
	HooksDiffer:        {Severity: Note, Remedy: "set it on all directors, and run there: " + reload},
	HookWaits:          {Severity: Note, Remedy: lookAgain},
	Starting:           {Severity: Note, Remedy: lookAgain},
	Notify:             {Severity: Attention, AlertAfter: Grace{time.Minute, time.Minute}, Remedy: "repair the server, or correct mail or notify in the configuration"},
	Firewall:           {Severity: Attention, Hinders: true},
	ClusterPortsClosed: {Severity: Note},
	VIPPortsClosed:     {Severity: Note},
	ServiceDNAT:        {Severity: Note},
	KubeProxy:          {Severity: Attention, Hinders: true, Scope: OfServices},
	ServicesDeleted:    {Severity: Note, Scope: OfServices},

	SNATSync:  {Severity: Attention, Hinders: true, Scope: OfServices, Remedy: "repair that; the agent tries again"},
	SNATPorts: {Severity: Attention, Scope: OfServices, Remedy: "give the service a pool with that many addresses, as in snat: [A, B], or add servers"},

	ConfigInvalid:   {Severity: Attention, AlertAfter: editing, Remedy: "correct the file, and run there: " + reload},
	CheckerCommands: {Severity: Attention},
	ConfigChanged:   {Severity: Note, Remedy: "run there: " + reload},
	RestartNeeded:   {Severity: Note, Remedy: restartInTurn},

	RestartFails:  {Severity: Attention, AlertAfter: brief, Remedy: "repair that before the agent or its host restarts"},
	SecretChanged: {Severity: Attention, AlertAfter: editing, Group: RestartNeeded, Remedy: "undo the change, or " + restartInTurn},
	DiskLow:       {Severity: Attention, Remedy: "delete files outside the data directory, or enlarge the disk"},
	CannotListen:  {Severity: Attention, Remedy: "stop the program that has the port (see ss -tulpn), or correct the key and restart the agent"},

	// Backups are the last resort, or a sorry page: clients already notice, or the next
	// failure is an outage. So a service that needs them is worth paging someone at night.
	NoHealthyServer:   {Severity: Attention, Scope: OfServices, Shared: true, Remedy: seeHealth},
	FewHealthyServers: {Severity: Attention, Scope: OfServices, Shared: true, Remedy: seeHealth},
	ServersDown:       {Severity: Note, Scope: OfServices, Shared: true, Remedy: seeHealth},
	CheckIgnored:      {Severity: Attention, Scope: OfServices, Shared: true},
	NoCheckResult:     {Severity: Attention, Scope: OfServices, AlertAfter: Grace{time.Minute, time.Minute}, Remedy: seeHealth}, // until then, the last results are good enough
	ChecksLate:        {Severity: Note, Scope: OfServices, Remedy: "give this host more processor time, or the checks longer intervals"},
	ServersMissed:     {Severity: Attention, Hinders: true, Scope: OfServices, Group: ServersUnreachable, Remedy: repairServers},
	ServerSilent:      {Severity: Attention, Scope: OfServices, Remedy: "start the server and its program, correct its address in the table, or repair the network"},
	ServerSetup:       {Severity: Attention, Scope: OfServices},
	ServersFull:       {Severity: Attention, Scope: OfServices},

	CutOff:         {Severity: Attention, Remedy: seeRecover},
	NoMajority:     {Severity: Attention, Remedy: seeRecover},
	Election:       {Severity: Attention, Remedy: lookAgain},
	Unreachable:    {Severity: Attention, Remedy: startAgents},
	NotJoined:      {Severity: Attention},
	NoPrimary:      {Severity: Attention, Remedy: "promote a node, start the agent on the primary, or correct track in the configuration"},
	TwoPrimaries:   {Severity: Attention, Remedy: "demote all but one, or correct track in the configuration"},
	NotEligible:    {Severity: Note},
	TrackDiffers:   {Severity: Attention, Remedy: "give all directors the same track, and reload their agents"},
	InitialDiffers: {Severity: Note, Remedy: "give the directors the same list or none, and run there: " + reload},
	Failback:       {Severity: Note, Shared: true},
	MoveWaits:      {Severity: Note, Remedy: "see: ipvs-ha status sync"},
	MovePaused:     {Severity: Note, Shared: true, Remedy: "repair the cause; to try one of them at once: ipvs-ha transfer NODE"},
	Stretched:      {Severity: Note},
	StretchLimited: {Severity: Note, Remedy: "run the same release with the same cluster.timing.stretch on all voters"},
	Timings:        {Severity: Note, Remedy: "set cluster.profile and cluster.timing the same on all nodes"},
	Unpunctual:     {Severity: Note, Remedy: "use a slower cluster.profile on all nodes; see: ipvs-ha timing check"},
	OldRelease:     {Severity: Attention, Remedy: "upgrade it; the members then compare their tables"},
	Holding:        {Severity: Attention, Remedy: "bring the other director back"},
	OneDirector:    {Severity: Note, Remedy: "add a second one, and a witness or cluster.pair"},
	TwoVoters:      {Severity: Attention, Remedy: "set cluster.pair: true on both directors and restart their agents, or add a witness"},
	HoldIgnored:    {Severity: Note, Remedy: "remove it"},
	RejectedPeer:   {Severity: Note, Remedy: "compare cluster.name and cluster.secret_file on both nodes"},
	OtherCluster:   {Severity: Attention, Remedy: "stop the agents of the cluster that you do not want, run ipvsadm -C there, and delete their data directories"},
	Copied:         {Severity: Attention, Remedy: "there, stop the agent, run ipvsadm -C, and delete the data directory; it then joins as a new node"},
	SameName:       {Severity: Attention, Shared: true, Remedy: "give one of them another name with the key node, and restart its agent; if one is gone for good: ipvs-ha members remove ID"},
	NoDatagrams:    {Severity: Note},
	Apart:          {Severity: Attention, Remedy: "repair the network between them, or open the cluster port; see: ipvs-ha doctor on one of them"},
	Diverged:       {Severity: Attention, Class: ClassIncomplete, Whole: true, Remedy: chooseState},
	Disputed:       {Severity: Attention, Remedy: chooseState},
	Versions:       {Severity: Note, Remedy: "finish the upgrade, one node at a time"},

	GroupWithdrawn: {Severity: Attention, Scope: OfGroups, Remedy: "repair the faults that ipvs-ha status lists, or undrain a director"},
	GroupInReserve: {Severity: Attention, Scope: OfGroups, Remedy: "repair the faults that ipvs-ha status lists, or undrain a director"},
	NoPackets:      {Severity: Attention, Scope: OfGroups, Remedy: "check the BGP session and the export filter there, and that the routers use several paths"},
	VIPRegrouping:  {Severity: Note, Shared: true, Remedy: "check again in a moment; then repair the faults that ipvs-ha status lists"},
	TrackGroup:     {Severity: Attention, Remedy: "add the group to the table, or correct track in the configuration, and run there: " + reload},

	TwoOwners:    {Severity: Attention, Remedy: "stop the agent on all but one of them, then repair what keeps them apart"},
	VIPUnowned:   {Severity: Attention, Remedy: "see: ipvs-ha doctor"},
	GroupPartial: {Severity: Attention, Remedy: "repair the faults that ipvs-ha status lists"},
	Behind:       {Severity: Attention, Remedy: "check again in a moment; then look for errors in the agent's log there"},
	NoStandby:    {Severity: Attention, Remedy: "run ipvs-ha doctor on the other directors"},
	NoSecret:     {Severity: Attention, Remedy: "give all nodes a secret: see docs/reference/security.md#giving-a-secret-to-a-cluster-that-has-none; to stay open, set cluster.secret_file: none on each, and run there: " + reload},
	PreferAbsent: {Severity: Note, Remedy: "unless that host will join, correct the group's prefer: ipvs-ha edit"},
	NoVIP:        {Severity: Note},
	VIPUnwatched: {Severity: Note, Remedy: "name the program under track in each director's configuration, as in track: [{process: haproxy}], and run there: " + reload},

	// None of these has a class or hinders: packets from outside must not move a VIP, and neither does a closed port.
	PortUnserved:      {Severity: Attention},
	NoReplies:         {Severity: Note, Remedy: "unless these are long polls, check whether the program or the real servers hang, or reset the connections"},
	PortInDoubt:       {Severity: Note, Remedy: "none is needed for scans, a flood or banned clients; otherwise try the port from a client"},
	NotListening:      {Severity: Attention, Remedy: "restart the program there, or move the VIPs with ipvs-ha transfer; they move by themselves if track has a tcp check for that port"},
	ServedPortClosed:  {Severity: Attention, Group: VIPPortsClosed},
	StandbyPortClosed: {Severity: Attention},

	VIPNoListener: {Severity: Note, Remedy: "if clients need that port, make the program listen on all addresses, or on the VIP with net.ipv4.ip_nonlocal_bind=1"},
	DrainedLong:   {Severity: Note, Remedy: "finish the work and undrain it, or replace the host"},

	ServesAlone: {Severity: Attention, Remedy: startAgents},
	OldTable:    {Severity: Attention, AlertAfter: Grace{Standby: catchUp}, Class: ClassIncomplete, Whole: true, CountsAfter: Grace{Active: catchUp}, Remedy: "start the other director, or repair the network between the two"},
	BeaconPath:  {Severity: Attention},
	NoGateway:   {Severity: Note, Scope: OfVIPs, Remedy: "add a default route, if the network has a router"},
	VIPIsolated: {Severity: Attention, Scope: OfVIPs, AlertAfter: brief, Class: ClassIsolated, CountsAfter: moment, Remedy: "repair the switch port or the VLAN of this interface"},
	PairKey:     {Severity: Attention, Shared: true, Remedy: "set cluster.pair on two directors, or on none, and restart their agents"},

	Unchecked:      {Severity: Attention},
	NoAgent:        {Severity: Attention, Remedy: "run systemctl start ipvs-ha; if it stops again, see: journalctl -u ipvs-ha"},
	NoAddress:      {Severity: Attention, Remedy: "correct the configuration; this host's addresses: ip -brief address"},
	PortTaken:      {Severity: Attention, Remedy: "stop that program (see ss -tulpn), or choose another port in the configuration"},
	PortBlocked:    {Severity: Attention, Remedy: "allow these ports between all members, in the firewalls of both hosts and of the network"},
	PathMTU:        {Severity: Attention, Remedy: "raise the MTU of the switches and tunnels on that path"},
	Capability:     {Severity: Attention, Remedy: "start the agent with its systemd unit, or give its container these capabilities"},
	Memory:         {Severity: Note},
	Differs:        {Severity: Attention, Remedy: "set it the same on all nodes, and restart their agents"},
	Clock:          {Severity: Note, Remedy: "synchronize the clocks, for example with: timedatectl set-ntp true"},
	IPVSAdmService: {Severity: Attention},
	ServerAnswers:  {Severity: Attention},

	DeadlineWaits:  {Severity: Note, Scope: OfServices, Remedy: "bring back the missing members; all directors then remove the server"},
	DrainedServers: {Severity: Note, Scope: OfServices, Remedy: "when the work is done: ipvs-ha destination undrain ADDRESS; the list: ipvs-ha destination drained"},
	Unconfirmed:    {Severity: Note, Remedy: "to keep it: ipvs-ha confirm; to undo it now: ipvs-ha rollback"},
	RollbackWaits:  {Severity: Attention, Remedy: "to keep the change: ipvs-ha confirm"},
}

// Rule returns the rule for faults of code c. Group is always set. A code without a rule
// needs attention and leaves a director eligible.
func (c Code) Rule() Rule {
	rule := rules[c]
	rule.Severity = cmp.Or(rule.Severity, Attention)
	rule.Group = cmp.Or(rule.Group, c)
	return rule
}
