package amount

import (
	"math"
	"time"
)

// Duration returns n times a unit. Users write the largest number for "never", so a result beyond 292 years stays at the longest duration.
func Duration(n int64, unit time.Duration) time.Duration {
	limit := math.MaxInt64 / int64(unit)
	return time.Duration(max(-limit, min(n, limit))) * unit
}

// Millis is Duration for a number of milliseconds.
func Millis(n int64) time.Duration { return Duration(n, time.Millisecond) }
