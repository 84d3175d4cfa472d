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
	"github.com/ipvs-ha/ipvs-ha/internal/typed"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// keys returns the keys of the configuration file. docs/reference/configuration.md is generated from them, and a
// test compares reference.yaml with them.
func (c *Config) keys() []key {
	return []key{
		{"node", text(&c.Node, checkName), "the host name", "This node's unique name: 1 to 63 characters from a-z, 0-9, `.` and `-`."},
		{"role", word(&c.Role, Director, Witness), "director", "A `director` can serve VIPs. A `witness` only votes, and needs no root."},
		{"data_dir", text(&c.DataDir, checkPath), "/var/lib/ipvs-ha", "The directory for the node's identity and state. With an empty one, it starts as a new node."},
		{"cluster.name", text(&c.Cluster.Name, checkName), "", "The cluster's name, the same on all nodes, in the form of `node`."},
		{"cluster.address", address(&c.Cluster.Address, checkUnicast), "", "The IP address at which the other nodes reach this one."},
		{"cluster.port", number(&c.Cluster.Port, 1, 65535), "7400", "The TCP and UDP port for changes, leases and heartbeats."},
		{"cluster.gossip_port", number(&c.Cluster.GossipPort, 1, 65535), "7401", "TCP and UDP port on which nodes discover each other."},
		{"cluster.join", list(c.joinItem), "[]", "The other nodes, as HOST or HOST:PORT. The list may include this one."},
		{"cluster.expect", number(&c.Cluster.Expect, 0, limits.Expect), "0", "The number of nodes that create a new cluster together. With 0, this node only joins an existing one."},
		{"cluster.pair", boolean(&c.Cluster.Pair), "false", "`true` on both directors makes them [a pair](failover.md#the-guarantee), which fails over without a witness. Implies `expect: 2`, needs `vip.interface`, and excludes `hold`."},
		{"cluster.changes_alone", twoWords(&c.Cluster.ChangesAlone, "never", "after-stop"), "never", "With `after-stop` on both directors of a pair, one [accepts changes](../pairs.md#changes-while-the-peer-is-stopped) while its peer is cleanly stopped."},
		{"cluster.ask_neighbors", boolean(&c.Cluster.AskNeighbors), "false", "With `true`, a director of a pair without a gateway [asks a neighbour](failover.md#without-a-gateway), and takes over sooner. Both also serve sooner if they lose contact."},
		{"cluster.profile", word(&c.Cluster.Profile, Rack, Fast, LAN, WAN), "lan", "[The timings of a failover](failover.md#duration): `rack`, `fast`, `lan` or `wan`. All nodes need the same timings."},
		{"cluster.on_quorum_loss", word(&c.Cluster.OnQuorumLoss, Release, Hold), "release", "With `hold`, the active one of [exactly two directors](failover.md#two-directors-without-failover) keeps the VIPs when the other is lost. Nobody takes over from it."},
		{"cluster.allow_two_voters", boolean(&c.Cluster.AllowTwoVoters), "false", "Allows `expect: 2` without `pair`. Such a cluster does not survive the loss of either node."},
		{"cluster.succession", boolean(&c.Cluster.Succession), "true", "Whether an election begins as soon as the lease has ended. With `false`, a failover is just as safe, but two to four times slower."},
		{"cluster.failback", failback(&c.Cluster.Failback), "off", "How long this director must be eligible before it [takes the VIPs back](failover.md#failback) from one with a lower preference, 1s to 24h."},
		{"cluster.secret_file", text(&c.Cluster.SecretFile, checkPath), "none", "The file with [the secret](security.md#the-secret) that authenticates and encrypts the nodes' messages."},
		{"cluster.timing.lease", duration(&c.Cluster.Timing.Lease, timing.MinLease, timing.MaxLease), "the profile's", "The length of a lease: 20ms to 10s, and at least 6 kernel ticks."},
		{"cluster.timing.stretch", switched(c.stretch(), "0", ""), "the profile's", "The length of a lease [under overload](failover.md#overload), up to 10s; `0` keeps it short. The shortest value among the voting nodes counts."},
		{"cluster.timing.heartbeat", duration(&c.Cluster.Timing.Heartbeat, time.Millisecond, maxTiming), "the profile's", "The election timer, unrelated to a pair's heartbeats: how long a node waits for a silent leader. At least 2.3 times `lease`."},
		{"cluster.timing.election", duration(&c.Cluster.Timing.Election, time.Millisecond, maxTiming), "the profile's", "How long an election may take. At least `heartbeat`."},
		{"cluster.timing.leader_lease", duration(&c.Cluster.Timing.LeaderLease, time.Millisecond, maxTiming), "the profile's", "How long a leader stays leader without answers from a majority. At least 2/5 of `heartbeat`, and at most 1.5 times `lease` or 350ms, whichever is longer."},
		{"cluster.timing.stagger", duration(&c.Cluster.Timing.Stagger, time.Millisecond, timing.MaxLease), "the profile's", "After the loss of the leader, how long the second candidate waits for the first. At most `lease`."},
		{"cluster.timing.transport", duration(&c.Cluster.Timing.Transport, time.Millisecond, maxTiming), "the profile's", "The timeout of one raft message. Longer than `lease`."},
		{"cluster.timing.commit", duration(&c.Cluster.Timing.Commit, time.Millisecond, maxTiming), "the profile's", "How soon the leader repeats which changes are committed. 1ms to 10s, or to a longer `heartbeat`."},
		{"sync.interface", text(&c.Sync.Interface, checkInterface), "none", "The interface for [connection sync by multicast](connections.md#transports), which a takeover from keepalived needs. Without it, sync uses the cluster port."},
		{"sync.reader", word(&c.Sync.Reader, Auto, Proc), "auto", "`auto` reads the kernel's connections with [BPF](connections.md#readers) where /proc is too slow or incomplete. `proc` never does."},
		{"vip.interface", text(&c.VIP.Interface, checkInterface), "none", "The interface for VIPs. Without it, this director takes none."},
		{"vip.initial", list(c.initialVIP), "[]", "Up to 64 [first VIPs](configuration.md#initial-vips) of a cluster that has never had a table."},
		{"vip.networks", entries(c.network), "{}", "The interface for each `network` in the table, such as `{inside: eth1}`."},
		{"vip.allow", list(c.allowed), "[]", "The prefixes of the VIPs that this director may take. `[]` allows the interface's subnets, and no anycast address."},
		{"vip.fence", switched(word(&c.VIP.Fence, AutoFence, BPF, NFT, Off), "off", "auto"), "auto", "[What blocks VIPs](fence.md) that this director does not serve: `auto`, `bpf` or `nft`. With `off`, a VIP may briefly have two owners."},
		{"vip.attach.run", hook(&c.VIP.Attach.Run), "none", "The command that asks [a cloud](clouds.md) to move `IPVS_HA_VIP` to this host. Needs `verify`."},
		{"vip.attach.verify", hook(&c.VIP.Attach.Verify), "none", "The command that exits with 0 if the address has arrived, and with 1 if not."},
		{"vip.attach.timeout", duration(&c.VIP.Attach.Timeout, time.Second, 10*time.Minute), "90s", "How long an address may take to arrive before this director hands over. 1s to 10m."},
		{"track", list(c.tracked), "[]", trackMeaning},
		{"ownership", word(&c.Ownership, Shared, Exclusive), "shared", "`exclusive` deletes IPVS services that are not in the table. `shared` only reports them."},
		{"reconcile.interval", duration(&c.Reconcile.Interval, time.Second, time.Hour), "10s", "How often the agent repairs the kernel's services, 1s to 1h. It spends at most a tenth of its time on that."},
		{"reconcile.sysctls", boolean(&c.Reconcile.Sysctls), "true", "Whether the agent sets [the sysctls that IPVS needs](connections.md#sysctls)."},
		{"checks.commands", entries(c.command), "{}", "Up to 64 named [commands for `exec` checks](health.md#commands-for-health-checks), such as `{disk: [/usr/local/bin/check-disk]}`."},
		{"checks.ca", entries(c.ca), "{}", "Up to 64 named CA files for `tls.ca`, such as `{internal: /etc/ipvs-ha/ca.pem}`."},
		{"checks.certificates", entries(c.certificate), "{}", "Up to 64 named client certificates for `tls.cert`, as `{NAME: {certificate: FILE, key: FILE}}`."},
		{"checks.sources", entries(c.source), "{}", "Up to 64 named addresses for a check's `source`, such as `{inside: 10.9.0.11}`. A list gives one for each address family."},
		{"checks.socket", text(&c.Checks.Socket, checkSocket), "/run/ipvs-ha-checker/checker.sock", "The unix socket of the checker."},
		{"hooks.active", c.Hooks.commands("active", &c.Hooks.Active), "none", "The command, or up to 64 commands, to run when this director [has become active](hooks.md#hooks-for-role-changes)."},
		{"hooks.standby", c.Hooks.commands("standby", &c.Hooks.Standby), "none", "The command to run when it is no longer active, and at startup."},
		{"hooks.fault", c.Hooks.commands("fault", &c.Hooks.Fault), "none", "The command to run when a standby has [a fault](hooks.md#faults)."},
		{"hooks.stop", c.Hooks.commands("stop", &c.Hooks.Stop), "none", "The command to run when the agent stops."},
		{"hooks.standby_first", negated((*ipvs.Negated)(&c.Hooks.SkipStandby)), "true", "Whether `standby` runs before `fault` and `stop`. `false` behaves like keepalived."},
		{"hooks.wait_for_standby", orOff(duration(&c.Hooks.WaitForStandby, 0, 10*time.Minute), "30s"), "0s", "How long `active` [waits at most](hooks.md#waiting-for-the-former-owner) for the former owner's `standby`, up to 10m."},
		{"hooks.groups", entries(c.Hooks.group), "{}", "`active`, `standby`, `fault` and `keepalived_arguments` for up to 32 [groups](hooks.md#hooks-for-groups), such as `{web: {active: [/usr/local/bin/up]}}`."},
		{"hooks.servers", healthHooks(&c.Hooks.Servers, true), "[]", "Up to 10,000 [hooks for real servers](hooks.md#hooks-for-servers-and-services) that go up or down."},
		{"hooks.services", healthHooks(&c.Hooks.Services, false), "[]", "The same for services that gain or lose their quorum."},
		{"hooks.fifos", fifos(&c.Hooks.FIFOs), "[]", "Up to 4 [named pipes](hooks.md#the-notify-fifo) in keepalived's format."},
		{"hooks.timeout", duration(&c.Hooks.Timeout, time.Second, 10*time.Minute), "30s", "A command that runs longer is killed. 1s to 10m."},
		{"hooks.keepalived_arguments", keepalivedArguments(&c.Hooks.KeepalivedArguments), "none", "The type and name that [keepalived's notify scripts](hooks.md#keepalived-notify-scripts) expect, such as `[INSTANCE, VI_1]`."},
		{"notify", list(c.notified), "[]", "Up to 4 [webhooks](notifications.md#webhooks) for this node's events."},
		{"mail.to", oneOrMore(&c.Mail.To, limits.Recipients, CheckMailbox), "none", "Up to 32 recipients of [mail](notifications.md#mail) about this node's events. Needs `mail.server`."},
		{"mail.server", scalar(c.Mail.server), "none", "The SMTP server, as HOST or HOST:PORT. The default port is 465 with `mail.tls: implicit`, otherwise 587 with `mail.user`, otherwise 25."},
		{"mail.from", text(&c.Mail.From, CheckMailbox), "none", "The sender's address. Without it, the sender is `mail.user` if that is an address, otherwise `ipvs-ha@` and the host name."},
		{"mail.events", oneOrMore(&c.Mail.Events, len(mailTopics), checkMailTopic, mailTopics...), "none", "[The topics to mail](events.md#kinds): `roles`, `servers` and `faults`. Without it, all three."},
		{"mail.tls", switched(word(&c.Mail.TLS, AutoTLS, StartTLS, ImplicitTLS, NoTLS), "none", "starttls"), "auto", "`starttls`, `implicit` or `none`. `auto` means `implicit` on port 465, `none` for a loopback server without `mail.ca`, and otherwise `starttls`."},
		{"mail.ca", text(&c.Mail.CA, checkPath), "none", "A PEM file with CAs to trust instead of the host's."},
		{"mail.user", text(&c.Mail.User, checkMailUser), "none", "The login name. Needs `mail.password_file`, and TLS for a remote server."},
		{"mail.password_file", text(&c.Mail.PasswordFile, checkPath), "none", "A file with the password, accessible only to its owner and group."},
		{"mail.helo", text(&c.Mail.Helo, CheckHelo), "the host name", "The name with which this node greets the server."},
		{"mail.timeout", duration(&c.Mail.Timeout, time.Second, limits.MaxMailTimeout), "30s", "How long one attempt to send a mail may take. 1s to 10m."},
		{"api.socket", text(&c.API.Socket, checkSocket), "/run/ipvs-ha/api.sock", "The unix socket of the API. `read.sock` beside it gives all users read access."},
		{"api.listen", orOff(addressPort(&c.API.Listen), "10.9.0.11:7402"), "none", "The ADDRESS:PORT of the API and the page for [other machines](security.md#access-from-other-machines). Needs the secret or `api.certificate`."},
		{"api.certificate", text(&c.API.Certificate, checkPath), "none", "A PEM certificate for `api.listen`, instead of one derived from the secret. The agent notices a new file."},
		{"api.key", text(&c.API.Key, checkPath), "none", "The PEM file with the key of `api.certificate`."},
		{"api.metrics", orOff(addressPort(&c.API.Metrics), "10.9.0.11:7403"), "none", "The ADDRESS:PORT at which anyone can read [metrics](metrics.md) over plain HTTP."},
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
