# A table: ipvs-ha apply -f table.example.yaml

# Connection sync between the directors. All optional. Without an id, one from 1
# to 255 is derived from the cluster's name. Also:
#   transport: auto     multicast on a director's sync.interface, and the cluster
#                       port where that does not arrive; or cluster; or multicast
#   prompt: true        false: the kernel may hold records back for up to 3 s
sync: {enabled: true, id: 7}

# Kernel connection timeouts. Omitted ones stay unchanged.
timeouts: {tcp: 15m, tcp_fin: 2m, udp: 5m}

# By default, persistent clients move away from a server that is drained or has
# weight 0. To turn away only new clients:
# persistent_clients: stay

# Virtual addresses, which the active director holds. The default, auto, takes them
# from the services; a list may hold others, such as the gateway of real servers
# behind NAT. A network's name is mapped to an interface in each agent's
# configuration.
vips:
  - {address: 10.9.0.100/32}
  - {address: "2001:db8::100"}
  - {address: 10.1.0.1/24, network: inside}

# Health checks by name. tcp and ping exist without a definition.
checks:
  web: {http: {path: /healthz, host: www.example.org}, interval: 1s}

services:
  # Direct routing: real servers answer clients themselves.
  - service: tcp://10.9.0.100:80
    name: web
    scheduler: wrr
    checks: [web]
    persistence: {timeout: 5m, netmask: 255.255.255.0}
    destinations:
      - {address: "10.9.0.21:80", forward: droute, weight: 1}
      - {address: "10.9.0.22:80", forward: tunnel, weight: 2, tunnel: {type: gue, port: 6080, checksum: csum}}
      - {address: "10.9.0.30:80", checks: [], backup: true}

  # NAT: ports may differ. The thresholds are numbers of connections.
  - service: tcp://[2001:db8::100]:443
    scheduler: wlc
    destinations:
      - {address: "[2001:db8::21]:8443", forward: masq, upper: 2000, lower: 1500}

  # A port list with source NAT: the servers need no preparation.
  - service: tcp+udp://10.9.0.100:853,7000-7009
    snat: auto
    destinations:
      - {address: 10.9.0.24}

  # DNS: each packet is scheduled on its own.
  - service: udp://10.9.0.100:53
    scheduler: rr
    flags: [one-packet]
    destinations:
      - {address: "10.9.0.21:53"}

  # An address that is routed here: not a virtual address, even with "vips: auto".
  - service: tcp://10.9.0.50:25
    vip: false
    scheduler: lc
    destinations:
      - {address: "10.9.0.21:25"}

  # Everything that the firewall marks with 7.
  - service: fwmark://7
    scheduler: sh
    flags: [sh-fallback, sh-port]
    destinations:
      - {address: "10.9.0.23:0", comment: "weight 0: takes no new connections", weight: 0}
