# Configuration of an ipvs-ha agent: every key with its default. Keys marked
# "required" have none. A key that is not listed here is refused.

# This node's name, unique in the cluster: 1 to 63 of a-z, 0-9, '.' and '-'.
# The default is the host name.
node: d1

# director: a load balancer.
# witness:  votes, so that two directors can survive the loss of one; touches no
#           kernel and needs no root.
role: director

# The node's identity, its log, and the record of what it owns in the kernel.
# An empty directory is a new node.
data_dir: /var/lib/ipvs-ha

cluster:
  # Required. The same on all nodes; the default sync id is derived from it.
  name: lb

  # Required. This host's own address, IPv4 or IPv6: the node listens on it, and
  # the others reach it there.
  address: 10.9.0.11

  # TCP port of consensus and forwarded requests.
  port: 7400

  # TCP and UDP port over which nodes find one another.
  gossip_port: 7401

  # Addresses, or ADDRESS:PORT with the other node's cluster.port, of some other
  # nodes. May name all nodes, this one too, so that all have the same list.
  # The default is none.
  join: [10.9.0.11, 10.9.0.12, 10.9.0.13]

  # How many nodes, witnesses included, found the cluster together when none of
  # them has any state. 1: this director alone. 0, the default: never found, only
  # join.
  expect: 3

  # Timings of elections, the same on all nodes: fast (one rack), lan or wan.
  profile: lan

  # What the active director does when it loses the majority. release: it gives
  # the virtual addresses up. hold: it keeps them, where that is safe: with exactly
  # two voters, both directors. When it is lost itself, nobody has them then.
  on_quorum_loss: release

  # true: expect may be 2. Such a cluster survives the loss of neither; a witness
  # as third node is better.
  allow_two_voters: false

  # true: when the active director is lost, the next one stands for election as soon
  # as the lease has ended. false: later, when raft's own timers say so.
  succession: true

  # A file with the secret that all nodes share. It authenticates and encrypts the
  # cluster port and gossip; without one, the default, whoever reaches these ports is
  # believed. Nobody but its owner and group may have access to the file. Make one with
  # (umask 077; head -c 32 /dev/urandom | base64 > /etc/ipvs-ha/secret)
  secret_file: /etc/ipvs-ha/secret

  # Single values instead of the profile's, the same on all nodes; these are lan's.
  # They must fit together: what does not is refused with the rule.
  timing:
    # How long a leader is certainly the only one after a majority has granted that;
    # it asks six times as often. 65ms to 10s.
    lease: 300ms
    # How long a follower that hears nothing waits before raft itself calls an
    # election. At least 2.3 times lease.
    heartbeat: 700ms
    # How long an election may take before the next one. At least heartbeat.
    election: 700ms
    # How long a leader that no majority answers leads on. 2/5 of heartbeat to 1.5
    # times lease.
    leader_lease: 300ms
    # How long the second in rank waits for the first when a leader is lost. At most
    # lease.
    stagger: 50ms
    # How long one message of raft may take. Above lease.
    transport: 700ms
    # How long a leader waits before it tells its followers once more what is committed:
    # it tells them at once too, but that message may be lost. 1ms to heartbeat.
    commit: 30ms

sync:
  # The interface over which the kernel's sync daemons exchange connections.
  # Without one, the default, this director runs no sync daemon, says so in its
  # status, and is not eligible to be the active one while the table has sync
  # enabled, as it has by default. Put sync: {enabled: false} into the table if
  # connections are not to be synchronised.
  interface: eth0

vip:
  # The interface on which this director takes virtual addresses, while it is the
  # active one. Without one, the default, it takes none, says so in its status when
  # the table has any, and is not eligible to be the active one when the table lists
  # them (vips).
  interface: eth0

  # Interfaces of the virtual addresses that name a network. An address whose
  # network is not here cannot be taken. The default is none.
  networks: {inside: eth1}

  # Prefixes in which virtual addresses may be taken; all others are refused,
  # whatever the table says. The default, [], means the subnets of the interface
  # where the address belongs.
  allow: [10.9.0.0/24, 10.1.0.0/24]

  # nft: nftables drops the packets for virtual addresses while this director does
  #      not own them.
  # off: nothing does, and in a failover two directors may accept packets for a
  #      moment.
  fence: nft

# What this director needs to be fit to be the active one; at most 16. An interface
# must be there, up and connected; a gateway must answer echo requests (pings), one a
# second: three without an answer in a row count. The default is none.
track: [{interface: eth1}, {gateway: 10.9.0.1}]

# What happens to virtual services in the kernel that are not in the table.
# shared:    they are reported and never touched.
# exclusive: they are removed.
ownership: shared

reconcile:
  # How often the whole kernel table is compared with the cluster's and repaired,
  # 1s to 1h.
  interval: 10s

api:
  # The unix socket of the API. Belongs to root and the group ipvs-ha when there
  # is one; mode 0660.
  socket: /run/ipvs-ha/api.sock
