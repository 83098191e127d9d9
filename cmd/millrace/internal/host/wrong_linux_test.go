package host

import (
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/fstest"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/system/cgroup"
)

// TestAWrongMachine makes a machine wrong in many ways at once, and then right. It runs only with HOST_FAULTS set to a control group of the
// cpu controller, below which it may create one: HOST_FAULTS=/sys/fs/cgroup. It needs root, e2fsprogs, util-linux and iproute2.
//
// The faults are real where they can be confined to the test: it runs in mount and network namespaces of its own. The kernel's version,
// swap and the clock belong to the whole machine, so their readings are fed.
func TestAWrongMachine(t *testing.T) {
	testrun.NeedsVariable(t, "HOST_FAULTS")
	if os.Getenv("HOST_FAULTS_CONFINED") == "" {
		again := exec.Command("unshare", "--mount", "--net", os.Args[0], "-test.run=^TestAWrongMachine$", "-test.v")
		again.Env = append(os.Environ(), "HOST_FAULTS_CONFINED=yes")
		out, err := again.CombinedOutput()
		if t.Logf("%s", out); err != nil {
			t.Fatal(err)
		}
		return
	}
	run(t, "ip", "link", "set", "lo", "up")
	t.Run("good", goodMachine)
	t.Run("wrong", wrongMachine)
	t.Run("hung", func(t *testing.T) {
		dir := disk(t, "ext4")
		run(t, "fsfreeze", "--freeze", dir)
		defer run(t, "fsfreeze", "--unfreeze", dir)
		wantInOrder(t, examine(t, fitMachine(), Node{LogDirs: []string{dir}}), "error disk: "+dir+" did not answer within 11 s")
	})
}

// fitMachine is this machine, with those readings fed that a test cannot make right: stolen time, swap, the clock and the hard limit of files.
func fitMachine() *Machine {
	m := This()
	m.adjtimex = clockOf(syscall.Timex{Maxerror: 5000})
	m.root = fed{m.root, files("proc/stat", "", "proc/meminfo", "MemTotal: 8388608 kB\n", "proc/self/limits", "Max open files 1024 524288 files\n")}
	return m
}

func goodMachine(t *testing.T) {
	node := Node{LogDirs: []string{disk(t, "ext4"), disk(t, "xfs")}, MemoryBudget: 1 << 30, Peers: []string{listen(t).Addr().String()}}
	if got := examine(t, fitMachine(), node); got != "" {
		t.Errorf("a good machine has\n%s", got)
	}
	if left, _ := filepath.Glob(node.LogDirs[1] + "/*"); len(left) > 0 {
		t.Errorf("files are left: %v", left)
	}
}

func wrongMachine(t *testing.T) {
	memory, full, readOnly, slow, old := mount(t, "-t", "tmpfs", "-o", "size=64m", "tmpfs"), disk(t, "ext4"), disk(t, "ext4"), disk(t, "ext4"), disk(t, "ext2")
	exec.Command("fallocate", "--length", "1G", filepath.Join(full, "filler")).Run() // it takes what there is, and fails
	run(t, "mount", "-o", "remount,ro", readOnly)
	beside := filepath.Join(slow, "beside")
	run(t, "mkdir", beside)
	stutter(t, slow)

	// The node is a busy process that holds the lock of a directory, with a CPU quota and few descriptors.
	group := filepath.Join(os.Getenv("HOST_FAULTS"), "millrace-host-"+strconv.Itoa(os.Getpid()))
	run(t, "mkdir", group)
	t.Cleanup(func() { run(t, "rmdir", group) })
	run(t, "sh", "-c", "if [ -e $0/cpu.max ]; then echo 1000 100000 > $0/cpu.max; else echo 1000 > $0/cpu.cfs_quota_us; fi", group)
	background(t, "ulimit -n 1024; echo $$ > $1/cgroup.procs; exec flock --no-fork $0/.lock sh -c 'while :; do :; done'", memory, group)
	for This().lockHolder(This().findDirs(t.Context(), Node{LogDirs: []string{memory}})) == 0 {
		time.Sleep(50 * time.Millisecond)
	}

	run(t, "tc", "qdisc", "add", "dev", "lo", "root", "tbf", "rate", "100kbit", "burst", "100", "latency", "1s") // 6 ms for each packet
	t.Cleanup(func() { run(t, "tc", "qdisc", "del", "dev", "lo", "root") })
	far := listen(t).Addr().String()

	m := This()
	budget := cgroup.MemoryLimit(m.root, "self")
	m.adjtimex = clockOf(syscall.Timex{Status: 0x40, Maxerror: 16e6})
	swap := files("proc/stat", "", "proc/sys/kernel/osrelease", "3.10.0\n", "proc/sys/vm/swappiness", "60\n",
		"proc/meminfo", fmt.Sprintf("MemTotal: %d kB\nSwapTotal: 1048576 kB\n", budget>>10))
	m.root = fed{m.root, swap}
	wantInOrder(t, examine(t, m, Node{LogDirs: []string{old, slow, beside, readOnly, full, memory}, MemoryBudget: budget, Peers: []string{far}}),
		"error disk: "+memory+" is on tmpfs",
		"error disk: "+readOnly+" cannot be written to: read-only file system",
		"error disk: "+full+" has ",
		"error memory: memory.budget.bytes is",
		"error kernel: Linux 3.10.0",
		"error disk: "+slow+": fsync takes",
		"error cpu: a CPU quota throttled the node",
		"warning memory: swap is on",
		"warning network: "+far+" has a round-trip time of ",
		"warning descriptors: the node may open 1,024 files",
		"warning clock: the clock is not synchronized",
		"warning disk: "+old+" is on ext2",
		"warning disk: "+slow+" and "+beside+" are on one device")
}

// examine reads and judges a machine, and returns its faults.
func examine(t *testing.T, m *Machine, node Node) string {
	began := time.Now()
	r, err := m.Read(t.Context(), node)
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("after %v:", time.Since(began))
	for _, f := range Evaluate(r) {
		t.Logf("%-8s %-11s %s", f.Level, f.About, f.Text)
	}
	return faults(r)
}

// fed is a root directory in which some files are replaced.
type fed struct {
	fs.FS
	files fstest.MapFS
}

func (f fed) Open(name string) (fs.File, error) {
	if f.files[name] != nil {
		return f.files.Open(name)
	}
	return f.FS.Open(name)
}

func (f fed) ReadLink(name string) (string, error)   { return fs.ReadLink(f.FS, name) }
func (f fed) Lstat(name string) (fs.FileInfo, error) { return fs.Lstat(f.FS, name) }

func run(t *testing.T, words ...string) {
	t.Helper()
	if out, err := exec.Command(words[0], words[1:]...).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", strings.Join(words, " "), err, out)
	}
}

// stutter freezes a file system for 0.4 s again and again, until the test ends.
func stutter(t *testing.T, dir string) {
	const freeze, thaw = 0xc0045877, 0xc0045878 // FIFREEZE, FITHAW
	f, err := os.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	var freezing sync.WaitGroup
	t.Cleanup(freezing.Wait)
	freezing.Go(func() {
		defer f.Close()
		for t.Context().Err() == nil {
			syscall.Syscall(syscall.SYS_IOCTL, f.Fd(), freeze, 0)
			time.Sleep(400 * time.Millisecond)
			syscall.Syscall(syscall.SYS_IOCTL, f.Fd(), thaw, 0)
			time.Sleep(2 * time.Millisecond)
		}
	})
}

// background runs a script until the test ends.
func background(t *testing.T, script string, args ...string) {
	cmd := exec.Command("sh", append([]string{"-c", script}, args...)...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
		cmd.Wait()
	})
}

func mount(t *testing.T, what ...string) string {
	dir := t.TempDir()
	run(t, append(append([]string{"mount"}, what...), dir)...)
	t.Cleanup(func() { run(t, "umount", "--lazy", dir) })
	return dir
}

// disk mounts a new file system on a loop device. Its image is in memory, so that the machine's other work does not slow its syncs.
func disk(t *testing.T, kind string) string {
	image := filepath.Join(mount(t, "-t", "tmpfs", "tmpfs"), "image")
	run(t, "truncate", "--size", map[string]string{"ext2": "64M", "ext4": "64M", "xfs": "320M"}[kind], image)
	run(t, "mkfs."+kind, "-q", image)
	return mount(t, "-t", kind, "-o", "loop", image)
}
