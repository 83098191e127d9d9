package host

import (
	"context"
	"io/fs"
	"os"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/millrace-io/millrace/internal/system/cgroup"
)

// Machine is what the readings are taken from.
type Machine struct {
	root     fs.FS // for /proc and /sys
	adjtimex func(*syscall.Timex) (state int, err error)

	watchTime time.Duration // for which the processors are watched
	syncTime  time.Duration // for which syncs, or connections, are timed at most
	hangTime  time.Duration // after which a directory counts as hung
}

// This returns the machine that the process runs on.
func This() *Machine {
	return &Machine{root: os.DirFS("/"), adjtimex: syscall.Adjtimex, watchTime: 3 * time.Second, syncTime: 5 * time.Second, hangTime: 11 * time.Second}
}

// Read measures the machine. It fails only when the context ends.
func (m *Machine) Read(ctx context.Context, node Node) (*Readings, error) {
	r := &Readings{Kernel: strings.TrimSpace(m.text("proc/sys/kernel/osrelease")), MemoryBudget: node.MemoryBudget, Clock: m.clock(),
		NetworkSpeed: m.networkSpeed(), Peers: make([]Peer, len(node.Peers))}
	var dialling sync.WaitGroup
	for i, address := range node.Peers {
		dialling.Go(func() { r.Peers[i] = timeConnections(ctx, address, m.syncTime) })
	}

	// The processors are watched before the disks are timed, because the timing itself could use up a CPU quota.
	watch, cancel := context.WithTimeout(ctx, m.watchTime)
	defer cancel()
	dirs := m.findDirs(watch, node)
	process := "self"
	if r.NodePID = m.lockHolder(dirs); r.NodePID != 0 {
		process = strconv.Itoa(r.NodePID)
	}
	m.readLimits(r, process)
	before := m.cpuCounters(process)
	<-watch.Done()
	r.Throttled, r.Stolen = m.cpuCounters(process).since(before)

	r.Dirs = m.timeDirs(ctx, dirs)
	dialling.Wait()
	return r, ctx.Err()
}

// text returns a file of the kernel, or "" if it cannot be read.
func (m *Machine) text(name string) string {
	b, _ := fs.ReadFile(m.root, name)
	return string(b)
}

// rows returns the words of each line of a file that has at least minFields.
func (m *Machine) rows(name string, minFields int) (rows [][]string) {
	for line := range strings.Lines(m.text(name)) {
		if words := strings.Fields(line); len(words) >= minFields {
			rows = append(rows, words)
		}
	}
	return rows
}

func (m *Machine) readLimits(r *Readings, process string) {
	for _, row := range m.rows("proc/"+process+"/limits", 5) {
		if row[1] == "open" { // Max open files SOFT HARD. A Go program raises its soft limit to the hard one when it starts.
			r.Descriptors, _ = strconv.ParseInt(row[4], 10, 64)
		}
	}
	r.MemoryLimit = cgroup.MemoryLimit(m.root, process)
	r.Cores = min(float64(runtime.NumCPU()), cgroup.CPULimit(m.root, process))
	r.Swap = max(0, cgroup.Field(m.root, "proc/meminfo", "SwapTotal:")) << 10
	r.Swappiness = cgroup.Number(m.root, "proc/sys/vm/swappiness")
	own := true
	for _, dir := range cgroup.Dirs(m.root, process, "memory") {
		if limit := cgroup.Number(m.root, dir+"/memory.swap.max"); limit >= 0 {
			r.Swap = min(r.Swap, limit)
		}
		if n := cgroup.Number(m.root, dir+"/memory.swappiness"); n >= 0 && own { // version 1 has a value for each group
			r.Swappiness, own = n, false
		}
	}
}

// cpuCounters are cumulative counters of CPU time.
type cpuCounters struct {
	ticks, stolen int64
	groups        map[string]periods // by directory
}

type periods struct{ all, throttled int64 }

func (m *Machine) cpuCounters(process string) cpuCounters {
	c := cpuCounters{groups: make(map[string]periods)}
	if rows := m.rows("proc/stat", 9); len(rows) > 0 && rows[0][0] == "cpu" {
		for _, word := range rows[0][1:9] { // from user to steal; the guests that follow are part of user
			c.stolen, _ = strconv.ParseInt(word, 10, 64)
			c.ticks += c.stolen
		}
	}
	for _, dir := range cgroup.Dirs(m.root, process, "cpu") {
		c.groups[dir] = periods{cgroup.Field(m.root, dir+"/cpu.stat", "nr_periods"), cgroup.Field(m.root, dir+"/cpu.stat", "nr_throttled")}
	}
	return c
}

// These keep one event in a small sample from counting as a large share. The kernel counts only the periods in which a group ran.
const minPeriods, minTicks = 20, 100

func (c cpuCounters) since(before cpuCounters) (throttled, stolen float64) {
	for dir, now := range c.groups {
		if then, ok := before.groups[dir]; ok {
			throttled = max(throttled, float64(now.throttled-then.throttled)/float64(max(now.all-then.all, minPeriods)))
		}
	}
	return throttled, float64(c.stolen-before.stolen) / float64(max(c.ticks-before.ticks, minTicks))
}

// clock reads the kernel's estimates. A time service keeps the maximum error below 16 s, whereas some services leave the flag STA_UNSYNC
// set. The maximum error is no measure of the offset: it grows by a second between two polls of systemd-timesyncd.
func (m *Machine) clock() Clock {
	const unknown, nanoseconds = 16 * time.Second, 0x2000 // NTP_PHASE_LIMIT, STA_NANO
	var t syscall.Timex                                   // without modes, the call changes nothing
	if _, err := m.adjtimex(&t); err != nil {
		return Clock{Unread: err.Error()}
	}
	maxError, estimated := time.Duration(t.Maxerror)*time.Microsecond, time.Duration(t.Esterror)*time.Microsecond
	if maxError >= unknown {
		return Clock{}
	}
	off := time.Duration(t.Offset).Abs()
	if t.Status&nanoseconds == 0 {
		off *= time.Microsecond
	}
	if estimated <= maxError { // else the service does not set it
		off = max(off, estimated)
	}
	return Clock{Synchronized: true, Off: off}
}

// networkSpeed returns the bytes per second of the interface that has the default route, or 0.
func (m *Machine) networkSpeed() float64 {
	for _, row := range m.rows("proc/net/route", 2) {
		// A container's veth claims 10 Gbit/s whatever lies behind it. Its iflink is its other end, whereas a real interface names itself.
		dir := "sys/class/net/" + row[0]
		if row[1] == "00000000" && m.text(dir+"/iflink") == m.text(dir+"/ifindex") {
			return float64(max(0, cgroup.Number(m.root, dir+"/speed"))) * 1e6 / 8
		}
	}
	return 0
}
