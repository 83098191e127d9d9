//go:build !unix

package testrun

import "time"

var started = time.Now()

// CPU returns the real time since the process started, because this system has no getrusage.
func CPU() time.Duration { return time.Since(started) }
