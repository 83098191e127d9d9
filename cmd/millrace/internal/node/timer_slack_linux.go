package node

import (
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	defaultTimerSlack = 50 * time.Microsecond
	timerSlack        = 250 * time.Microsecond
)

// raiseTimerSlack lets the kernel end this process's sleeps a little later (PR_SET_TIMERSLACK). The Go runtime's monitor thread polls every
// 20 µs plus that slack while a system call is in progress, which costs a fifth of the CPU time of a broker at light load.
//
// That thread also takes processors away from blocked system calls. So a process with one processor keeps the default, as does one whose
// slack was set from outside. A failure costs only CPU time.
func raiseTimerSlack() {
	current, err := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0)
	if err != nil || time.Duration(current) != defaultTimerSlack || runtime.GOMAXPROCS(0) == 1 {
		return
	}
	if _, _, errno := syscall.AllThreadsSyscall(unix.SYS_PRCTL, unix.PR_SET_TIMERSLACK, uintptr(timerSlack), 0); errno == 0 {
		return
	}
	// A build with cgo has only this way, which needs CAP_SYS_NICE.
	threads, _ := os.ReadDir("/proc/self/task")
	for _, thread := range threads {
		os.WriteFile(filepath.Join("/proc", thread.Name(), "timerslack_ns"), strconv.AppendInt(nil, timerSlack.Nanoseconds(), 10), 0)
	}
}
