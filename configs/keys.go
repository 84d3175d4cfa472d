package configs

import (
	"fmt"
	"net/netip"
	"strings"
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/ipvs-ha/ipvs-ha/internal/model/timing"
	"github.com/ipvs-ha/ipvs-ha/internal/text/limits"
	"github.com/ipvs-ha/ipvs-ha/internal/text/nodeaddr"
	"github.com/ipvs-ha/ipvs-ha/internal/text/typed"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// keys returns the keys of the configuration file. docs/reference/configuration.md is generated from them, and a
// test compares reference.yaml with them.
func (c *Config) keys() []key {
	return []key{
		{"node", text(&c.Node, checkName), "the host name", Public, "The node's unique name, of 1 to 63 characters from a-z, 0-9, `.` and `-`."},
		{"role", word(&c.Role, Director, Witness), "director", Public, "A `director` can serve VIPs. A `witness` only counts towards the majority, and does not need to run as root."},
		{"data_dir", text(&c.DataDir, checkPath), "/var/lib/ipvs-ha", Public, "The directory in which the node stores its identity and its copy of the table."},
		{name: "cluster", meaning: "The cluster of this node, and how the node finds it."},
		{"cluster.name", text(&c.Cluster.Name, checkName), mandatory, Public, "The name of the cluster, which must be the same on all nodes."},
		{"cluster.address", address(&c.Cluster.Address, checkUnicast), mandatory, Public, "The IP address at which the other nodes reach this one."},
		{"cluster.port", number(&c.Cluster.Port, 1, 65535), "7400", Public, "The TCP and UDP port for changes to the table, leases and heartbeats."},
		{"cluster.gossip_port", number(&c.Cluster.GossipPort, 1, 65535), "7401", Public, "The TCP and UDP port on which the nodes discover each other."},
		{"cluster.join", list(c.joinItem), "[]", Public, "The nodes that this node contacts to find its cluster, each as HOST, or as HOST:PORT with that node's `cluster.port`. The list may include this node itself."},
		{"cluster.expect", number(&c.Cluster.Expect, 0, limits.Expect), "0", Public, "How many nodes, including witnesses, must reach each other to create a new cluster. With 0, this node never creates a cluster, and only joins an existing one."},
		{"cluster.pair", boolean(&c.Cluster.Pair), "false", Public, "Set `true` on both directors to make them [a pair](failover.md#the-guarantee), which fails over without a witness. A pair requires `vip.interface`."},
		{"cluster.changes_alone", twoWords(&c.Cluster.ChangesAlone, "never", "after-stop"), "never", Public, "If both directors of a pair set `after-stop`, either one [accepts changes to the table](../pairs.md#changes-while-the-peer-is-stopped) while the other is cleanly stopped. With `never`, every change needs both directors."},
		{"cluster.ask_neighbors", boolean(&c.Cluster.AskNeighbors), "false", Public, "Speeds up failover in [a pair that has no default gateway](failover.md#without-a-gateway). The price is that two directors that lose contact with each other both serve after 0.5 s instead of 2.2 s."},
		{"cluster.profile", word(&c.Cluster.Profile, Rack, Fast, LAN, WAN), "lan", Public, "The set of timers that determines [how long a failover takes](failover.md#duration). From fastest to slowest, the profiles are `rack`, `fast`, `lan` and `wan`. All nodes need the same timers."},
		{"cluster.on_quorum_loss", word(&c.Cluster.OnQuorumLoss, Release, Hold), "release", Public, "With `release`, the active director gives up the VIPs when it loses the majority. With `hold`, it keeps them, but the standby never replaces a lost active director. `hold` needs [exactly two directors, without `cluster.pair`](failover.md#two-directors-without-failover)."},
		{"cluster.allow_two_voters", boolean(&c.Cluster.AllowTwoVoters), "false", Public, "Allows `expect: 2` without `pair: true`, although such a cluster loses its majority when either node fails."},
		{"cluster.succession", boolean(&c.Cluster.Succession), "true", Public, "Whether the nodes replace a lost leader as soon as its lease ends. With `false`, they wait for raft's election timer, and a failover takes two to four times as long."},
		{"cluster.failback", failback(&c.Cluster.Failback), "off", Public, "How long, from 1s to 24h, this director must have been eligible before it [takes the group `default` back](failover.md#failback) from a director with a lower preference."},
		{"cluster.secret_file", c.Cluster.secretFile(), "needed for a new cluster", SecretFile, "The file with [the secret](security.md#the-secret) that authenticates and encrypts the nodes' messages. With `none`, the cluster [has no secret](security.md#a-cluster-without-a-secret), and any host that reaches its ports controls it."},
		{name: "cluster.timing", meaning: "Overrides for the timings of the profile."},
		{"cluster.timing.lease", duration(&c.Cluster.Timing.Lease, timing.MinLease, timing.MaxLease), "the profile's", Public, "How long a lease lasts, from 20ms to 10s. It must cover at least 6 ticks of the kernel's timer, which is 24ms with `CONFIG_HZ=250`."},
		{"cluster.timing.stretch", switched(c.stretch(), "0", ""), "the profile's", Public, "How long a lease lasts at most while it is extended under [overload](failover.md#overload), up to 10s. The lease is never extended if you set `0`, or if you set `cluster.timing.lease` without this key."},
		{"cluster.timing.heartbeat", duration(&c.Cluster.Timing.Heartbeat, time.Millisecond, maxTiming), "the profile's", Public, "How long a node waits for a silent leader before it calls an election. A pair's heartbeats are not affected."},
		{"cluster.timing.election", duration(&c.Cluster.Timing.Election, time.Millisecond, maxTiming), "the profile's", Public, "How long an election may take before a new one begins."},
		{"cluster.timing.leader_lease", duration(&c.Cluster.Timing.LeaderLease, time.Millisecond, maxTiming), "the profile's", Public, "How long the leader waits for answers from a majority before it steps down. This is not the lease for the VIPs."},
		{"cluster.timing.stagger", duration(&c.Cluster.Timing.Stagger, time.Millisecond, timing.MaxLease), "the profile's", Public, "After the leader is lost, how long the second node in rank waits for the first to be elected, before it stands for election itself."},
		{"cluster.timing.transport", duration(&c.Cluster.Timing.Transport, time.Millisecond, maxTiming), "the profile's", Public, "How long a node waits for another to receive and answer one raft message."},
		{"cluster.timing.commit", duration(&c.Cluster.Timing.Commit, time.Millisecond, maxTiming), "the profile's", Public, "How often an idle leader reminds the other nodes which changes are stored."},
		{name: "sync", meaning: "This host's part in connection sync."},
		{"sync.interface", text(&c.Sync.Interface, checkInterface), "none", Public, "The interface on which this director [syncs connections by multicast](connections.md#transports). Without this key, connections are synced over `cluster.port`."},
		{"sync.reader", word(&c.Sync.Reader, Auto, Proc), "auto", Public, "How the agent [reads the kernel's IPVS connections](connections.md#readers). With `auto`, it uses a BPF program where /proc is too slow or lacks details. With `proc`, it always reads /proc."},
		{name: "vip", meaning: "Which VIPs this host may have, and on which interfaces."},
		{"vip.interface", text(&c.VIP.Interface, checkInterface), "none", Public, "The interface to which this director adds the VIPs. Without this key, the director takes no VIPs."},
		{"vip.initial", list(c.initialVIP), "[]", Public, "Up to 64 [VIPs with which a new cluster starts](configuration.md#initial-vips)."},
		{"vip.networks", entries(c.network), "{}", Public, "Maps network names to this host's interfaces. With `{inside: eth1}`, a VIP that has `network: inside` in the table is added to eth1."},
		{"vip.allow", list(c.allowed), "[]", Public, "A list of prefixes, such as `[10.9.0.0/24]`. This director takes only VIPs within them. With `[]`, it takes a VIP only if that VIP's interface has an address in the same subnet. To use anycast addresses, you must list their prefixes here."},
		{"vip.fence", switched(word(&c.VIP.Fence, AutoFence, BPF, NFT, Off), "off", "auto"), "auto", Public, "The kind of [fence](fence.md): `bpf`, `nft` (nftables), or `auto`, which uses BPF where the host allows it. With `off`, a VIP may briefly have two owners."},
		{"vip.arp_limit", orOff(number(&c.VIP.ARPLimit, limits.MinARP, limits.MaxARP), "14"), "off", Public, "The most ARP frames that the agent sends on an interface in any second, from 10 to 10000, for [switches that inspect ARP](failover.md#switches-that-inspect-arp)."},
		{name: "vip.attach", meaning: "The commands by which a cloud moves a VIP to this host."},
		{"vip.attach.run", hook(&c.VIP.Attach.Run), "none", command, "The command that asks [a cloud provider](clouds.md) to move the VIP in `$IPVS_HA_VIP` to this host. This key requires `vip.attach.verify`."},
		{"vip.attach.verify", hook(&c.VIP.Attach.Verify), "none", command, "The command that checks whether the cloud provider has moved the VIP to this host. It must exit with 0 if so, and with 1 if not."},
		{"vip.attach.timeout", duration(&c.VIP.Attach.Timeout, time.Second, 10*time.Minute), "90s", Public, "How long this director waits for the cloud provider before it hands the VIPs over to another director, from 1s to 10m."},
		{"track", list(c.tracked), "[]", Public, trackMeaning},
		{"ownership", word(&c.Ownership, Shared, Exclusive), "shared", Public, "What the agent does with IPVS services that are in the kernel but not in the table. With `shared`, it only reports them. With `exclusive`, it deletes them."},
		{"measure_clients", boolean(&c.MeasureClients), "true", Public, "Whether this director [measures if its TCP clients get through](clients.md)."},
		{name: "reconcile", meaning: "How the agent keeps the kernel equal to the table."},
		{"reconcile.interval", duration(&c.Reconcile.Interval, time.Second, time.Hour), "10s", Public, "How often the agent compares the kernel's IPVS services with the table and repairs any difference, from 1s to 1h."},
		{"reconcile.sysctls", boolean(&c.Reconcile.Sysctls), "true", Public, "Whether the agent sets [the sysctls that IPVS needs](connections.md#sysctls)."},
		{name: "checks", meaning: "The commands, files and addresses that the table's health checks refer to by name."},
		{"checks.commands", entries(c.command), "{}", command, "Up to 64 named [commands that `exec` health checks can run](health.md#commands-for-health-checks), such as `{disk: [/usr/local/bin/check-disk]}`."},
		{"checks.ca", entries(c.ca), "{}", Public, "Up to 64 named CA files for `tls.ca` in health checks, such as `{internal: /etc/ipvs-ha/ca.pem}`."},
		{"checks.certificates", entries(c.certificate), "{}", Public, "Up to 64 named client certificates for `tls.cert` in health checks, as `{NAME: {certificate: FILE, key: FILE}}`."},
		{"checks.sources", entries(c.source), "{}", Public, "Up to 64 named addresses for `source` in health checks, such as `{inside: 10.9.0.11}`. A name may also stand for a list of one IPv4 and one IPv6 address."},
		{"checks.socket", text(&c.Checks.Socket, checkSocket), "/run/ipvs-ha-checker/checker.sock", Public, "The unix socket through which the agent talks to the checker."},
		{name: "hooks", meaning: "Commands that run when this director, a real server or a service changes its state."},
		{"hooks.active", c.Hooks.commands("active", &c.Hooks.Active), "none", command, "The command to run when this director [has become active](hooks.md#hooks-for-role-changes). `active`, `standby`, `fault` and `stop` each take one command, or a list of up to 64 commands."},
		{"hooks.standby", c.Hooks.commands("standby", &c.Hooks.Standby), "none", command, "The command to run when this director is no longer active, and when its agent starts."},
		{"hooks.fault", c.Hooks.commands("fault", &c.Hooks.Fault), "none", command, "The command to run when this director gets [a fault that makes it unfit to serve](hooks.md#faults), such as a failed tracked check. An active director runs it only once it has lost the VIPs."},
		{"hooks.stop", c.Hooks.commands("stop", &c.Hooks.Stop), "none", command, "The command to run when the agent stops."},
		{"hooks.standby_first", negated((*ipvs.Negated)(&c.Hooks.SkipStandby)), "true", Public, "With `true`, an active director that becomes unfit and loses the VIPs, or whose agent stops, runs `hooks.standby` before `hooks.fault` or `hooks.stop`. With `false`, it runs only `hooks.fault` or `hooks.stop`, as keepalived does."},
		{"hooks.wait_for_standby", c.Hooks.standbyWait(), "none", Public, "The longest time that a new owner's `active` hook [waits for the former owner's `standby` hook](hooks.md#waiting-for-the-former-owner) to finish, up to 10m. Without this key, it waits only after a planned move, for 10 s, and only if a tracked check has `owner_only`."},
		{"hooks.groups", entries(c.Hooks.group), "{}", Public, "[Hooks for up to 32 groups](hooks.md#hooks-for-groups) other than `default`. Each group takes the keys `active`, `standby`, `fault` and `keepalived_arguments`."},
		{"hooks.servers", healthHooks(&c.Hooks.Servers, true), "[]", Public, "Up to 10,000 [hooks that run when a real server](hooks.md#hooks-for-servers-and-services) goes up or down."},
		{"hooks.services", healthHooks(&c.Hooks.Services, false), "[]", Public, "Up to 10,000 hooks that run when a service reaches its quorum or falls below it."},
		{"hooks.fifos", fifos(&c.Hooks.FIFOs), "[]", Public, "Up to 4 [named pipes](hooks.md#the-notify-fifo) that work like keepalived's notify FIFO."},
		{"hooks.timeout", duration(&c.Hooks.Timeout, time.Second, 10*time.Minute), "30s", Public, "How long a hook's command may run before it is killed, from 1s to 10m."},
		{"hooks.keepalived_arguments", keepalivedArguments(&c.Hooks.KeepalivedArguments), "none", Private, "The type and name that [keepalived notify scripts](hooks.md#keepalived-notify-scripts) expect as arguments, such as `[INSTANCE, VI_1]`."},
		{"notify", list(c.notified), "[]", Secret, "Up to 4 [webhooks](notifications.md#webhooks) to which this node posts its events."},
		{name: "mail", meaning: "Mail about this node's events."},
		{"mail.to", oneOrMore(&c.Mail.To, limits.Recipients, CheckMailbox), "none", Private, "Up to 32 recipients of [mail](notifications.md#mail) about this node's events. This key requires `mail.server`."},
		{"mail.server", scalar(c.Mail.server), "none", Public, "The SMTP server, as HOST or HOST:PORT. With `mail.tls: implicit`, the default port is 465. Otherwise it is 587 if `mail.user` is set, and 25 if not."},
		{"mail.from", text(&c.Mail.From, CheckMailbox), "none", Private, "The sender's address. Without this key, the sender is `mail.user` if that is a mail address, and otherwise `ipvs-ha@HOSTNAME`."},
		{"mail.events", oneOrMore(&c.Mail.Events, len(mailTopics), checkMailTopic, mailTopics...), "none", Public, "[The topics of the events](events.md#kinds) that are mailed: a list of `roles`, `servers` and `faults`. Without this key, all three are mailed."},
		{"mail.tls", switched(word(&c.Mail.TLS, AutoTLS, StartTLS, ImplicitTLS, NoTLS), "none", "starttls"), "auto", Public, "How the connection to the SMTP server is encrypted: `starttls`, `implicit` (TLS from the start) or `none`. `auto` normally chooses `starttls`, but `implicit` on port 465, and `none` for a loopback address."},
		{"mail.ca", text(&c.Mail.CA, checkPath), "none", Public, "A PEM file with the CAs for the SMTP server's certificate, instead of the host's CAs."},
		{"mail.user", text(&c.Mail.User, checkMailUser), "none", Private, "The name with which the node logs in to the SMTP server. A login requires `mail.password_file`, and also TLS if the server is on another host."},
		{"mail.password_file", text(&c.Mail.PasswordFile, checkPath), "none", SecretFile, "The file with the password of `mail.user`. Only the file's owner and group may have access to it."},
		{"mail.helo", text(&c.Mail.Helo, CheckHelo), "the host name", Private, "The name with which this node greets the SMTP server."},
		{"mail.timeout", duration(&c.Mail.Timeout, time.Second, limits.MaxMailTimeout), "30s", Public, "How long one attempt to send a mail may take, from 1s to 10m."},
		{name: "api", meaning: "Where the agent serves its API and its metrics."},
		{"api.socket", text(&c.API.Socket, checkSocket), "/run/ipvs-ha/api.sock", Public, "The unix socket on which the agent serves its API. A second socket in the same directory, `read.sock`, gives all users of the host read-only access."},
		{"api.listen", orOff(addressPort(&c.API.Listen), "10.9.0.11:7402"), "none", Public, "The ADDRESS:PORT at which [other machines](security.md#access-from-other-machines) reach the API and the web page over TLS. This key requires `cluster.secret_file` or `api.certificate`."},
		{"api.certificate", text(&c.API.Certificate, checkPath), "none", Public, "A PEM file with the TLS certificate for `api.listen`. Without this key, the agent derives a certificate from the cluster's secret. You can replace the file's content without a restart."},
		{"api.key", text(&c.API.Key, checkPath), "none", Public, "The PEM file with the private key of `api.certificate`."},
		{"api.metrics", orOff(addressPort(&c.API.Metrics), "10.9.0.11:7403"), "none", Public, "The ADDRESS:PORT at which anyone can read [metrics](metrics.md) over plain HTTP."},
	}
}

// maxTiming is the largest value of the timings other than the lease.
const maxTiming = time.Minute

// stretch reads cluster.timing.stretch, for which 0 is not the default.
func (c *Config) stretch() reader {
	read := duration(&c.Cluster.Timing.Stretch, 0, timing.MaxLease)
	return func(f *file, path string, n *yaml.Node) {
		read(f, path, n)
		c.Cluster.NoStretch = c.Cluster.Timing.Stretch == 0
	}
}

func (c *Config) network(name string) reader {
	return func(f *file, path string, n *yaml.Node) {
		var to string
		text(&to, checkInterface)(f, path, n)
		if err := ipvs.CheckNetwork(name); err != nil {
			f.failAt(n, path, err.Error())
		}
		if c.VIP.Networks == nil {
			c.VIP.Networks = map[string]string{}
		}
		c.VIP.Networks[name] = to
		if len(c.VIP.Networks) == limits.Items+1 {
			f.failAt(n, path, fmt.Sprintf("more than %d networks", limits.Items))
		}
	}
}

func (c *Config) allowed(i int) reader { return prefixItem(&c.VIP.Allow, i, checkAllowed, "prefixes") }

// prefixItem reads entry i of a list of prefixes. tooMany ends the error for a list that is too long.
func prefixItem(to *[]netip.Prefix, i int, check func(netip.Prefix) error, tooMany string) reader {
	return func(f *file, path string, n *yaml.Node) {
		if i >= limits.Items {
			f.failAt(n, path, fmt.Sprintf("more than %d %s", limits.Items, tooMany))
			return
		}
		var p netip.Prefix
		prefix(&p, check)(f, path, n)
		*to = append(*to, p)
	}
}

func (c *Config) joinItem(i int) reader {
	return func(f *file, path string, n *yaml.Node) {
		if i >= limits.Items {
			f.failAt(n, path, fmt.Sprintf("more than %d addresses", limits.Items))
			return
		}
		scalar(func(s string) error {
			if _, _, isName := nodeaddr.SplitName(s, 0); isName {
				c.Cluster.Join = append(c.Cluster.Join, s)
				return nil
			}
			s, err := typed.Host(s)
			if err != nil {
				return err
			}
			addr, err := typed.Addr(s)
			if err == nil {
				s = strings.Trim(s, "[]")
			} else {
				ap, err := ipvs.ParseAddrPort(s)
				switch host, port, _ := strings.Cut(s, ":"); {
				case nodeaddr.IsName(host) && !strings.Contains(port, ":"):
					return fmt.Errorf("%q: port %q is not from 1 to 65535", s, port)
				case err != nil && strings.Contains(s, ":"):
					return err
				case err != nil:
					return fmt.Errorf("%q is not an IP address or a host name", s)
				case ap.Port() == 0:
					return fmt.Errorf("%q: port 0 is not from 1 to 65535", s)
				}
				addr = ap.Addr()
			}
			c.Cluster.Join = append(c.Cluster.Join, s)
			return checkUnicast(addr)
		})(f, path, n)
	}
}
