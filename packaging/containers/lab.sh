# shellcheck shell=bash
# Hosts for tests of the image. The script that sources this starts again in new namespaces, where it is the hosts'
# gateway and client, and process 1: all that it starts ends with it.
[ $$ = 1 ] || go -C "$(dirname "${BASH_SOURCE[0]}")/../../tools/roots" mod download # for packaging/image, while there is a network
[ $$ = 1 ] || exec unshare --net --pid --mount-proc --kill-child "$0" "$@"
export PATH=$PATH:/usr/sbin:/sbin
work=$(mktemp -d)
mount -t tmpfs lab "$work"
trap 'umount --lazy "$work"; rmdir "$work"' EXIT
trap 'exit 1' INT TERM
ip link set lo up
ip link add lan up address 02:00:00:00:00:01 type bridge
ip address add 10.9.0.1/24 dev lan
hosts=()

# on N COMMAND... runs a command on host N.
on() { nsenter --target "${hosts[$1]}" --net --mount --pid --uts --wdns="$work" -- "${@:2}"; }

# await WHAT COMMAND... waits until the command succeeds.
await() {
	local end=$((SECONDS + 120))
	until "${@:2}" >"$work/last" 2>&1; do
		((SECONDS < end)) || { cat "$work/last"; echo "FAILED: $1"; exit 1; } >&2
		sleep 0.2
	done
	echo "ok: $1"
}

# add_host N starts the host dN at 10.9.0.1N, which has its own processes, /etc, /run and /var.
add_host() {
	unshare --net --uts --pid --mount-proc --kill-child bash -c 'sleep infinity & wait' &
	await "d$1 runs" pgrep --parent $! --exact bash
	hosts[$1]=$(<"$work/last")
	ip link add "d$1" up master lan type veth peer eth0 netns "${hosts[$1]}"
	on "$1" sh -e <<-END
		hostname d$1
		ip link set lo up
		ip link set eth0 up
		ip address add 10.9.0.1$1/24 dev eth0
		ip route add default via 10.9.0.1
		mkdir etc$1 overlay$1
		mount -t overlay -o lowerdir=/etc,upperdir=etc$1,workdir=overlay$1 etc /etc
		for directory in /run /var/lib /var/log /var/cache /dev/shm; do mount -t tmpfs lab \$directory; done
		rm -rf /etc/ipvs-ha
	END
}
