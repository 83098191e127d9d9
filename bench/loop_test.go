package main

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// volumes are ext4 file systems on loop devices, mounted below one directory.
type volumes struct {
	b   *testing.B
	dir string
	// undo takes the shell commands that remove them. Another process runs these in reverse order when the pipe closes. Without it:
	// 1. the benchmark is interrupted, 2. no cleanup runs, 3. the next user of a loop device inherits its limits.
	undo io.Writer
}

func newVolumes(b *testing.B) *volumes {
	dir, err := os.MkdirTemp("", "volumes")
	if err != nil {
		b.Fatal(err)
	}
	var complaints bytes.Buffer
	cleaner := exec.Command("sh", "-c", `trap "" PIPE TERM; tac | sh`)
	cleaner.Env = append(os.Environ(), "DIR="+dir)
	cleaner.Stderr = &complaints
	cleaner.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	undo, err := cleaner.StdinPipe()
	if err == nil {
		err = cleaner.Start()
	}
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() {
		undo.Close()
		if err := cleaner.Wait(); err != nil || complaints.Len() > 0 {
			b.Errorf("remove the volumes in %s: %v\n%s", dir, err, &complaints)
		}
	})
	v := &volumes{b, dir, undo}
	v.atEnd(`rm -r --one-file-system "$DIR"`)
	return v
}

func (v *volumes) atEnd(command string) {
	if _, err := fmt.Fprintln(v.undo, command); err != nil {
		v.b.Fatalf("schedule %q: %v", command, err)
	}
}

// sparseImage creates a file for a loop device, and returns its path.
func (v *volumes) sparseImage(name string, bytes int) string {
	path := filepath.Join(v.dir, name+".img")
	mustRun(v.b, "truncate", fmt.Sprint("--size=", bytes), path)
	return path
}

// writtenImage returns the path of an image whose blocks have all been written once, since the first write of a block is slow on many hosts.
func (v *volumes) writtenImage(name string, bytes int) string {
	path := filepath.Join(v.dir, name+".img")
	if _, err := os.Stat(path); err != nil {
		_, errOut, err := process.Run(10*time.Minute, "dd", "if=/dev/zero", "of="+path, "bs=16M", fmt.Sprint("count=", bytes>>24),
			"oflag=direct", "conv=fsync")
		if err != nil {
			v.b.Fatalf("dd: %v\n%s", err, errOut)
		}
	}
	return path
}

// attach returns the name of a new loop device.
func (v *volumes) attach(backing string) string {
	path := mustRun(v.b, "losetup", "--find", "--show", "--direct-io=on", backing)
	v.atEnd("losetup --detach " + path)
	return filepath.Base(path)
}

// mount formats a device, and returns its empty directory. The inodes are few because all are initialized now, not during a measurement.
func (v *volumes) mount(device, name string) string {
	dir := filepath.Join(v.dir, name)
	mustRun(v.b, "mkfs.ext4", "-q", "-b", "4096", "-N", "100000", "-J", "size=64", "-E", "nodiscard,lazy_itable_init=0,lazy_journal_init=0", "/dev/"+device)
	mustRun(v.b, "mount", "-o", "noatime,X-mount.mkdir", "/dev/"+device, dir)
	v.atEnd(`umount --lazy "$DIR"/` + name)
	// This is the usual readahead. With megabytes of it, each page fault in one of Kafka's sparse index files takes milliseconds.
	readahead := "/sys/block/" + device + "/queue/read_ahead_kb"
	v.set(readahead, "128", mustRun(v.b, "cat", readahead))
	mustRun(v.b, "rmdir", filepath.Join(dir, "lost+found")) // Apache Kafka refuses it in a log directory
	return dir
}

// set changes a setting of the kernel until the volumes are removed.
func (v *volumes) set(file, value, afterwards string) {
	v.atEnd(fmt.Sprintf("echo %s >%s", afterwards, file))
	if err := os.WriteFile(file, []byte(value), 0); err != nil {
		v.b.Fatal(err)
	}
}

// addUnlimited mounts a volume that passes all its I/O and cache flushes to the disk. Linux would let gigabytes of its pages become
// dirty, so that a short round would measure memory. With dirtyBytes, writeback reaches its steady state within a second.
func (v *volumes) addUnlimited(name, image string, dirtyBytes int) (device, dir string) {
	device = v.attach(image)
	dir = v.mount(device, name)
	bdi := "/sys/block/" + device + "/bdi/"
	v.atEnd(fmt.Sprintf("echo 100 >%smax_ratio", bdi))
	check(v.b, os.WriteFile(bdi+"max_bytes", fmt.Append(nil, dirtyBytes), 0))
	v.set(bdi+"min_bytes", fmt.Sprint(dirtyBytes*9/10), "0")
	v.set(bdi+"strict_limit", "1", "0")
	return device, dir
}

// addMemoryGroup returns the directory of a new control group below that of this process. Its limit includes the page cache.
func (v *volumes) addMemoryGroup(name string, bytes int) string {
	_, rest, found := strings.Cut(mustRun(v.b, "cat", "/proc/self/cgroup"), ":memory:")
	if !found {
		v.b.Fatal("this machine has no memory controller of cgroup v1")
	}
	parent, _, _ := strings.Cut(rest, "\n")
	group := filepath.Join("/sys/fs/cgroup/memory", parent, filepath.Base(v.dir)+"-"+name)
	check(v.b, os.Mkdir(group, 0o755))
	v.atEnd("rmdir " + group)
	check(v.b, os.WriteFile(filepath.Join(group, "memory.limit_in_bytes"), fmt.Append(nil, bytes), 0))
	return group
}

// volumeLimits are what a cloud provider sells.
type volumeLimits struct{ bytes, iops, bytesPerSecond int }

const throttle = "/sys/fs/cgroup/blkio/blkio.throttle."

// needsThrottling skips a benchmark unless volumes can be limited. A limit applies to one control group, and ext4 writes its journal in
// the root group. So the nodes must run there too, and cgroup v2 allows no limit on that group.
func needsThrottling(b *testing.B) {
	testrun.Needs(b, "root", os.Geteuid() == 0)
	_, err := os.Stat("/dev/loop-control")
	testrun.Needs(b, "loop devices", err == nil)
	_, err = os.Stat(throttle + "write_iops_device")
	testrun.Needs(b, "the blkio controller", err == nil && strings.Contains(mustRun(b, "cat", "/proc/self/cgroup")+"\n", ":blkio:/\n"))
}

// addLimited mounts a limited volume, and returns the device that counts its I/O. Unlike a cloud volume, it has no network latency, and
// reads have an allowance of their own. The kernel throttles before it merges requests and a provider afterwards, so the limits are on a
// second device below that of the file system.
func (v *volumes) addLimited(name, image string, l volumeLimits) (device string) {
	lower := v.attach(image)
	upper := v.attach("/dev/" + lower)
	for _, device := range []string{lower, upper} { // a completed write is durable, so fsync sends no cache flush
		v.set("/sys/block/"+device+"/queue/write_cache", "write through", "write back")
	}
	v.mount(upper, name)
	id := mustRun(v.b, "cat", "/sys/block/"+lower+"/dev")
	for _, direction := range []string{"read", "write"} {
		v.set(throttle+direction+"_iops_device", fmt.Sprint(id, " ", l.iops), id+" 0")
		v.set(throttle+direction+"_bps_device", fmt.Sprint(id, " ", l.bytesPerSecond), id+" 0")
	}
	return lower
}
