//go:build unix

package testrun

import (
	"syscall"
	"time"
)

// CPU returns the processor time that this process has used. Unlike real time, it does not grow while other processes run.
func CPU() time.Duration {
	var usage syscall.Rusage
	syscall.Getrusage(syscall.RUSAGE_SELF, &usage) // it fails only for invalid arguments
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
