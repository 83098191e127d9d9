package cgroup

import (
	"math"
	"testing"
	"testing/fstest"
)

// TestMemoryLimit: the least limit on the way from the process's cgroup to the root holds, in both versions, on the host and in a
// container.
func TestMemoryLimit(t *testing.T) {
	const meminfo = "MemTotal:        8000000 kB\nMemFree:         1000000 kB\n"
	const machine, unlimited = 8000000 << 10, "9223372036854771712\n"
	mount1 := func(root string) string {
		return "30 24 0:27 / /sys/fs/cgroup/cpu rw - cgroup cgroup rw,cpu\n33 24 0:30 " + root + " /sys/fs/cgroup/memory rw,nosuid shared:9 - cgroup cgroup rw,memory\n"
	}
	const mount2 = "30 23 0:26 / /sys/fs/cgroup rw,nosuid shared:4 - cgroup2 cgroup2 rw,nsdelegate\n"
	for name, test := range map[string]struct {
		files map[string]string
		want  int64
	}{
		"no cgroups": {map[string]string{}, machine},
		"version 2, systemd's MemoryMax": {map[string]string{
			"proc/self/cgroup": "0::/system.slice/millrace.service\n", "proc/self/mountinfo": mount2,
			"sys/fs/cgroup/system.slice/millrace.service/memory.max": "268435456\n", "sys/fs/cgroup/system.slice/memory.max": "max\n",
		}, 256 << 20},
		"version 2, of a slice above": {map[string]string{
			"proc/self/cgroup": "0::/system.slice/millrace.service\n", "proc/self/mountinfo": mount2,
			"sys/fs/cgroup/system.slice/millrace.service/memory.max": "268435456\n", "sys/fs/cgroup/system.slice/memory.max": "134217728\n",
		}, 128 << 20},
		"version 2, systemd's MemoryHigh": {map[string]string{
			"proc/self/cgroup": "0::/\n", "proc/self/mountinfo": mount2,
			"sys/fs/cgroup/memory.max": "268435456\n", "sys/fs/cgroup/memory.high": "134217728\n",
		}, 128 << 20},
		"version 2, a container": {map[string]string{
			"proc/self/cgroup": "0::/\n", "proc/self/mountinfo": mount2, "sys/fs/cgroup/memory.max": "268435456\n",
		}, 256 << 20},
		"version 1": {map[string]string{
			"proc/self/cgroup": "4:memory:/process/2bc9\n1:cpu:/\n0::/\n", "proc/self/mountinfo": mount1("/"),
			"sys/fs/cgroup/memory/process/2bc9/memory.limit_in_bytes": "268435456\n",
			"sys/fs/cgroup/memory/process/memory.limit_in_bytes":      unlimited, "sys/fs/cgroup/memory/memory.limit_in_bytes": unlimited,
		}, 256 << 20},
		"version 1, a container that sees the host's path": {map[string]string{
			"proc/self/cgroup": "4:memory:/docker/2bc9\n", "proc/self/mountinfo": mount1("/docker/2bc9"),
			"sys/fs/cgroup/memory/memory.limit_in_bytes": "268435456\n",
		}, 256 << 20},
		"version 1, no limit": {map[string]string{
			"proc/self/cgroup": "4:memory:/\n", "proc/self/mountinfo": mount1("/"), "sys/fs/cgroup/memory/memory.limit_in_bytes": unlimited,
		}, machine},
	} {
		root := fstest.MapFS{"proc/meminfo": {Data: []byte(meminfo)}}
		for file, text := range test.files {
			root[file] = &fstest.MapFile{Data: []byte(text)}
		}
		if got := MemoryLimit(root, "self"); got != test.want {
			t.Errorf("%s: %d, want %d", name, got, test.want)
		}
	}
}

func TestCPULimitOfAnotherProcess(t *testing.T) {
	root := fstest.MapFS{}
	for file, text := range map[string]string{
		"proc/self/mountinfo": "30 24 0:27 / /v1 rw - cgroup cgroup rw,cpu,cpuacct\n31 24 0:28 / /v2 rw - cgroup2 cgroup2 rw\n",
		"proc/self/cgroup":    "1:cpu,cpuacct:/\n0::/\n", "v1/cpu.cfs_quota_us": "-1\n", "v1/cpu.cfs_period_us": "100000\n",
		"proc/1/cgroup": "1:cpu,cpuacct:/a\n", "v1/a/cpu.cfs_quota_us": "50000\n", "v1/a/cpu.cfs_period_us": "100000\n",
		"proc/2/cgroup": "0::/pod/node\n", "v2/pod/node/cpu.max": "max 100000\n", "v2/pod/cpu.max": "250000 100000\n",
	} {
		root[file] = &fstest.MapFile{Data: []byte(text)}
	}
	for process, want := range map[string]float64{"self": math.Inf(1), "1": 0.5, "2": 2.5} {
		if got := CPULimit(root, process); got != want {
			t.Errorf("process %s may use %v cores, want %v", process, got, want)
		}
	}
}
