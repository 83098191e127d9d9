package yield

import "syscall"

// yieldThread lets the threads run that wait for this processor. Linux would otherwise keep them waiting for up to a time slice of 3 ms.
func yieldThread() { _, _, _ = syscall.Syscall(syscall.SYS_SCHED_YIELD, 0, 0, 0) }
