# A director. Write /etc/ipvs-ha with "setup" first: see docs/reference/containers.md.
# This file does not work with podman-compose 1.0.3.
services:
  ipvs-ha:
    image: ipvs-ha:0.9.0
    container_name: ipvs-ha
    restart: always
    stop_grace_period: 30s
    network_mode: host
    pid: host # only needed to track a process
    read_only: true
    cap_drop: [ALL]
    cap_add: [NET_ADMIN, NET_RAW, BPF, IPC_LOCK] # before Docker 23 or Linux 5.8, remove BPF; the fence then uses nftables
    # security_opt: [seccomp=unconfined] # for the BPF fence under Podman 4.3
    volumes:
      - /etc/ipvs-ha:/etc/ipvs-ha:ro
      - /var/lib/ipvs-ha:/var/lib/ipvs-ha
    tmpfs: [/run/ipvs-ha]
