# Every key of a table but vips and sync.group6.
# Only the check "web" is in use, and the test replaces 127.0.0.1:9 with its own server.
sync: {enabled: true, id: 7, group: 224.0.0.82, port: 8849, ttl: 2, maxlen: 1400}
timeouts: {tcp: 15m, tcp_fin: 2m, udp: 5m}
checks:
  web: {http: {path: /}}
  a: {tcp: {send: a, expect: b}, interval: 5s, timeout: 3s, retry_interval: 4s, rise: 4, fall: 5, address: 127.0.0.1, port: 9, network: inside, mark: 1}
  b: {tls: {server_name: example.org, verify: true, ca: own, cert: own, alpn: [h2]}, through: service}
  c: {http: {path: /c, method: GET, host: example.org, headers: {X-A: b}, status: [200-204], body: a, not_body: b, md5: 0123456789abcdef0123456789abcdef, tls: {verify: true}}}
  d: {grpc: {service: a, tls: {verify: true}}}
  e: {dns: {name: example.org, type: AAAA, over: tcp}}
  f: {udp: {send: a, expect: b}}
  g: {ping: {}}
  h: {smtp: {helo: example.org}}
  i: {exec: {run: disk, args: [a]}}
services:
  - service: tcp://192.0.2.100:80
    name: web
    comment: a
    vip: false
    scheduler: sh
    flags: [sh-fallback, sh-port]
    persistence: {timeout: 5m, netmask: 255.255.255.0}
    checks: [web]
    health: {quorum: 2, hysteresis: 1, fail_open: never, when_down: drain}
    destinations:
      - {address: "127.0.0.1:9", name: one, comment: a, forward: masq, weight: 5, upper: 20, lower: 10}
      - {address: "192.0.2.22:80", forward: tunnel, tunnel: {type: gue, port: 6080, checksum: csum}, checks: [], backup: true}
  - service: udp://[2001:db8::100]:5060
    vip: false
    persistence: {timeout: 5m, prefix: 64, engine: sip}
    health: {slow_start: 1s}
    destinations:
      - {address: "[2001:db8::21]:5060"}
