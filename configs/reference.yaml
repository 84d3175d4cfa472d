# Configuration of an ipvs-ha agent: all keys. Copy the keys that you need, not the whole
# file: names, addresses, interfaces, commands and the paths of your own files are
# examples, not defaults, and so are expect and track.
# Keys marked "required" have no default. The agent refuses a file with other keys.

# This node's name, unique in the cluster: 1 to 63 characters from a-z, 0-9, '.' and '-'.
# The default is the host name.
node: d1

# director: a load balancer.
# witness:  only votes, so that two directors can survive the loss of one. It does
#           not change its host's kernel and needs no root.
role: director

# The directory for the node's identity, its log, and the record of the kernel
# objects that it owns. An empty directory is a new node.
data_dir: /var/lib/ipvs-ha

cluster:
  # Required. The same on all nodes. The default sync id is derived from it.
  name: lb

  # Required. This host's address, IPv4 or IPv6. The node listens on it, and the
  # other nodes connect to it.
  address: 10.9.0.11

  # TCP and UDP port for consensus, lease messages and forwarded requests.
  port: 7400

  # TCP and UDP port on which nodes discover each other.
  gossip_port: 7401

  # Addresses or host names of other nodes, or HOST:PORT with the node's cluster.port.
  # The list may contain all nodes, so that it can be the same everywhere. The default
  # is none.
  join: [10.9.0.11, 10.9.0.12, 10.9.0.13]

  # The number of nodes, including witnesses, that create a new cluster together.
  # 1: this director alone. 0, the default: this node only joins an existing
  # cluster.
  expect: 3

  # true on both directors of a cluster of two: they fail over without a witness. If
  # they lose all contact, both may serve. Leave out expect, on_quorum_loss and
  # allow_two_voters then; see docs/pairs.md. A witness refuses true.
  pair: false

  # after-stop on both directors of a pair: while one is cleanly stopped, the other
  # accepts changes. never: every change needs both.
  changes_alone: never

  # true on both directors of a pair without a default gateway: another host on the
  # link stands in for it, so a lost director is replaced as fast as with one. If the
  # two only lose contact with each other, both also serve sooner.
  ask_neighbors: false

  # Election timings, the same on all nodes: rack or fast (one rack), lan or
  # wan.
  profile: lan

  # What the active director does with the VIPs when it loses the
  # majority.
  # release: it releases them.
  # hold:    it keeps them in a cluster of exactly two voters, both directors,
  #          where that is safe. If the active director itself is lost, no director
  #          takes them over.
  on_quorum_loss: release

  # true: expect may be 2. Without pair, a cluster of two voters does not survive
  # the loss of either.
  allow_two_voters: false

  # true:  when the active director is lost, the next one calls an election as soon
  #        as the lease has ended.
  # false: the election waits for raft's own timers, which takes longer.
  succession: true

  # A time from 1s to 24h: this director takes the VIPs back from one with a lower
  # preference (ipvs-ha prefer), once it has been eligible for that long.
  # off: a preference alone moves nothing.
  failback: off

  # A file with the secret that all nodes share. The secret authenticates and
  # encrypts the cluster port and gossip. A new cluster needs this key. With none,
  # the node accepts every host that can reach these ports. Only the file's owner
  # and group may have access to it. To create a secret:
  # (umask 077; head -c 32 /dev/urandom | base64 > /etc/ipvs-ha/secret)
  secret_file: /etc/ipvs-ha/secret

  # Overrides for individual timings of the profile, the same on all nodes. These are
  # the lan values. The agent refuses timings that do not fit together, and
  # names the broken rule.
  timing:
    # The length of a lease, which the leader renews three to six times per period.
    # 20ms to 10s, and at least 6 kernel ticks.
    lease: 300ms
    # The longest lease under overload, from lease to 10s; 0 switches stretching
    # off. 2.5s with lan, and 6s with wan. It is off with fast, rack, or a lease of
    # your own. The shortest value among the voters counts.
    stretch: 2.5s
    # How long a follower waits for the leader before raft itself calls an
    # election. At least 2.3 times lease.
    heartbeat: 700ms
    # How long an election may take before the next one begins. At least heartbeat.
    election: 700ms
    # How long a leader stays leader without answers from a majority. At least 2/5 of
    # heartbeat, and at most 1.5 times lease or 350ms, whichever is longer.
    leader_lease: 350ms
    # After the loss of the leader, how long the second candidate waits for the
    # first. At most lease.
    stagger: 50ms
    # The timeout of one raft message. Longer than lease.
    transport: 700ms
    # How long the leader waits before it tells its followers again which entries are
    # committed, in case the first message was lost. 1ms to 10s, or to heartbeat if
    # that is longer.
    commit: 500ms

sync:
  # The interface on which the kernel's sync daemons multicast connections. Without
  # it (the default), connections are synced over the cluster port. It is needed to
  # take over from keepalived, and with sync: {transport: multicast} in the table.
  interface: eth0

  # How this director reads its connection table, which standbys copy.
  # auto: from /proc, or with a BPF program where that list is too slow or lacks marks.
  # proc: only from /proc, which before Linux 6.14 works for about 20,000 connections
  #       at most.
  reader: auto

vip:
  # The interface for VIPs. Without it (the default), this director
  # takes none, reports that in its status if the table has any, and is not eligible
  # to be active if the table lists them in vips.
  interface: eth0

  # The first VIPs of a new cluster, such as [10.9.0.100]. The key has no effect once
  # the cluster has had a table: then use "ipvs-ha vip add".
  initial: []

  # The interface for each network name that a VIP uses. This director cannot
  # take an address whose network is missing here. The default is none.
  networks: {inside: eth1}

  # The prefixes of VIPs that this director may take. It refuses all
  # other addresses in the table. The default, [], means the subnets of the
  # interface.
  allow: [10.9.0.0/24, 10.1.0.0/24]

  # What drops packets to VIPs while this director does not own them.
  # auto: bpf if the host allows it, otherwise nft.
  # bpf:  tc filters.
  # nft:  nftables.
  # off:  no fence, so two directors may accept packets for a few seconds during a
  #       failover.
  fence: auto

  # The most ARP frames a second on each interface, from 10 to 10000, for switches that
  # inspect ARP. Even with off, an interface with up to four IPv4 VIPs gets at most 14.
  arp_limit: off

  # In a cloud: the commands that move the address in IPVS_HA_VIP to this host. The
  # default is none. "ipvs-ha checker" runs them.
  attach:
    run: [/usr/local/bin/vip, attach]
    # Exits with 0: attached here; 1: not here; anything else: unknown.
    verify: [/usr/local/bin/vip, verify]
    # How long an address may take to arrive before this director hands over. 1s to 10m.
    timeout: 90s

# The tracked checks that this director must pass to be eligible, at most 32. The default
# is none. If one fails, the VIPs move to a director that ranks higher; if it fails on
# all directors, nothing moves.
track:
  - {interface: eth1}                 # exists, is up and has a carrier
  - {gateway: 10.9.0.1}               # answers pings; fails after three lost in a row
  - {process: haproxy}                # a process with this name is running
  - {unit: haproxy.service}           # the systemd unit is active
  - {tcp: "127.0.0.1:80"}             # accepts connections
  - {http: "http://127.0.0.1/health", status: 200-299} # answers with this status
  - {file: /run/maintenance, absent: true} # does not exist; without absent: exists
  - {file: /run/errors, min: 0, max: 9} # holds such a number; a missing file counts as 0
  # match: name (the default), or a regular expression for a part of the name (pattern)
  # or of the command line (command_line). min and max limit the number of processes.
  - {process: "java .*app.jar", match: command_line, min: 2}
  - {process: backup, invert: true}   # any form: fails while its test passes
  - {file: /run/replica, optional: true}   # any form: directors that pass come first; failing is no fault
  - {file: /run/ready, required: true}   # any form: once it has passed here, this director never serves while it fails
  # Any form takes owner_only: true, for a program that hooks.active starts, and fault_hook: false,
  # with which its failure runs hooks.standby and not hooks.fault. A unit takes at_once: true, with
  # which the VIPs move without a wait when it is stopped, and on_crash: move for the same after a crash.
  # The command exits with status 0. "ipvs-ha checker" runs it.
  # All forms except interfaces may have these keys:
  # interval: time between two checks, 200ms to 1h. 1s; for files 250ms.
  # timeout:  of one probe, 10ms to 1m.
  # retry_interval: between probes while failures are counted, 100ms to interval, which it needs.
  # rise:     successes in a row that end a failure.
  # fall:     failures in a row after which the check fails. 1 for processes, units and files.
  - {exec: [/usr/local/bin/check-db, primary], interval: 1s, timeout: 1s, rise: 2, fall: 3}

# What the agent does with virtual services in the kernel that are not in the table.
# shared:    it only reports them.
# exclusive: it deletes them.
ownership: shared

# true:  while this director serves, it follows a sample of its clients' TCP connections,
#        and status reports the ports on which they keep failing.
# false: status relies on checks and diagnoses alone.
measure_clients: true

reconcile:
  # How often the agent compares the whole kernel table with the cluster's table,
  # and repairs it. 1s to 1h.
  interval: 10s

  # true:  the agent keeps the sysctls net.ipv4.vs.sync_refresh_period (10),
  #        sync_threshold (3 0), expire_quiescent_template (1) and
  #        expire_nodest_conn (1) at these values. Standbys then
  #        know slow connections too, weight 0 drains a service with persistence, and
  #        clients leave a server that fails or is deleted.
  #        persistent_clients: stay in the table makes expire_quiescent_template 0.
  # false: it does not change them.
  sysctls: true

# What health checks in the table need on this host. The table contains only the names, at
# most 64 of each kind.
checks:
  # The commands of exec checks: an absolute path and arguments. The table may add
  # arguments. "ipvs-ha checker" runs the commands. The default is none.
  commands:
    disk: [/usr/local/bin/check-disk, -w, 90]

  # CA files, by the names in tls.ca. The default is none.
  ca: {internal: /etc/ipvs-ha/ca.pem}

  # Client certificates, by the names in tls.cert. The default is none.
  certificates:
    probe: {certificate: /etc/ipvs-ha/probe.pem, key: /etc/ipvs-ha/probe.key}

  # Source addresses of this director, by the names in source. The default is none.
  sources: {inside: 10.9.0.11}

  # The unix socket of "ipvs-ha checker", which only root, the agent's user ipvs-ha
  # and the checker's own user may use.
  socket: /run/ipvs-ha-checker/checker.sock

# Commands to run when this director's role changes. "ipvs-ha checker" runs them.
hooks:
  # This director has become active, and has the VIPs. The default is
  # none.
  active: [/usr/local/bin/announce, up]
  # It is no longer active, or has started. The default is none.
  standby: [/usr/local/bin/announce, down]
  # It is standby, and lacks something that it needs. The default is none.
  fault: [/usr/local/bin/announce, fault]
  # Its agent stops. The default is none.
  stop: [/usr/local/bin/announce, stop]
  # With false, standby does not run before fault and stop.
  standby_first: true
  # How long active waits at most for the former owner's standby, up to 10m.
  # By default, it waits only after a planned move, for 10s, and only if a tracked
  # check has owner_only. With 0s, it never waits.
  wait_for_standby: 10s
  # Commands for groups with one owner, with the keys active, standby, fault and
  # keepalived_arguments, such as {web: {active: [/usr/local/bin/announce, up]}}.
  groups: {}
  # Commands for real servers that go up or down, such as
  # {service: "tcp://10.9.0.100:80", server: 10.9.0.21, up: [/bin/a], down: [/bin/b]}.
  # Without service or server, an entry is for all.
  servers: []
  # The same for services that gain or lose their quorum.
  services: []
  # Named pipes that get a line in keepalived's format for each change, such as
  # {path: /run/ipvs-ha/notify.fifo, instances: [{name: VI_1}], servers: true, services: true}.
  fifos: []
  # A command that runs longer is killed. 1s to 10m.
  timeout: 30s
  # For keepalived notify scripts: the type and the name of an instance. The commands
  # then get four more arguments: these two, MASTER, BACKUP, FAULT or STOP, and the priority.
  # The default is none.
  keepalived_arguments: [INSTANCE, VI_1]

# URLs to which this node posts each of its events as JSON, at most 4. The default is
# none. An entry may also be a mapping with url or url_file, and format (json, slack or
# alertmanager): {url_file: /etc/ipvs-ha/slack.url, format: slack}
notify: ["https://alerts.example.org/ipvs-ha"]

mail:
  # Who gets mail about this node's events: an address, or a list of at most 32. The
  # default is none.
  to: [ops@example.org]
  # The SMTP server, as HOST or HOST:PORT. The default port is 465 with tls: implicit,
  # otherwise 587 with user, otherwise 25.
  server: mail.example.org
  # The default is user if that is an address, otherwise ipvs-ha@ and the host name.
  from: lb@example.org
  # What is mailed. The default is all three.
  events: [roles, servers, faults]
  # starttls, implicit or none. auto: implicit on port 465, none for a loopback server
  # without ca, otherwise starttls.
  tls: auto
  # The CAs that may sign the server's certificate. The default is those of the host.
  ca: /etc/ipvs-ha/ca.pem
  # The login at the server. The default is none.
  user: lb
  password_file: /etc/ipvs-ha/mail.password
  # The name with which this node greets the server. The default is the host name.
  helo: d1.example.org
  # How long one attempt to send a mail may take. 1s to 10m.
  timeout: 30s

api:
  # The unix socket of the API. Its group is ipvs-ha if the host has that group; its
  # mode is 0660. Beside it is read.sock, where every user of the host can read and
  # nobody can change anything.
  socket: /run/ipvs-ha/api.sock

  # The ADDRESS:PORT at which other machines reach the API over TLS 1.3 and with a token.
  # Needs cluster.secret_file or a certificate. The default is none.
  listen: "10.9.0.11:7402"

  # The PEM files with a certificate for listen and its key, for clients that trust your
  # company's CA. The agent notices new files. By default, the certificate
  # is derived from the cluster's secret.
  certificate: /etc/ipvs-ha/api.pem
  key: /etc/ipvs-ha/api.key

  # The ADDRESS:PORT at which this node serves metrics over plain HTTP. Anyone who can
  # reach it can read them, and nobody can change anything there. The default is none.
  metrics: "10.9.0.11:7403"
