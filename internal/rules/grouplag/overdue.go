package grouplag

import (
	"strconv"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
)

const (
	// maxWait is how long a record may wait for a group whose commits are frequent.
	maxWait = 10 * time.Minute
	// maxCheckpointInterval limits the measured checkpoint interval, so that an outage of a job is not taken for a very long interval.
	maxCheckpointInterval = 30 * time.Minute
	// takeoverTime is how long a new coordinator may need to reach the leaders of all partitions.
	takeoverTime = 30 * time.Second
	// timestampTime is for how long a new coordinator tries to read the timestamps of the backlog that it finds.
	timestampTime = 2 * time.Minute
	// maxRetryDelay is the largest number in the name of a retry topic that counts as a delay.
	maxRetryDelay = 24 * time.Hour
)

// checkpoints follows a job that commits without joining its group, as Flink does at each checkpoint. Its commits are the only sign
// that it runs.
type checkpoints struct {
	empty    bool          // the group had no members at the last observation
	last     time.Time     // the last commit without members; zero if none is known
	interval time.Duration // how long records waited for that commit
	// reset is the last commit that was probably an offset reset. It prevents this mistake: 1. the members stop, 2. an operator resets the
	// offsets, 3. the group counts as a running job for maxWait.
	reset time.Time
}

// movement is how the offsets of a group have changed between two observations.
type movement struct{ advanced, rewound bool }

// observe takes an observation. waited says for how long records had been waiting by then.
func (c *checkpoints) observe(g *Group, moved movement, waited time.Duration, now time.Time) {
	if len(g.Members) > 0 {
		*c = checkpoints{}
		return
	}
	first := c.last.IsZero()
	if moved.advanced && c.empty {
		if !first {
			c.interval = min(waited, now.Sub(c.last), maxCheckpointInterval)
		}
		c.last = now
	}
	if (g.Standalone || !c.last.IsZero()) && g.LastCommit.After(c.last) { // an idle job commits the same offsets again
		c.last = g.LastCommit
	}
	if moved.rewound || first && !g.Standalone {
		c.reset = c.last
	}
	c.empty = true
}

// timeout is how long records may wait for the next commit.
func (c *checkpoints) timeout() time.Duration { return max(maxWait, 2*c.interval) }

// running reports whether the next checkpoint can still be expected.
func (c *checkpoints) running(now time.Time) bool {
	return c.last.After(c.reset) && now.Sub(c.last) < c.timeout()
}

// retryDelay returns for how long the consumer of a topic is assumed to hold records back on purpose. Spring Kafka names its retry
// topics TOPIC-retry or TOPIC-retry-N, where N is the number of the attempt or the delay in milliseconds.
func retryDelay(topic string) time.Duration {
	if strings.HasSuffix(topic, "-retry") {
		return maxWait
	}
	stem := strings.TrimRight(topic, "0123456789")
	if !strings.HasSuffix(stem, "-retry-") {
		return 0
	}
	ms, err := strconv.ParseInt(topic[len(stem):], 10, 64)
	if err != nil || ms > maxRetryDelay.Milliseconds() {
		return maxWait
	}
	return max(maxWait, time.Duration(ms)*time.Millisecond)
}

// Overdue reports whether a record has waited for longer than the group's checkpoints or a retry delay explain.
func (p *Pace) Overdue() bool { return p.OverdueWait() > 0 }

// OverdueWait returns for how long the oldest overdue record has waited, or 0 if none is overdue.
func (p *Pace) OverdueWait() (longest time.Duration) {
	for tp, t := range p.partitions {
		if wait := p.waitOf(t); wait >= p.checkpoints.timeout()+retryDelay(tp.Topic) {
			longest = max(longest, wait)
		}
	}
	return longest
}

// waitOf returns for how long the next record of a partition has waited.
//
// A new coordinator has not seen the arrival of the backlog that it finds. So that a restart does not hide a dead consumer, it counts from
// the group's last commit or the record's timestamp, whichever is later. Either alone can be old in a healthy group: the commit in a
// quiet topic, and the timestamp in a replay.
func (p *Pace) waitOf(t *track) time.Duration {
	if len(t.marks) == 0 {
		return 0
	}
	observed := p.at.Sub(t.marks[0].at)
	if !p.inherited(t) {
		return observed
	}
	return max(observed, min(p.at.Sub(p.idleSince), p.at.Sub(t.timestamp)))
}

// inherited reports whether the backlog of a partition may be older than the first observation, with no commit since. Without an offset,
// only later records are a backlog.
func (p *Pace) inherited(t *track) bool {
	return !p.idleSince.IsZero() && t.position >= 0 && len(t.marks) > 0 && t.marks[0].at.Sub(p.Since) < takeoverTime
}

// MissingTimestamps returns the offsets for which the caller should call SetTimestamp. It returns none after timestampTime.
func (p *Pace) MissingTimestamps() map[kafka.TopicPartition]int64 {
	if p.at.Sub(p.Since) >= timestampTime {
		return nil
	}
	offsets := map[kafka.TopicPartition]int64{}
	for tp, t := range p.partitions {
		if p.inherited(t) && t.timestamp.IsZero() {
			offsets[tp] = t.position
		}
	}
	return offsets
}

// SetTimestamp takes the timestamp of the next record in a partition that MissingTimestamps has returned since the last observation.
func (p *Pace) SetTimestamp(tp kafka.TopicPartition, timestamp time.Time) {
	p.partitions[tp].timestamp = timestamp
}
