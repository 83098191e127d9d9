package main

import (
	"fmt"
	"os"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"
)

// usage is a reading of the kernel's counters. Times are in seconds.
type usage struct {
	at                       time.Time
	broker, compiler, kernel threadTimes
	idle                     map[string]float64 // by core
	stolen                   float64            // of the mean core
	diskBusy, writes         float64            // of the mean device
	read, written            float64            // likewise, in MB
}

// threadTimes are the CPU times of threads, by id.
type threadTimes map[int]float64

func (t threadTimes) add(id int) {
	var nanoseconds float64
	if _, err := fmt.Sscan(procFile(id, "schedstat"), &nanoseconds); err == nil {
		t[id] = nanoseconds / 1e9
	}
}

func (t threadTimes) since(before threadTimes) (seconds float64) {
	for id, now := range t {
		seconds += now - before[id]
	}
	return seconds
}

// procFile returns a file about a thread, or nothing if the thread has exited.
func procFile(id int, name string) string {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/task/%[1]d/%s", id, name))
	return string(text)
}

// idsIn lists the processes or threads in a directory of /proc.
func idsIn(b *testing.B, dir string) (ids []int) {
	entries, err := os.ReadDir(dir)
	check(b, err)
	for _, entry := range entries {
		if id, err := strconv.Atoi(entry.Name()); err == nil {
			ids = append(ids, id)
		}
	}
	return ids
}

// ioThread matches the kernel threads that do writeback, journaling, asynchronous fsyncs and deferred network work.
var ioThread = regexp.MustCompile(`^(kworker|jbd2|ksoftirqd)/`)

func (c *contender) usage(b *testing.B) usage {
	u := usage{at: time.Now(), broker: threadTimes{}, compiler: threadTimes{}, kernel: threadTimes{}, idle: idleTimes(b)}
	u.stolen = stolenTime(b)
	for _, device := range c.devices {
		const sectorMB = 512 / 1e6
		stat, n := "/sys/block/"+device+"/stat", float64(len(c.devices))
		u.read += wordOf(b, stat, 2) * sectorMB / n
		u.writes += wordOf(b, stat, 4) / n
		u.written += wordOf(b, stat, 6) * sectorMB / n
		u.diskBusy += wordOf(b, stat, 9) / 1000 / n
	}
	for _, n := range c.nodes {
		for _, id := range idsIn(b, fmt.Sprintf("/proc/%d/task", n.Pid())) {
			if strings.Contains(procFile(id, "comm"), "CompilerThre") {
				u.compiler.add(id)
			} else {
				u.broker.add(id)
			}
		}
	}
	for _, id := range idsIn(b, "/proc") {
		if ioThread.MatchString(procFile(id, "comm")) {
			u.kernel.add(id)
		}
	}
	return u
}

const ticksPerSecond = 100

// stolenTime returns how long the host of a virtual machine has withheld the mean core.
func stolenTime(b *testing.B) float64 {
	const steal = 8
	return wordOf(b, "/proc/stat", steal) / ticksPerSecond / float64(runtime.NumCPU())
}

// idleTimes returns how long each core has been idle. The empty name has the mean of all cores.
func idleTimes(b *testing.B) map[string]float64 {
	text, err := os.ReadFile("/proc/stat")
	check(b, err)
	times := map[string]float64{}
	for line := range strings.Lines(string(text)) {
		if !strings.HasPrefix(line, "cpu") {
			break
		}
		var name string
		var skip, idle, iowait float64
		_, err := fmt.Sscan(line, &name, &skip, &skip, &skip, &idle, &iowait)
		check(b, err)
		times[strings.TrimPrefix(name, "cpu")] = (idle + iowait) / ticksPerSecond
	}
	times[""] /= float64(len(times) - 1)
	return times
}
