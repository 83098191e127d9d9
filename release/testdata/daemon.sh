# Starts a containerd that keeps its files in the current directory. The script that sources this file must be the first process of
# new namespaces for processes and mounts, so that nothing outlives it.
mount -t tmpfs tmpfs /run
cat >containerd.toml <<END
version = 2
root = "$PWD/containerd"
disabled_plugins = ["io.containerd.grpc.v1.cri", "io.containerd.internal.v1.opt"]
END
containerd --config containerd.toml >containerd.log 2>&1 &

await() {
	for _ in $(seq 300); do "$@" >/dev/null 2>&1 && return; sleep 0.2; done
	cat ./*.log
	"$@"
}
await ctr version
