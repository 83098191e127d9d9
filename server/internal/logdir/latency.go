package logdir

import (
	"sync/atomic"
	"time"
)

// latencyBounds are the upper bounds of the buckets of a Latency.
var latencyBounds = [...]time.Duration{
	time.Millisecond, 2500 * time.Microsecond, 5 * time.Millisecond, 10 * time.Millisecond, 25 * time.Millisecond, 50 * time.Millisecond,
	100 * time.Millisecond, 250 * time.Millisecond, 500 * time.Millisecond, time.Second, 2500 * time.Millisecond, 10 * time.Second,
}

// latency is a histogram of durations that is updated without a lock.
type latency struct {
	buckets [len(latencyBounds)]atomic.Uint64 // not cumulative
	count   atomic.Uint64
	total   atomic.Int64
}

func (l *latency) observe(took time.Duration) {
	for i, bound := range latencyBounds {
		if took <= bound {
			l.buckets[i].Add(1)
			break
		}
	}
	l.count.Add(1)
	l.total.Add(int64(took))
}

// Latency is a snapshot of a histogram of durations, in the form that Prometheus uses.
type Latency struct {
	Count   uint64
	Seconds float64
	Buckets map[float64]uint64 // upper bound in seconds -> how many took no longer
}

func (l *latency) read() Latency {
	r := Latency{Count: l.count.Load(), Seconds: time.Duration(l.total.Load()).Seconds(), Buckets: make(map[float64]uint64, len(latencyBounds))}
	sum := uint64(0)
	for i, bound := range latencyBounds {
		sum += l.buckets[i].Load()
		r.Buckets[bound.Seconds()] = sum
	}
	r.Count = max(r.Count, sum)
	return r
}
