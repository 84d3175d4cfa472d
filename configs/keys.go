package configs

import (
	"fmt"
	"net/netip"
	"strings"
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/ipvs-ha/ipvs-ha/internal/limits"
	"github.com/ipvs-ha/ipvs-ha/internal/nodeaddr"
	"github.com/ipvs-ha/ipvs-ha/internal/timing"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// keys returns the keys of the configuration file. docs/configuration.md is generated from them, and a
// test compares reference.yaml with them.
func (c *Config) keys() []key {
	return []key{
		{"node", text(&c.Node, checkName), "the host name", "This node's name. 1 to 63 characters from a-z, 0-9, `.` and `-`; unique in the cluster."},
		{"role", word(&c.Role, Director, Witness), "director", "`director`: a load balancer. `witness`: only votes, so that two directors can survive the loss of one. It does not change its host's kernel and needs no root."},
		{"data_dir", text(&c.DataDir, checkPath), "/var/lib/ipvs-ha", "The directory for the node's identity, its log, and the record of the kernel objects that it owns. A node with an empty directory starts as a new node."},
		{"cluster.name", text(&c.Cluster.Name, checkName), "", "The cluster's name, the same on all nodes. The default sync id is derived from it. 1 to 63 characters from a-z, 0-9, `.` and `-`."},
		{"cluster.address", address(&c.Cluster.Address, checkUnicast), "", "This host's address, IPv4 or IPv6. The node listens on it, and the other nodes connect to it."},
		{"cluster.port", number(&c.Cluster.Port, 1, 65535), "7400", "TCP and UDP port for consensus, lease messages and forwarded requests."},
		{"cluster.gossip_port", number(&c.Cluster.GossipPort, 1, 65535), "7401", "TCP and UDP port on which nodes discover each other."},
		{"cluster.join", list(c.joinItem), "[]", "Addresses or host names of other nodes, or HOST:PORT with the node's `cluster.port`. The list may contain all nodes, including this one."},
		{"cluster.expect", number(&c.Cluster.Expect, 0, limits.Expect), "0", "The number of nodes, including witnesses, that create a new cluster together. 1: this director alone. 0: this node only joins an existing cluster."},
		{"cluster.pair", boolean(&c.Cluster.Pair), "false", "`true` on both directors of a cluster of two: they fail over without a witness, as [a pair](pairs.md). If they lose all contact, both may serve. Implies `cluster.expect: 2` and `cluster.allow_two_voters`. Needs `vip.interface`, and cannot be combined with `hold`."},
		{"cluster.changes_alone", twoWords(&c.Cluster.ChangesAlone, "never", "after-stop"), "never", "`after-stop` on both directors of a pair: while one is cleanly stopped, [the other accepts changes](pairs.md#changes-while-the-peer-is-stopped), which are then on one disk only. `never`: every change needs both."},
		{"cluster.profile", word(&c.Cluster.Profile, Rack, Fast, LAN, WAN), "lan", "Election timings: `rack` or `fast` for one rack, `lan`, or `wan`. The same on all nodes. `ipvs-ha timing check` shows which ones the hosts and the network can sustain."},
		{"cluster.on_quorum_loss", word(&c.Cluster.OnQuorumLoss, Release, Hold), "release", "What the active director does with the VIPs when it loses the majority. `release`: it releases them. `hold`: it keeps them in a cluster of exactly two voters, both directors, where that is safe. If the active director itself is lost, no director takes them over."},
		{"cluster.allow_two_voters", boolean(&c.Cluster.AllowTwoVoters), "false", "`true`: `cluster.expect` may be 2. Without `cluster.pair`, a cluster of two voters does not survive the loss of either."},
		{"cluster.succession", boolean(&c.Cluster.Succession), "true", "`true`: when the active director is lost, the next one calls an election as soon as the lease has ended. `false`: this node waits between one and two `timing.heartbeat` periods, as raft does by default. A failover then takes two to four times as long, and is just as safe."},
		{"cluster.failback", failback(&c.Cluster.Failback), "off", "A time from 1s to 24h: this director [takes the VIPs back](failover.md#failback) from one with a lower preference (`ipvs-ha prefer`), once it has been eligible for that long. `off`: a preference alone moves nothing."},
		{"cluster.secret_file", text(&c.Cluster.SecretFile, checkPath), "none", "A file with the secret that all nodes share: one line of at least 32 printable characters. The secret authenticates and encrypts the cluster port and gossip. Only the file's owner and group may have access to it. A second line lets you [replace the secret](security.md#replacing-the-secret)."},
		{"cluster.timing.lease", duration(&c.Cluster.Timing.Lease, timing.MinLease, timing.MaxLease), "the profile's", "The length of a lease, which the leader renews three to six times per period. 20ms to 10s, and at least 6 kernel ticks. All of `cluster.timing` must be the same on all nodes, except [while you change it](failover.md#duration)."},
		{"cluster.timing.stretch", c.stretch(), "the profile's", "The length of a lease [under overload](failover.md#overload), from `lease` to 10s; `0` switches stretching off. 2.5s with `lan`, and 6s with `wan`. It is off with `fast`, `rack`, or a `lease` of your own. The shortest value among the voters counts."},
		{"cluster.timing.heartbeat", duration(&c.Cluster.Timing.Heartbeat, time.Millisecond, maxTiming), "the profile's", "How long a follower waits for a message from the leader before raft itself calls an election. At least 2.3 times `lease`."},
		{"cluster.timing.election", duration(&c.Cluster.Timing.Election, time.Millisecond, maxTiming), "the profile's", "How long an election may take before the next one begins. At least `heartbeat`."},
		{"cluster.timing.leader_lease", duration(&c.Cluster.Timing.LeaderLease, time.Millisecond, maxTiming), "the profile's", "How long a leader stays leader without answers from a majority. At least 2/5 of `heartbeat`, and at most 1.5 times `lease` or 350ms, whichever is longer."},
		{"cluster.timing.stagger", duration(&c.Cluster.Timing.Stagger, time.Millisecond, timing.MaxLease), "the profile's", "After the loss of the leader, how long the second candidate waits for the first. At most `lease`."},
		{"cluster.timing.transport", duration(&c.Cluster.Timing.Transport, time.Millisecond, maxTiming), "the profile's", "The timeout of one raft message. Longer than `lease`."},
		{"cluster.timing.commit", duration(&c.Cluster.Timing.Commit, time.Millisecond, maxTiming), "the profile's", "How long the leader waits before it tells its followers again which entries are committed, in case the first message was lost. 1ms to 10s, or to `heartbeat` if that is longer."},
		{"sync.interface", text(&c.Sync.Interface, checkInterface), "none", "The interface on which the kernel's sync daemons multicast connections. Without it, connections are synced [over the cluster port](connections.md#transports). It is needed to [take over from keepalived](migration.md), beside directors of version 0.2.0 or older, and with `sync: {transport: multicast}` in the table."},
		{"sync.reader", word(&c.Sync.Reader, Auto, Proc), "auto", "How this director reads its connection table, which standbys copy. `auto`: from /proc, or with [a BPF program](connections.md#readers) where that list is too slow or lacks marks. `proc`: only from /proc, which before Linux 6.14 works for about 20,000 connections at most."},
		{"vip.interface", text(&c.VIP.Interface, checkInterface), "none", "The interface for VIPs. Without it, this director takes no VIPs. If the table has any, the director reports this in its status; if they are listed in `vips`, it is also not eligible to be active."},
		{"vip.initial", list(c.initialVIP), "[]", "The [first VIPs](configuration.md#initial-vips) of a new cluster, such as `[10.9.0.100]`: at most 64 addresses, each with an optional prefix length. The key has no effect once the cluster has had a table. Needs `vip.interface`."},
		{"vip.networks", entries(c.network), "{}", "The interface for each network name that a VIP uses, such as `{inside: eth1}`. This director cannot take an address whose network is missing here."},
		{"vip.allow", list(c.allowed), "[]", "The prefixes of VIPs that this director may take, such as `[10.9.0.0/24]`. It refuses all other addresses in the table. `[]`: the subnets of the interface, and no anycast address."},
		{"vip.fence", word(&c.VIP.Fence, AutoFence, BPF, NFT, Off), "auto", "What drops packets to VIPs while this director does not own them. `bpf`: tc filters; needs Linux 5.8. `nft`: nftables; needs Linux 5.4. `auto`: `bpf` if [the host allows it](fence.md), otherwise `nft`. `off`: no fence, so two directors may accept packets for a few seconds during a failover."},
		{"vip.attach.run", hook(&c.VIP.Attach.Run), "none", "In [a cloud](clouds.md): the command that asks the provider to move the address in `IPVS_HA_VIP` to this host, such as `[/usr/local/bin/vip, attach]`: an absolute path and arguments. The checker runs it. Needs `vip.attach.verify` and `vip.interface`."},
		{"vip.attach.verify", hook(&c.VIP.Attach.Verify), "none", "The command that exits with 0 if that address is attached to this host, with 1 if it is not, and with another status if it cannot tell."},
		{"vip.attach.timeout", duration(&c.VIP.Attach.Timeout, time.Second, 10*time.Minute), "90s", "How long an address may take to arrive before this director hands over. 1s to 10m."},
		{"track", list(c.tracked), "[]", trackMeaning},
		{"ownership", word(&c.Ownership, Shared, Exclusive), "shared", "What the agent does with virtual services in the kernel that are not in the table. `shared`: it only reports them. `exclusive`: it deletes them."},
		{"reconcile.interval", duration(&c.Reconcile.Interval, time.Second, time.Hour), "10s", "How often the agent compares the whole kernel table with the cluster's table, and repairs it. 1s to 1h, with random jitter, so that the nodes do not do it at the same time. Less often if a comparison takes more than a tenth of this time, as with 100,000 real servers."},
		{"reconcile.sysctls", boolean(&c.Reconcile.Sysctls), "true", "`true`: the agent keeps `net.ipv4.vs.sync_refresh_period` at `10`, `.sync_threshold` at `3 0`, `.expire_quiescent_template` at `1` and, with health checks, `.expire_nodest_conn` at `1` in its network namespace ([why](connections.md#sysctls)). `false`: it does not change them."},
		{"checks.commands", entries(c.command), "{}", "The commands that `exec` checks of the table may run here, such as `{disk: [/usr/local/bin/check-disk, -w, 90]}`: an absolute path and arguments. At most 64. The table may add arguments, but cannot name a program. [The checker](health.md#commands-for-health-checks) runs them."},
		{"checks.ca", entries(c.ca), "{}", "CA files, keyed by the names that `tls.ca` in the table uses, such as `{internal: /etc/ipvs-ha/ca.pem}`. At most 64."},
		{"checks.certificates", entries(c.certificate), "{}", "Client certificates, keyed by the names that `tls.cert` in the table uses, such as `{probe: {certificate: /etc/ipvs-ha/probe.pem, key: /etc/ipvs-ha/probe.key}}`. At most 64."},
		{"checks.sources", entries(c.source), "{}", "Source addresses of this director, keyed by the names that `source` in the table uses, such as `{inside: 10.9.0.11}`. A list has one IPv4 and one IPv6 address. At most 64."},
		{"checks.socket", text(&c.Checks.Socket, checkSocket), "/run/ipvs-ha-checker/checker.sock", "The unix socket of the checker, which only root, the agent's user `ipvs-ha` and the checker's own user may use."},
		{"hooks.active", c.Hooks.commands("active", &c.Hooks.Active), "none", "The command that runs when this director has become active and has the VIPs, such as `[/usr/local/bin/announce, up]`: an absolute path and arguments. Each of these four hooks may also be a list of up to 64 commands. [The checker](hooks.md#hooks-for-role-changes) runs it."},
		{"hooks.standby", c.Hooks.commands("standby", &c.Hooks.Standby), "none", "The command that runs when this director is no longer active, and at startup."},
		{"hooks.fault", c.Hooks.commands("fault", &c.Hooks.Fault), "none", "The command that runs when this director is standby and [lacks something that it needs](hooks.md#faults). When the fault ends, `hooks.standby` runs again."},
		{"hooks.stop", c.Hooks.commands("stop", &c.Hooks.Stop), "none", "The command that runs when the agent stops, after `hooks.standby` if the director was active."},
		{"hooks.standby_first", negated((*ipvs.Negated)(&c.Hooks.SkipStandby)), "true", "With `false`, only the hook of the new state runs, as with keepalived: `hooks.standby` does not run before `hooks.fault` and `hooks.stop`."},
		{"hooks.groups", entries(c.Hooks.group), "{}", "[Commands for groups with one owner](hooks.md#hooks-for-groups), keyed by the group's name, such as `{web: {active: [/usr/local/bin/announce, up]}}`. An entry takes `active`, `standby`, `fault` and `keepalived_arguments`. At most 32."},
		{"hooks.servers", healthHooks(&c.Hooks.Servers, true), "[]", "[Commands for real servers](hooks.md#hooks-for-servers-and-services) that go up or down, such as `[{down: [/usr/local/bin/page]}]`; at most 10,000 entries."},
		{"hooks.services", healthHooks(&c.Hooks.Services, false), "[]", "The same for services that gain or lose their quorum."},
		{"hooks.fifos", fifos(&c.Hooks.FIFOs), "[]", "[Named pipes](hooks.md#the-notify-fifo) that get a line in keepalived's format for each change; at most 4."},
		{"hooks.timeout", duration(&c.Hooks.Timeout, time.Second, 10*time.Minute), "30s", "A command that runs longer is killed. 1s to 10m."},
		{"hooks.keepalived_arguments", keepalivedArguments(&c.Hooks.KeepalivedArguments), "none", "For keepalived notify scripts: the type and the name of an instance, such as `[INSTANCE, VI_1]`. The commands then get four more arguments: the type, the name, the state (`MASTER`, `BACKUP`, `FAULT` or `STOP`) and the priority."},
		{"notify", list(c.notified), "[]", "URLs to which this node posts [each of its events](webhooks.md), such as `[https://alerts.example.org/ipvs-ha]`. An entry may also be a mapping with `url` or `url_file`, and `format`: `json`, `slack` or `alertmanager`. At most 4."},
		{"mail.to", oneOrMore(&c.Mail.To, limits.Recipients, CheckMailbox), "none", "The recipients of [mail about this node's events](mail.md): an address such as `ops@example.org`, or a list of at most 32. Needs `mail.server`."},
		{"mail.server", text(&c.Mail.Server, CheckMailServer), "none", "The SMTP server, as HOST or HOST:PORT. The default port is 465 with `mail.tls: implicit`, otherwise 587 with `mail.user`, otherwise 25."},
		{"mail.from", text(&c.Mail.From, CheckMailbox), "none", "The sender's address. Without it, the sender is `mail.user` if that is an address, otherwise `ipvs-ha@` and the host name."},
		{"mail.events", oneOrMore(&c.Mail.Events, len(mailTopics), checkMailTopic, mailTopics...), "none", "[What is mailed](mail.md#what-is-mailed): one or more of `roles`, `servers` and `faults`. Without it, all three."},
		{"mail.tls", word(&c.Mail.TLS, AutoTLS, StartTLS, ImplicitTLS, NoTLS), "auto", "`starttls`: the server must offer STARTTLS. `implicit`: TLS from the first byte. `none`: clear text. `auto`: `implicit` on port 465, `none` for a loopback server without `mail.ca`, otherwise `starttls`."},
		{"mail.ca", text(&c.Mail.CA, checkPath), "none", "A PEM file with the CAs that may sign the server's certificate. Without it, those of the host."},
		{"mail.user", text(&c.Mail.User, checkMailUser), "none", "The user name at the server. Needs `mail.password_file`, and TLS unless the server is on the loopback interface."},
		{"mail.password_file", text(&c.Mail.PasswordFile, checkPath), "none", "A file with the password in one line. Only the file's owner and group may have access to it."},
		{"mail.helo", text(&c.Mail.Helo, CheckHelo), "the host name", "The name with which this node greets the server."},
		{"mail.timeout", duration(&c.Mail.Timeout, time.Second, limits.MaxMailTimeout), "30s", "How long one attempt to send a mail may take. 1s to 10m."},
		{"api.socket", text(&c.API.Socket, checkSocket), "/run/ipvs-ha/api.sock", "The unix socket of the API. Its group is `ipvs-ha` if the host has that group; its mode is 0660. In the same directory, `read.sock` gives every user of the host read-only access."},
		{"api.listen", addressPort(&c.API.Listen), "none", "The ADDRESS:PORT at which other machines reach the API over TLS 1.3 and with [a token](security.md#access-from-other-machines), such as `10.9.0.11:7402`. Needs `cluster.secret_file` or a certificate."},
		{"api.certificate", text(&c.API.Certificate, checkPath), "none", "The PEM file with the certificate for `api.listen`, for clients that trust your company's CA. The agent notices a new file. Without it, the certificate is derived from the cluster's secret."},
		{"api.key", text(&c.API.Key, checkPath), "none", "The PEM file with the key of `api.certificate`."},
		{"api.metrics", addressPort(&c.API.Metrics), "none", "The ADDRESS:PORT at which this node serves [metrics](monitoring.md#metrics) over plain HTTP, such as `10.9.0.11:7403`. Anyone who can reach it can read them, and nobody can change anything there."},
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
			addr, err := netip.ParseAddr(s)
			if err != nil {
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
