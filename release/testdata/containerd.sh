#!/bin/sh
# containerd.sh ARCHIVE IMAGE LOGIN: runs an image in a containerd of its own, which keeps its files in the current directory.
# This is the first process of new namespaces for processes and mounts, so nothing outlives it.
set -eu
archive=$1 image=$2 login=$3
. "$(dirname "$0")/daemon.sh"

millrace() { ctr tasks exec --exec-id "$(date +%N)" node millrace "$@"; }
start() {
	ctr run --detach --read-only --cgroup "" --log-uri "file://$PWD/node.log" --mount "type=bind,src=$PWD/data,dst=/data,options=rbind:rw" "$1" node
	await millrace topic create orders --if-not-exists
}
stop() {
	ctr tasks kill node
	await ctr tasks delete node
	ctr containers delete node
}

install -d -o 10001 -g 10001 data
ctr images pull --plain-http --user "$login" "$image" >/dev/null
start "$image"
echo "user: $(ps -o uid= -p "$(ctr tasks list | awk '$1 == "node" {print $2}')" | xargs)"
millrace version
await millrace produce orders /etc/group
stop

ctr images delete --sync "$image"
ctr images import --base-name registry.example.com/millrace "$archive"
start registry.example.com/millrace:1.4.0
await millrace consume orders
echo "kept: $(millrace consume orders | sort | xargs)"
stop
