// Package cgroup tells a process the limits that Linux's control groups set for it.
//
// The limit of any group on the way from the process's own to the root holds. /proc/PID/cgroup has the path of its own,
// /proc/self/mountinfo where a hierarchy is mounted, and which part of it:
//
//	/proc/PID/cgroup       4:memory:/system.slice/millrace.service            version 1
//	                       0::/system.slice/millrace.service                  version 2
//	/proc/self/mountinfo   33 24 0:30 /ROOT /sys/fs/cgroup/memory rw - cgroup cgroup rw,memory
//
// The functions take the root directory of the file system, and the process as /proc names it: its id, or "self".
package cgroup

import (
	"io/fs"
	"math"
	"path"
	"slices"
	"strconv"
	"strings"
)

// Dirs returns the directories of the groups that can limit a process by a controller, such as memory or cpu. Within a hierarchy
// the process's own group comes first.
func Dirs(root fs.FS, process, controller string) (dirs []string) {
	var own1, own2 string // the process's group in either version; "" for none
	for line := range strings.Lines(text(root, "proc/"+process+"/cgroup")) {
		parts := strings.SplitN(strings.TrimSuffix(line, "\n"), ":", 3)
		switch {
		case len(parts) < 3:
		case parts[0] == "0" && parts[1] == "":
			own2 = parts[2]
		case slices.Contains(strings.Split(parts[1], ","), controller):
			own1 = parts[2]
		}
	}
	for line := range strings.Lines(text(root, "proc/self/mountinfo")) {
		mount, kind, _ := strings.Cut(line, " - ")
		fields, kinds := strings.Fields(mount), strings.Fields(kind)
		switch {
		case len(fields) < 5 || len(kinds) < 3:
		case kinds[0] == "cgroup2" && own2 != "":
			dirs = append(dirs, upwards(fields[4], fields[3], own2)...)
		case kinds[0] == "cgroup" && own1 != "" && slices.Contains(strings.Split(kinds[2], ","), controller):
			dirs = append(dirs, upwards(fields[4], fields[3], own1)...)
		}
	}
	return dirs
}

// upwards lists the groups from own up to where the hierarchy is mounted. In a container own may be a path of the host, of which the
// mount shows the part below top.
func upwards(mount, top, own string) (dirs []string) {
	if rest, below := strings.CutPrefix(own, strings.TrimSuffix(top, "/")); below && (rest == "" || rest[0] == '/') {
		own = rest
	}
	for at := path.Clean("/" + own); ; at = path.Dir(at) {
		dirs = append(dirs, path.Join(mount, at)[1:])
		if at == "/" {
			return dirs
		}
	}
}

// MemoryLimit returns how many bytes a process may use: the machine's memory, or less where a group limits it. It returns
// math.MaxInt64 if neither is known.
func MemoryLimit(root fs.FS, process string) int64 {
	limit := GroupMemoryLimit(root, process)
	if kib := Field(root, "proc/meminfo", "MemTotal:"); kib > 0 {
		limit = min(limit, kib<<10)
	}
	return limit
}

// GroupMemoryLimit returns the lowest memory limit of a process's groups, such as a container's, or math.MaxInt64 if none has one.
// memory.high counts as a limit, because the kernel throttles a process above it.
func GroupMemoryLimit(root fs.FS, process string) int64 {
	limit := int64(math.MaxInt64)
	for _, dir := range Dirs(root, process, "memory") {
		for _, file := range []string{"memory.max", "memory.high", "memory.limit_in_bytes"} {
			// "max", or a number near the greatest, means none. The root of a hierarchy has no such file.
			if n := Number(root, path.Join(dir, file)); n > 0 && n < 1<<62 {
				limit = min(limit, n)
			}
		}
	}
	return limit
}

// CPULimit returns how many cores a process may keep busy, or +Inf if no group has a quota.
func CPULimit(root fs.FS, process string) float64 {
	limit := math.Inf(1)
	for _, dir := range Dirs(root, process, "cpu") {
		quota, period := Number(root, dir+"/cpu.cfs_quota_us"), Number(root, dir+"/cpu.cfs_period_us")
		if both := strings.Fields(text(root, dir+"/cpu.max")); len(both) == 2 {
			quota, period = number(both[0]), number(both[1])
		}
		if quota > 0 && period > 0 {
			limit = min(limit, float64(quota)/float64(period))
		}
	}
	return limit
}

// Number reads a file of the kernel that holds one number. It returns -1 if the file is missing or holds something else.
func Number(root fs.FS, file string) int64 { return number(strings.TrimSpace(text(root, file))) }

// Field reads the number that follows a key in a file such as cpu.stat or meminfo. It returns -1 if there is none.
func Field(root fs.FS, file, key string) int64 {
	for line := range strings.Lines(text(root, file)) {
		if fields := strings.Fields(line); len(fields) >= 2 && fields[0] == key {
			return number(fields[1])
		}
	}
	return -1
}

func number(word string) int64 {
	n, err := strconv.ParseInt(word, 10, 64)
	if err != nil {
		return -1
	}
	return n
}

// text returns the content of a file, or "" if it cannot be read.
func text(root fs.FS, name string) string {
	b, _ := fs.ReadFile(root, name)
	return string(b)
}
