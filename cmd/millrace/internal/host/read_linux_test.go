package host

import (
	"context"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"testing/fstest"
	"time"
)

// files makes a root directory of names and texts.
func files(pairs ...string) fstest.MapFS {
	root := fstest.MapFS{}
	for i := 0; i < len(pairs); i += 2 {
		root[pairs[i]] = &fstest.MapFile{Data: []byte(pairs[i+1])}
	}
	return root
}

func clockOf(t syscall.Timex) func(*syscall.Timex) (int, error) {
	return func(to *syscall.Timex) (int, error) {
		*to = t
		return 0, nil
	}
}

func TestTheClock(t *testing.T) {
	for name, c := range map[string]struct {
		kernel syscall.Timex
		want   Clock
	}{
		"no time service":             {syscall.Timex{Status: 0x40, Maxerror: 16e6, Esterror: 16e6}, Clock{}},
		"chrony without rtcsync":      {syscall.Timex{Status: 0x40, Maxerror: 9000, Esterror: 40}, Clock{Synchronized: true, Off: 40 * time.Microsecond}},
		"chrony, slewing":             {syscall.Timex{Maxerror: 3.1e6, Esterror: 3e6}, Clock{Synchronized: true, Off: 3 * time.Second}},
		"timesyncd before a poll":     {syscall.Timex{Status: 0x2001, Maxerror: 1.1e6, Offset: -2e6}, Clock{Synchronized: true, Off: 2 * time.Millisecond}},
		"a service without estimates": {syscall.Timex{Maxerror: 5000, Esterror: 16e6, Offset: 7}, Clock{Synchronized: true, Off: 7 * time.Microsecond}},
	} {
		if got := (&Machine{adjtimex: clockOf(c.kernel)}).clock(); got != c.want {
			t.Errorf("%s: %+v, want %+v", name, got, c.want)
		}
	}
}

const cgroups = "30 23 0:26 / /sys/fs/cgroup rw - cgroup2 cgroup2 rw\n"

func TestTheLimitsAreThoseOfTheRunningNode(t *testing.T) {
	m := &Machine{root: files(
		"proc/locks", "1: OFDLCK ADVISORY WRITE -1 08:01:77 0 EOF\n2: FLOCK ADVISORY WRITE 41 08:01:78 0 EOF\n3: FLOCK ADVISORY WRITE 42 08:01:77 0 EOF\n",
		"proc/41/limits", "Max open files 1 1 files\n", "proc/self/limits", "Max open files 1024 4096 files\n",
		"proc/42/limits", "Max locked memory 8 8 bytes\nMax open files 1024 1000000 files\n",
		"proc/self/mountinfo", cgroups, "proc/42/cgroup", "0::/node\n", "proc/self/cgroup", "0::/\n",
		"sys/fs/cgroup/node/memory.max", "1024\n", "sys/fs/cgroup/node/memory.swap.max", "0\n", "sys/fs/cgroup/node/cpu.max", "50000 100000\n",
		"proc/meminfo", "MemTotal: 8 kB\nSwapTotal: 2 kB\n", "proc/sys/vm/swappiness", "60\n")}
	if pid := m.lockHolder([]foundDir{{}, {lock: "08:01:77"}}); pid != 42 {
		t.Errorf("process %d holds the lock, want 42", pid)
	}
	var node, shell Readings
	m.readLimits(&node, "42")
	m.readLimits(&shell, "self")
	if node.Descriptors != 1_000_000 || node.MemoryLimit != 1024 || node.Swap != 0 || node.Cores != 0.5 {
		t.Errorf("the node: %+v", node)
	}
	if shell.Descriptors != 4096 || shell.MemoryLimit != 8192 || shell.Swap != 2048 || shell.Swappiness != 60 {
		t.Errorf("the shell: %+v", shell)
	}
}

func TestThrottledAndStolenTime(t *testing.T) {
	at := func(stat, group string) cpuCounters {
		m := &Machine{root: files("proc/stat", stat, "proc/self/mountinfo", cgroups, "proc/self/cgroup", "0::/pod/node\n", "sys/fs/cgroup/pod/cpu.stat", group)}
		return m.cpuCounters("self")
	}
	before := at("cpu 100 0 0 100 0 0 0 900 50 0\n", "nr_periods 1000\nnr_throttled 900\n")
	if throttled, stolen := at("cpu 200 0 0 300 0 0 0 1000 90 0\n", "nr_periods 1030\nnr_throttled 915\n").since(before); throttled != 0.5 || stolen != 0.25 {
		t.Errorf("throttled %v, stolen %v", throttled, stolen)
	}
	if throttled, stolen := at("cpu 100 0 0 100 0 0 0 901 50 0\n", "nr_periods 1001\nnr_throttled 901\n").since(before); throttled > 0.05 || stolen > 0.05 {
		t.Errorf("one event counts as %v and %v", throttled, stolen)
	}
}

func TestDevicesAndInterfaces(t *testing.T) {
	root := files("sys/block/nvme0n1/nvme0n1p2/partition", "2\n", "sys/block/sda/size", "1\n",
		"proc/net/route", "Iface Destination\ndocker0 000011AC\neth0 00000000\n",
		"sys/class/net/eth0/speed", "25000\n", "sys/class/net/eth0/ifindex", "2\n", "sys/class/net/eth0/iflink", "2\n")
	root["sys/dev/block/259:300"] = &fstest.MapFile{Mode: fs.ModeSymlink, Data: []byte("../../block/nvme0n1/nvme0n1p2")}
	root["sys/dev/block/8:0"] = &fstest.MapFile{Mode: fs.ModeSymlink, Data: []byte("../../block/sda")}
	m := &Machine{root: root}
	for dev, want := range map[uint64]string{259<<8 | 1<<20 | 44: "nvme0n1", 8 << 8: "sda", 27: "0:27"} {
		if got := m.device(dev); got != want {
			t.Errorf("device %#x is %s, want %s", dev, got, want)
		}
	}
	if got := m.networkSpeed(); got != 25e9/8 {
		t.Errorf("the network takes %v bytes a second", got)
	}
	root["sys/class/net/eth0/iflink"].Data = []byte("17\n")
	if got := m.networkSpeed(); got != 0 {
		t.Errorf("a veth takes %v bytes a second", got)
	}
}

func TestReadingThisMachine(t *testing.T) {
	a, b := t.TempDir(), t.TempDir()
	lock, err := os.Create(filepath.Join(a, ".lock"))
	if err != nil {
		t.Fatal(err)
	}
	defer lock.Close()
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
		t.Fatal(err)
	}
	m := This()
	m.watchTime, m.syncTime, m.hangTime = time.Minute, time.Millisecond, time.Minute
	dirs := m.findDirs(t.Context(), Node{LogDirs: []string{a, b, a + "/", filepath.Join(b, "missing")}, MetadataDir: a})
	if pid := m.lockHolder(dirs); pid != os.Getpid() && (dirs[0].FileSystem == "ext4" || dirs[0].FileSystem == "xfs") {
		t.Errorf("process %d holds the lock, want %d", pid, os.Getpid())
	}
	for i := range dirs {
		dirs[i].Total, dirs[i].Free = 200<<20, 100<<20 // room for the syncs, and none for the large writes
	}
	got := m.timeDirs(t.Context(), dirs)
	if len(got) != 3 || got[0].FileSystem == "" || got[0].Syncs == 0 || got[0].SyncP99 <= 0 || got[0].WriteSpeed != 0 ||
		got[1].Syncs != 0 || got[1].Fault != "" || got[1].Device != got[0].Device || got[2].Fault != Missing {
		t.Errorf("%+v", got)
	}
	if left, _ := os.ReadDir(a); len(left) != 1 {
		t.Errorf("the directory has %v", left)
	}
}

func TestAHungDirectoryIsLeftBehind(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	hang := make(chan struct{})
	defer close(hang)
	dirs := []foundDir{{}}
	eachWithin(ctx, dirs, time.Second, func(*foundDir) {
		cancel()
		<-hang
	})
	if dirs[0].Fault != Hung || dirs[0].Reason != "1 s" {
		t.Errorf("%+v", dirs[0])
	}
}

// listen accepts connections, and closes them.
func listen(t *testing.T) net.Listener {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			conn.Close()
		}
	}()
	return l
}

func TestConnections(t *testing.T) {
	l := listen(t)
	address := l.Addr().String()
	if p := timeConnections(t.Context(), address, time.Minute); p.Fault != "" || p.Connections != connections || p.Median <= 0 {
		t.Errorf("a peer that listens: %+v", p)
	}
	l.Close()
	if p := timeConnections(t.Context(), address, time.Minute); p.Fault != Refused || p.Median <= 0 {
		t.Errorf("a peer that does not: %+v", p)
	}
	if p := timeConnections(t.Context(), address, -1); p.Fault != Failed || p.Reason != "i/o timeout" {
		t.Errorf("without time: %+v", p)
	}
}
