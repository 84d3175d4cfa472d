# Configuration of one director of a pair: two machines that fail over without a
# witness. The other director has the same file, with its own node and address.
node: d1
cluster:
  name: lb
  address: 10.9.0.11
  join: [10.9.0.11, 10.9.0.12]
  pair: true
  changes_alone: after-stop
  secret_file: /etc/ipvs-ha/secret
vip:
  interface: eth0
