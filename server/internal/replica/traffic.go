package replica

import (
	"sync"
	"sync/atomic"
	"time"
)

// Traffic is how many bytes a second pass through a replica.
type Traffic struct {
	// Written is what producers appended in the last day, WrittenLately in the last ten minutes. Followers in sync count it, too.
	Written, WrittenLately float64
	// Read is what this replica sent to consumers in the last ten minutes.
	Read float64
}

// The periods over which traffic is averaged.
const (
	longPeriod  = 24 * time.Hour
	shortPeriod = 10 * time.Minute
)

// trafficMeter turns the two counters of each replica into moving averages. It has no timer, and keeps nothing for an idle replica: the averages
// move when they are asked for.
type trafficMeter struct {
	mu sync.Mutex
	at time.Duration // of the last measurement, by the manager's clock
	// busy is not changed once stored.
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
		if !was && p.written.Load() == 0 && p.served.Load() == 0 {
			continue
		}
		age := now - time.Duration(p.createdAt)*time.Second
		since, written := min(now-t.at, age), p.written.Swap(0)
		traffic := Traffic{
			Written:       average(old.Written, written, since, age, longPeriod),
			WrittenLately: average(old.WrittenLately, written, since, age, shortPeriod),
			Read:          average(old.Read, p.served.Swap(0), since, age, shortPeriod),
		}
		if traffic.Written >= 1 || traffic.WrittenLately >= 1 || traffic.Read >= 1 {
			busy[p] = traffic
		}
	}
	t.at = now
	t.busy.Store(&busy)
}

// minPeriod is the shortest time over which traffic is averaged: a burst right after the birth of a replica is not its load.
const minPeriod = time.Minute

// average returns the rate over a period, of which the last part, since, had so many bytes. While the replica is younger than the period,
// it is the mean since its birth.
func average(old float64, bytes int64, since, age, period time.Duration) float64 {
	window := max(min(age, period), since)
	kept := old * (window - since).Seconds()
	if age <= period {
		kept = old * max(age-since, minPeriod).Seconds() // all bytes before
	}
	return (kept + float64(bytes)) / max(window, minPeriod).Seconds()
}
