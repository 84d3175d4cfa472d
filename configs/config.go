// Package configs reads and writes the files that operators edit: the configuration of an agent and
// the table file. Errors list all mistakes in a file, each with its line and key.
package configs

import (
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/source"
	"github.com/ipvs-ha/ipvs-ha/internal/timing"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// maxFile is the largest accepted file, in bytes.
const maxFile = 32 << 20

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

	// Match says how Process is compared: "" or "name" for the whole name. With "pattern" it is a regular
	// expression for a part of the name, and with "command_line" for a part of the command line.
	Match string

	// If Counted, the number of processes, or the number in File, must be from Min to Max.
	Counted  bool
	Min, Max int32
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
	c.Sync.Interface = "lo"
	c.Checks.Socket = filepath.Join(dir, "checker.sock")
	c.API.Socket = filepath.Join(dir, "api.sock")
	return c
}

// Load reads the configuration file at path. The error joins one *source.Error for each mistake.
func Load(path string) (Config, error) {
	data, err := read(path)
	if err != nil {
		return Config{}, fmt.Errorf("configuration: %w", err)
	}
	return parseConfig(data, path, os.Hostname)
}

// Parse parses a configuration. Errors are those of Load, and use name as the file name.
func Parse(data []byte, name string) (Config, error) { return parseConfig(data, name, os.Hostname) }

// ParseForHost is Parse for another host, whose name is the default of Config.Node. It has the size limit of Load.
func ParseForHost(data []byte, name, host string) (Config, error) {
	if len(data) > maxFile {
		return Config{}, &source.Error{File: name, Reason: fmt.Sprintf("larger than the limit of %d MiB", maxFile>>20)}
	}
	return parseConfig(data, name, func() (string, error) { return host, nil })
}

func read(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(f, maxFile+1))
	switch {
	case err != nil:
		return nil, err
	case len(data) > maxFile:
		return nil, fmt.Errorf("%s: larger than the limit of %d MiB", path, maxFile>>20)
	}
	return data, nil
}

func parseConfig(data []byte, name string, hostname func() (string, error)) (Config, error) {
	f, err := parse(name, data, nil)
	if err != nil {
		return Config{}, err
	}
	c := Default()
	if f.root != nil {
		f.keys(f.root, "", c.keys())
	}
	if c.Node == "" && !f.has("node") {
		c.nameAfterHost(f, hostname)
	}
	c.check(f)
	if err := source.Join(f.errs); err != nil {
		return Config{}, err
	}
	return c, nil
}

func (c *Config) nameAfterHost(f *file, hostname func() (string, error)) {
	host, err := hostname()
	if err != nil {
		f.failf("node", "cannot read the host name, so the node needs a name: %v", err)
		return
	}
	c.Node = strings.ToLower(host)
	if err := checkName(c.Node); err != nil {
		f.failf("node", "the host name is not a valid node name: %v", err)
	}
}

// check reports settings of c that contradict each other.
func (c *Config) check(f *file) {
	if !f.has("cluster.name") {
		f.failf("cluster.name", "is missing; %s", required["cluster.name"])
	}
	if !f.has("cluster.address") {
		f.failf("cluster.address", "is missing; %s", required["cluster.address"])
	}
	if len(f.errs) > 0 {
		return // invalid values cannot be compared
	}
	if c.Cluster.Port == c.Cluster.GossipPort {
		f.failf("cluster.gossip_port", "must differ from cluster.port, %d", c.Cluster.Port)
	}
	if port := int(c.API.Metrics.Port()); f.has("api.metrics") && (port == 0 || port == c.Cluster.Port || port == c.Cluster.GossipPort) {
		f.failf("api.metrics", "needs a port other than 0, cluster.port and cluster.gossip_port")
	}
	if port := int(c.API.Listen.Port()); f.has("api.listen") && (port == 0 || port == c.Cluster.Port || port == c.Cluster.GossipPort || c.API.Listen == c.API.Metrics) {
		f.failf("api.listen", "needs a port other than 0, cluster.port and cluster.gossip_port, and an address other than api.metrics")
	}
	if (c.API.Certificate == "") != (c.API.Key == "") {
		f.failf("api.certificate", "needs api.key, and api.key needs api.certificate")
	}
	if f.has("api.listen") && c.API.Certificate == "" && c.Cluster.SecretFile == "" {
		f.failf("api.listen", "needs a certificate: set cluster.secret_file, from which one is derived, or api.certificate and api.key")
	}
	if c.Cluster.Pair {
		c.settlePair(f)
	}
	switch {
	case c.Cluster.Expect == 0 && len(c.Cluster.Join) == 0:
		f.failf("cluster.join", "is empty and cluster.expect is 0: this node would wait forever")
	case c.Cluster.Expect == 1 && c.Role == Witness:
		f.failf("cluster.expect", "is 1, but a cluster needs a director, and this node is a witness")
	}
	if c.Cluster.Expect == 2 && !c.Cluster.AllowTwoVoters {
		f.failf("cluster.expect", "is 2, but a cluster of two voters does not survive the loss of either: set cluster.pair: true on both directors, or start a third node with role: witness on any machine that both can reach and set 3; cluster.allow_two_voters: true accepts two voters without failover")
	}
	if c.Cluster.OnQuorumLoss == Hold {
		switch {
		case c.Role == Witness:
			f.failf("cluster.on_quorum_loss", "hold is for directors: a witness has no virtual addresses")
		case c.Cluster.Expect > 2:
			f.failf("cluster.on_quorum_loss", "hold needs exactly two voters, but cluster.expect is %d: the other voters elect a new director, so a director without a majority must release", c.Cluster.Expect)
		}
	}
	if t := c.Cluster.Timings(); t.Stretch != 0 && t.Stretch < t.Lease {
		f.failf("cluster.timing.stretch", "%s: must be at least lease, %s; or 0, which switches stretching off", t.Stretch, t.Lease)
	}
	for _, e := range broken(c.Cluster.Timings().Check()) {
		f.failf("cluster.timing."+e.Key, "%s", e.Reason)
	}
	if c.Role == Witness && c.Cluster.Failback != 0 {
		f.failf("cluster.failback", "is for directors: a witness never has the VIPs")
	}
	if c.Role == Witness && c.Sync.Interface != "" {
		f.failf("sync.interface", "is for directors: a witness runs no sync daemon")
	}
	if c.Role == Witness && c.VIP.Interface != "" {
		f.failf("vip.interface", "is for directors: a witness takes no virtual addresses")
	}
	c.checkAttach(f)
	c.Mail.check(f)
	if c.Role == Witness && len(c.Track) > 0 {
		f.failf("track", "is for directors: a witness is never active")
	}
	if c.Role == Witness && f.has("checks") {
		f.failf("checks", "is for directors: a witness checks no real servers")
	}
	if c.Role == Witness && f.has("hooks") {
		f.failf("hooks", "is for directors: a witness is never active")
	}
	const alone = "needs vip.interface; without it this node takes no virtual addresses"
	if c.VIP.Interface == "" && len(c.VIP.Networks) > 0 {
		f.failf("vip.networks", alone)
	}
	if c.Role == Witness && len(c.VIP.Allow) > 0 {
		f.failf("vip.allow", "is for directors: a witness takes no virtual addresses")
	}
}

// settlePair sets what cluster.pair implies, and reports what contradicts it.
func (c *Config) settlePair(f *file) {
	switch {
	case c.Role == Witness:
		f.failf("cluster.pair", "is for the two directors of a cluster without a witness: remove it from this node")
	case c.VIP.Interface == "":
		f.failf("cluster.pair", "needs vip.interface: the two directors exchange beacons there")
	}
	if f.has("cluster.expect") && c.Cluster.Expect != 2 {
		f.failf("cluster.expect", "is %d, but cluster.pair means 2: remove cluster.expect; it only counts when a cluster is created, so an existing cluster keeps its members and its table", c.Cluster.Expect)
	}
	if f.has("cluster.allow_two_voters") && !c.Cluster.AllowTwoVoters {
		f.failf("cluster.allow_two_voters", "is false, but cluster.pair means two voters: remove cluster.allow_two_voters")
	}
	if c.Cluster.OnQuorumLoss == Hold && c.Role != Witness {
		f.failf("cluster.on_quorum_loss", "hold cannot be combined with cluster.pair: remove cluster.on_quorum_loss; the active director of a pair keeps the virtual addresses when it loses its peer")
	}
	c.Cluster.Expect, c.Cluster.AllowTwoVoters = 2, true
}

// broken returns the broken rules in an error from timing.Profile.Check.
func broken(err error) (all []*timing.Error) {
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		for _, e := range joined.Unwrap() {
			var rule *timing.Error
			if errors.As(e, &rule) {
				all = append(all, rule)
			}
		}
	}
	return all
}

func checkName(s string) error {
	switch {
	case s == "" || len(s) > 63:
		return fmt.Errorf("%q has %d characters, not from 1 to 63", s, len(s))
	case strings.Trim(s, "abcdefghijklmnopqrstuvwxyz0123456789.-") != "":
		return fmt.Errorf("%q has a character other than a-z, 0-9, '.' and '-'", s)
	}
	return nil
}

func checkUnicast(a netip.Addr) error {
	switch {
	case a.Is4In6():
		return fmt.Errorf("%s is an IPv4 address written as IPv6: write %s", a, a.Unmap())
	case a.Zone() != "":
		return fmt.Errorf("%s: an address with a zone is not valid on other nodes", a)
	case a.IsUnspecified(), a.IsMulticast(), a == netip.AddrFrom4([4]byte{255, 255, 255, 255}):
		return fmt.Errorf("%s is not a unicast address", a)
	}
	return nil
}

// checkAllowed returns an error when p is not a range of unicast addresses.
func checkAllowed(p netip.Prefix) error {
	switch {
	case p.Addr().Is4In6():
		return fmt.Errorf("%s is an IPv4 prefix written as IPv6", p)
	case p != p.Masked():
		return fmt.Errorf("%s has bits set beyond its length: write %s", p, p.Masked())
	case p.Addr().IsMulticast():
		return fmt.Errorf("%s holds no unicast address", p)
	}
	return nil
}

func checkInterface(s string) error {
	if s == "" || len(s) > 127 || s == "." || s == ".." || strings.ContainsAny(s, "/: \t") {
		return fmt.Errorf("%q is not the name of a network interface (1 to 15 characters, or up to 127 for an alternative name)", s)
	}
	return nil
}

func checkPath(s string) error {
	if !filepath.IsAbs(s) {
		return fmt.Errorf("%q is not an absolute path", s)
	}
	return nil
}

func checkSocket(s string) error {
	if len(s) > 107 {
		return errors.New("a unix socket's path has at most 107 bytes")
	}
	return checkPath(s)
}
