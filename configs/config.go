// Package configs reads and writes the files that operators edit: the configuration of an agent and
// the table file. Errors list all mistakes in a file, each with its line and key.
//
// The package promises no stable Go API. Only the formats of the files are stable.
//
// Each key of either file is one row, with its reader, its secrecy and its meaning. The kinds of secrecy are in
// secrecy.go. Plant a new secret in internal/cli/secrets_linux_test.go, which looks for leaks.
package configs

import (
	"hash/fnv"
	"net/netip"
	"path/filepath"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/timing"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Role is the role of a node in its cluster.
type Role string

// The roles.
const (
	Director Role = "director" // a load balancer
	Witness  Role = "witness"  // votes, and does not change its host's kernel
)

// Profile is the name of a set of election timings.
type Profile string

// The profiles.
const (
	Rack Profile = "rack" // one rack, idle hosts
	Fast Profile = "fast" // one rack
	LAN  Profile = "lan"
	WAN  Profile = "wan"
)

// Ownership says what the agent does with foreign virtual services: those in the kernel that are not
// in the table.
type Ownership string

// The kinds of ownership.
const (
	Shared    Ownership = "shared"    // reports them
	Exclusive Ownership = "exclusive" // deletes them
)

// Fence is the means by which a director that does not own a virtual address drops the packets to it.
type Fence string

// The fences.
const (
	AutoFence Fence = "auto" // BPF if the host allows it, otherwise NFT
	BPF       Fence = "bpf"  // tc filters on each interface
	NFT       Fence = "nft"  // nftables, in a separate table
	Off       Fence = "off"  // none: two directors may accept packets for a few seconds
)

// On reports whether f names a fence.
func (f Fence) On() bool { return f == AutoFence || f == BPF || f == NFT }

// Reader says how a director may read its kernel's connection table.
type Reader string

// The readers.
const (
	Auto Reader = "auto" // from /proc, or with a BPF program if that is quicker and possible
	Proc Reader = "proc" // only from /proc
)

// OnQuorumLoss says what the active director does with the virtual addresses when it loses the
// majority.
type OnQuorumLoss string

// The values of OnQuorumLoss.
const (
	Release OnQuorumLoss = "release" // releases them
	Hold    OnQuorumLoss = "hold"    // keeps them, in a cluster of exactly two voters
)

// Config is the configuration of one agent.
type Config struct {
	Node      string // 1..63 of a-z, 0-9, '.' and '-'
	Role      Role
	DataDir   string // absolute path
	Cluster   Cluster
	Sync      Sync
	VIP       VIP
	Track     []Tracked // at most 32
	Ownership Ownership
	Reconcile Reconcile
	Checks    Checks
	Hooks     Hooks
	Notify    []string // http and https URLs that get this node's events; at most 4
	API       API

	Receivers []Receiver // the entries of notify that are mappings; see AllReceivers
	Mail      Mail

	// MeasureClients lets a director sample its clients' TCP connections.
	MeasureClients bool
}

// Cluster holds the cluster settings, including how a node finds the cluster.
type Cluster struct {
	Name       string     // 1..63 of a-z, 0-9, '.' and '-'
	Address    netip.Addr // unicast; the other nodes reach this node there
	Port       int        // TCP, 1..65535
	GossipPort int        // TCP and UDP, 1..65535
	Join       []string   // each an IP address or a host name, perhaps with the node's cluster port
	Expect     int        // 0..7 voters that create the cluster together; 0: the node only joins
	Profile    Profile
	SecretFile string         // absolute path; empty: no secret
	Open       bool           // cluster.secret_file is none; see LacksSecretKey
	Timing     timing.Profile // non-zero values override those of Profile
	NoStretch  bool           // cluster.timing.stretch is 0

	OnQuorumLoss   OnQuorumLoss
	AllowTwoVoters bool // Expect may be 2
	Succession     bool // after the loss of the leader, call an election when its lease ends, before raft's timers do

	// Failback is how long this director must be eligible before it takes the VIPs back from one with a lower
	// preference. 0: it never does.
	Failback time.Duration

	// Pair makes two directors fail over without a third voter. Load and Parse then set Expect to 2, and
	// AllowTwoVoters.
	Pair bool
	// ChangesAlone lets half of a pair accept changes while the other is cleanly stopped.
	ChangesAlone bool
	// AskNeighbors lets half of a pair without a gateway ask another host whether its own link works.
	AskNeighbors bool
}

// Timings returns the timings of the profile with the overrides in Timing. They are valid if Load
// returned the Config.
func (c Cluster) Timings() timing.Profile {
	p, _ := timing.ByName(string(c.Profile)) // Load knows no others
	if p = p.With(c.Timing); c.NoStretch {
		p.Stretch = 0
	}
	return p
}

// Sync holds this host's connection sync settings.
type Sync struct {
	Interface string // at most 15 bytes; empty: the host runs no sync daemon
	Reader    Reader
}

// VIP says which virtual addresses this host may have, and on which interfaces.
type VIP struct {
	Interface string            // at most 15 bytes; empty: the director takes no virtual addresses
	Networks  map[string]string // interfaces by ipvs.VIP.Network, for addresses that name a network; at most 64
	Allow     []netip.Prefix    // masked, at most 64; empty: the subnets of the interface
	Fence     Fence
	Attach    Attach
	Initial   []netip.Prefix // the VIPs of a cluster that has never had a table; unmasked, at most 64
	ARPLimit  int            // frames a second on each interface; 0: only an interface with few VIPs has a limit
}

// Tracked is an object that a director needs to be eligible. Either one of the first four fields is set,
// or a kind of Check.
type Tracked struct {
	Interface string // at most 15 bytes; must exist, be up and have a carrier
	Process   string // name of a process, of which at least one must be running; at most 255 bytes
	Unit      string // systemd unit, which must be active; at most 255 bytes
	File      string // absolute path, which must exist
	Absent    bool   // File must not exist instead

	// Check must pass. Its kind is ping, for a gateway, or tcp, http or exec. Its timing is valid, and
	// applies to processes, units and files too. It has no name.
	Check   ipvs.Check
	Address netip.AddrPort // that Check probes; the port is 0 for ping

	Primary bool // only a node on which the object passes may have the VIPs
	Invert  bool // the object fails while its test passes; Check's rise and fall count the inverted results

	Optional bool // directors on which the object passes come first, but failing it is no fault

	Groups ipvs.GroupNames // the object counts only for these groups, of which default may be one; empty: for all

	// Match says how Process is compared: "" or "name" for the whole name. With "pattern" it is a regular
	// expression for a part of the name, and with "command_line" for a part of the command line.
	Match string

	// If Counted, the number of processes, or the number in File, must be from Min to Max.
	Counted  bool
	Min, Max int32

	// OwnerOnly means that the object counts only on the owner of its groups, once their hook active has had its time.
	OwnerOnly bool
	// AtOnce means that the owner does not wait for a Unit that systemd will not start again.
	AtOnce bool
	// MoveOnCrash means that the owner does not wait for a Unit that has ended by itself, even if systemd restarts it.
	MoveOnCrash bool
	// NoFaultHook means that hooks and FIFOs see a standby, and no fault, while the object fails.
	NoFaultHook bool
	// Required means that this director must not serve while the object fails, once it has passed here.
	Required bool
}

// Reconcile says how the agent keeps the kernel equal to the table.
type Reconcile struct {
	Interval time.Duration // time between two full comparisons, 1 s .. 1 h
	Sysctls  bool          // set the sysctls of net.ipv4.vs that connection sync, draining and health checks need
}

// Checks holds the parts of health checks that only this host knows. The table refers to them by
// name, so that it holds neither programs nor keys.
type Checks struct {
	Commands     map[string][]string    // by ipvs.ExecCheck.Run: an absolute path and arguments; at most 64
	CA           map[string]string      // PEM files by ipvs.TLSCheck.CA, absolute paths; at most 64
	Certificates map[string]Certificate // by ipvs.TLSCheck.Cert; at most 64
	Socket       string                 // absolute path of the checker's unix socket, at most 107 bytes

	Sources map[string][]netip.Addr // by ipvs.Check.Source: an address of this host, or one of each family; at most 64
}

// Certificate names the PEM files of a client certificate. Both paths are absolute, and may be equal.
type Certificate struct{ Certificate, Key string }

// Hooks are the commands that the checker runs when the state of this director, a real server or a service
// changes.
type Hooks struct {
	Active  []string      // an absolute path and arguments; empty: none
	Standby []string      // the same
	Timeout time.Duration // of one command, 1 s to 10 min

	// KeepalivedArguments holds the type and the name, such as INSTANCE and VI_1, that commands get in
	// the style of keepalived's notify scripts, with the state and the priority; empty: they do not.
	KeepalivedArguments []string

	Fault []string // like Active, for a standby that lacks something that it needs
	Stop  []string // like Active, for an agent that stops

	Then        map[string][][]string // the commands after the first, by the name of the hook; see Of
	SkipStandby bool                  // Standby does not run before Fault and Stop

	Servers, Services []HealthHook
	FIFOs             []FIFO

	// Groups has the hooks of groups with one owner, by name; see For. An entry has only Active, Standby, Fault, Then and
	// KeepalivedArguments. The hooks outside of Groups follow the default group.
	Groups map[string]Hooks

	// WaitForStandby is how long Active waits at most for the Standby of other directors, after any move. With 0, it may
	// still wait after a planned one; see Config.PlannedWait.
	WaitForStandby time.Duration
	NoWait         bool // hooks.wait_for_standby is written as 0
}

// API says where the agent serves its API.
type API struct {
	Socket  string         // absolute path of a unix socket, at most 107 bytes
	Listen  netip.AddrPort // where other machines reach the API over TLS; invalid: nowhere
	Metrics netip.AddrPort // where machines may read metrics and the state of this node over plain HTTP; invalid: nowhere

	Certificate string // PEM files with the certificate of Listen and its key, absolute paths; empty: derived from the cluster's secret
	Key         string
}

// Default returns the defaults. They are not a complete configuration: Node, Cluster.Name and
// Cluster.Address have no default.
func Default() Config {
	return Config{
		Role:      Director,
		DataDir:   "/var/lib/ipvs-ha",
		Cluster:   Cluster{Port: 7400, GossipPort: 7401, Profile: LAN, OnQuorumLoss: Release, Succession: true},
		Sync:      Sync{Reader: Auto},
		VIP:       VIP{Fence: AutoFence, Attach: Attach{Timeout: 90 * time.Second}},
		Ownership: Shared,
		Reconcile: Reconcile{Interval: 10 * time.Second, Sysctls: true},
		Checks:    Checks{Socket: "/run/ipvs-ha-checker/checker.sock"},
		Hooks:     Hooks{Timeout: 30 * time.Second},
		Mail:      Mail{TLS: AutoTLS, Timeout: 30 * time.Second},
		API:       API{Socket: "/run/ipvs-ha/api.sock"},

		MeasureClients: true,
	}
}

// Dev returns the configuration of a single director on the loopback interface. All its files are
// below dir, an absolute path. The loopback address depends on dir, so that the ports of several such
// directors do not collide.
func Dev(dir string) Config {
	h := fnv.New32a()
	h.Write([]byte(dir))
	sum := h.Sum32()
	c := Default()
	c.Node = "dev"
	c.DataDir = filepath.Join(dir, "data")
	c.Cluster.Name = "dev"
	c.Cluster.Address = netip.AddrFrom4([4]byte{127, byte(1 + sum%254), byte(sum >> 8), byte(sum >> 16)})
	c.Cluster.Expect = 1
	c.Cluster.Open = true
	c.Sync.Interface = "lo"
	c.Checks.Socket = filepath.Join(dir, "checker.sock")
	c.API.Socket = filepath.Join(dir, "api.sock")
	return c
}
