package main

import (
	"io/fs"
	"os"
	"reflect"
	"syscall"
	"time"
	"unsafe"
)

// clockFile is the layout of the file $REHEARSAL_CLOCK, which clock_test.go writes. All processes map it, and so see a step at once.
type clockFile struct {
	seconds [2]int64 // what is added to the wall clock and to the monotonic clock
	steps   [255]struct{ realNanos, wallSeconds int64 }
}

var (
	clock            *clockFile
	ignoredSeconds   [2]int64 // the monotonic clock ignores the steps before the start of the process
	realClockGettime uintptr
	fileInfoMethods  *methodTable
)

// redirectClockGettime replaces the one pointer into the vDSO through which the runtime reads both clocks.
func redirectClockGettime()

func init() {
	name := os.Getenv("REHEARSAL_CLOCK")
	if name == "" {
		return
	}
	file := must(os.Open(name))
	defer file.Close()
	mapped := must(syscall.Mmap(int(file.Fd()), 0, int(unsafe.Sizeof(*clock)), syscall.PROT_READ, syscall.MAP_SHARED))
	clock = (*clockFile)(unsafe.Pointer(&mapped[0]))
	ignoredSeconds[1] = clock.seconds[1]
	redirectClockGettime()
	redirectModTime(must(file.Stat()))
	go func() {
		for range time.Tick(time.Second) { // the kernel sleeps in real time, so a step alone would not wake the scheduler
		}
	}()
}

// interfaceValue and methodTable have the runtime's layout of an fs.FileInfo, whose methods are sorted by name.
type interfaceValue struct {
	methods *methodTable
	value   unsafe.Pointer
}

type methodTable struct {
	header         [3]uintptr
	isDir, modTime uintptr
}

// redirectModTime replaces ModTime for all files of package os. The kernel stamps them with the real time, so each would look old.
func redirectModTime(info fs.FileInfo) {
	fileInfoMethods = (*interfaceValue)(unsafe.Pointer(&info)).methods
	size := uintptr(os.Getpagesize())
	page := uintptr(unsafe.Pointer(&fileInfoMethods.modTime)) &^ (size - 1)
	if _, _, errno := syscall.Syscall(syscall.SYS_MPROTECT, page, size, syscall.PROT_READ|syscall.PROT_WRITE); errno != 0 {
		panic(errno)
	}
	fileInfoMethods.modTime = reflect.ValueOf(modTime).Pointer()
}

// modTime adds the steps that were made before the file was written.
func modTime(receiver unsafe.Pointer) time.Time {
	info := *(*fs.FileInfo)(unsafe.Pointer(&interfaceValue{fileInfoMethods, receiver}))
	written := info.Sys().(*syscall.Stat_t).Mtim.Nano()
	var seconds int64
	for _, step := range &clock.steps {
		if step.realNanos == 0 || step.realNanos > written {
			break
		}
		seconds = step.wallSeconds
	}
	return time.Unix(seconds, written)
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
