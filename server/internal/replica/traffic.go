package replica

import (
	"sync"
	"sync/atomic"
	"time"
)

// Traffic is the average throughput of a replica, in bytes per second.
type Traffic struct {
	// Written is the rate of producers' appends over the last day, and WrittenLately over the last ten minutes. In-sync followers
	// count the records that they replicate.
	Written, WrittenLately float64
	// Read is the rate at which this replica has sent records to consumers over the last ten minutes.
	Read float64
}

// The periods over which traffic is averaged.
const (
	longPeriod  = 24 * time.Hour
	shortPeriod = 10 * time.Minute
)

// trafficMeter turns the byte counters of each replica (Partition.bytesProduced and bytesConsumed) into moving averages. It has no
// timer and stores nothing for an idle replica. The averages are updated only when MeasureTraffic is called.
type trafficMeter struct {
	mu sync.Mutex
	at time.Duration // the time of the last measurement, by the manager's clock
	// busy has the averages of the replicas that have any traffic. The map is immutable once stored.
	busy atomic.Pointer[map[*Partition]Traffic]
}

// last returns the result of the last measurement.
func (t *trafficMeter) last() map[*Partition]Traffic {
	if busy := t.busy.Load(); busy != nil {
		return *busy
	}
	return nil
}

// MeasureTraffic brings the averages up to date. It reads two counters of every replica.
func (m *Manager) MeasureTraffic() {
	t := &m.meter
	t.mu.Lock()
	defer t.mu.Unlock()
	now, before, busy := m.now(), t.last(), map[*Partition]Traffic{}
	for p := range m.topics.replicas() {
		old, was := before[p]
		if !was && p.bytesProduced.Load() == 0 && p.bytesConsumed.Load() == 0 {
			continue
		}
		age := now - time.Duration(p.createdAt)*time.Second
		elapsed, written := min(now-t.at, age), p.bytesProduced.Swap(0)
		traffic := Traffic{
			Written:       average(old.Written, written, elapsed, age, longPeriod),
			WrittenLately: average(old.WrittenLately, written, elapsed, age, shortPeriod),
			Read:          average(old.Read, p.bytesConsumed.Swap(0), elapsed, age, shortPeriod),
		}
		if traffic.Written >= 1 || traffic.WrittenLately >= 1 || traffic.Read >= 1 {
			busy[p] = traffic
		}
	}
	t.at = now
	t.busy.Store(&busy)
}

// minPeriod is the shortest time over which traffic is averaged, so that a burst right after a replica's creation does not count as
// its load.
const minPeriod = time.Minute

// average returns the new value of a moving average, in bytes per second, over the given period. previous is its last value, elapsed
// is the time since that value was computed, and bytes is what was transferred in that time. While age, the age of the replica, is
// below the period, the result is the mean since the replica was created.
func average(previous float64, bytes int64, elapsed, age, period time.Duration) float64 {
	window := max(min(age, period), elapsed)
	kept := previous * (window - elapsed).Seconds()
	if age <= period {
		kept = previous * max(age-elapsed, minPeriod).Seconds() // all bytes up to the previous measurement
	}
	return (kept + float64(bytes)) / max(window, minPeriod).Seconds()
}
