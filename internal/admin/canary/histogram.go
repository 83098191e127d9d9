package canary

import (
	"math"
	"time"
)

const (
	firstBound = 125 * time.Microsecond
	// bucketsPerDoubling makes a percentile at most 4.5 % too high.
	bucketsPerDoubling = 16
	// boundedBuckets reach 131 s. One more bucket takes all longer times.
	boundedBuckets = 20*bucketsPerDoubling + 1
)

// histogram counts latencies in buckets whose bounds grow exponentially.
type histogram struct {
	buckets [boundedBuckets + 1]int64
	count   int64
	seconds float64 // the sum
	max     time.Duration
}

func upperBound(bucket int) time.Duration {
	return time.Duration(float64(firstBound) * math.Exp2(float64(bucket)/bucketsPerDoubling))
}

func (h *histogram) add(d time.Duration) {
	bucket := math.Ceil(math.Log2(float64(max(d, firstBound))/float64(firstBound)) * bucketsPerDoubling)
	h.buckets[min(int(bucket), boundedBuckets)]++
	h.count++
	h.seconds += d.Seconds()
	h.max = max(h.max, d)
}

func (h *histogram) quantile(q float64) time.Duration {
	rank := int64(math.Ceil(q * float64(h.count)))
	for bucket, n := range h.buckets[:boundedBuckets] {
		rank -= n
		if rank <= 0 {
			return min(upperBound(bucket), h.max)
		}
	}
	return h.max
}
