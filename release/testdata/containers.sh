# Runs the image millrace-kafka as Compose would: each container has a host name and an address on one bridge. The script that sources
# this file sets $archive, and needs a new network namespace beside those that daemon.sh asks for.
. "$(dirname "${BASH_SOURCE[0]}")/daemon.sh"
ctr images import --base-name registry.example.com/millrace-kafka "$archive" >/dev/null
image=$(ctr images list --quiet | grep '^registry.*millrace-kafka:' | grep bitnami)
image=${image%-bitnami}
ip link set lo up
ip link add name bridge0 address 02:00:00:00:00:fe type bridge
ip address add 192.0.2.1/24 dev bridge0
ip link set bridge0 up
echo '127.0.0.1 localhost' >hosts

fail() {
	echo "FAILED: $*"
	tail -n 15 ./*.out
	exit 1
}

# host NAME...: gives each name its namespaces and its address, once.
host() {
	local name n
	for name; do
		[ ! -e "/run/netns/$name" ] || continue
		n=$(($(wc -l <hosts) + 1))
		echo "192.0.2.$n $name" >>hosts
		ip netns add "$name"
		ip link add name "veth$n" master bridge0 up type veth peer name eth0 netns "$name"
		printf '%s\n' 'link set lo up' "address add 192.0.2.$n/24 dev eth0" 'link set eth0 up' | ip -n "$name" -batch -
		touch "/run/uts-$name"
		unshare --uts="/run/uts-$name" hostname "$name"
	done
}

# container HOW NAME [OPTION...] [-- COMMAND...]: an option is VARIABLE=VALUE, DIRECTORY:MOUNT-POINT or @FILE of variables.
# $tag selects another tag.
container() {
	local how=$1 name=$2 options=()
	shift 2
	host "$name"
	for (( ; $#; )); do
		case $1 in
		--) shift; break ;;
		@*) options+=(--env-file "${1#@}") ;;
		*=*) options+=(--env "$1") ;;
		*) options+=(--mount "type=bind,src=$PWD/${1%%:*},dst=${1#*:},options=rbind:rw") ;;
		esac
		shift
	done
	ctr run $how --cgroup "" --with-ns "network:/run/netns/$name" --with-ns "uts:/run/uts-$name" \
		--mount "type=bind,src=$PWD/hosts,dst=/etc/hosts,options=rbind:ro" "${options[@]}" "$image${tag:-}" "$name" "$@"
}
start() { : >"$1.out" && container "--detach --log-uri file://$PWD/$1.out" "$@"; }
job() { container --rm job "$@" </dev/null; }
inside() { ctr tasks exec --exec-id "$RANDOM$RANDOM" "$@" </dev/null; }
pid() { ctr tasks list | awk -v name="$1" '$1 == name {print $2}'; }
volume() { install -d -o "${2:-1000}" -g 0 "$1"; }
printed() { await grep -q "$2" "$1.out" || fail "$1 has not printed: $2"; }
serving() { local name; for name; do printed "$name" 'Kafka Server started'; done; }
ended() { ctr tasks list | grep -q "^$1 .*STOPPED"; }

# remove NAME...: kills containers. stop NAME: sends SIGTERM, and wants the exit code 0.
remove() {
	local name
	for name; do
		ctr tasks delete --force "$name" >/dev/null 2>&1 || true
		ctr containers delete "$name"
	done
}
stop() {
	ctr tasks kill "$1"
	await ended "$1"
	ctr tasks delete "$1" || fail "$1 has ended with an error"
	ctr containers delete "$1"
}

# round_trip NAME ADDRESS: creates a topic, produces, and consumes in a group, with the tools inside a container.
round_trip() {
	inside "$1" bash -ec 'at="--bootstrap-server $0 --topic orders"
		kafka-topics $at --create --if-not-exists >/dev/null
		echo tea | kafka-console-producer $at
		kafka-console-consumer $at --group g$RANDOM --from-beginning --max-messages 1 --timeout-ms 60000 2>/dev/null' "$2" |
		grep -x tea >/dev/null || fail "no round trip through $2 in $1"
}
