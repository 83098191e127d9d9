package replication

import (
	"slices"
	"time"
)

// delaySample is one measurement of the replication delay: how much later than the leader a follower has the records before offset.
// The zero value means that no measurement is in progress.
type delaySample struct {
	offset int64
	// startedAt is when the measurement started. reportedAt is when the follower reported the offset, or 0 until it has.
	startedAt, reportedAt time.Duration
}

func (s *delaySample) confirm(position int64, now time.Duration) {
	if s.offset > 0 && s.reportedAt == 0 && position >= s.offset {
		s.reportedAt = now
	}
}

// SampleDelays calls the function report for each finished measurement of the replication delay. It starts a new one for each
// follower in the ISR if the high watermark is waiting for followers. Call it periodically.
func (l *LeaderState) SampleDelays(now time.Duration, report func(node int32, delay time.Duration)) {
	for i := range l.followers {
		p := &l.followers[i]
		if p.delay.reportedAt > 0 {
			report(p.node, p.delay.reportedAt-p.delay.startedAt)
			p.delay = delaySample{}
		}
		if !slices.Contains(l.isr, p.node) {
			p.delay = delaySample{}
		} else if p.delay.offset == 0 && l.highWatermark < l.localOffset && len(l.isr) >= l.minISR && l.countedOffset(p) >= 0 {
			p.delay = delaySample{offset: l.localOffset, startedAt: now}
			p.delay.confirm(l.countedOffset(p), now)
		}
	}
}
