package replication

import (
	"slices"
	"time"
)

// delaySample measures how long after the leader a follower has the records before an offset. The zero value measures nothing.
type delaySample struct {
	offset int64
	// ended is 0 until the follower has confirmed the offset.
	begun, ended time.Duration
}

func (s *delaySample) confirm(position int64, now time.Duration) {
	if s.offset > 0 && s.ended == 0 && position >= s.offset {
		s.ended = now
	}
}

// SampleDelays reports the samples that have ended, and begins new ones if the high watermark waits for a follower. Call it periodically.
func (l *LeaderState) SampleDelays(now time.Duration, report func(node int32, delay time.Duration)) {
	for i := range l.followers {
		p := &l.followers[i]
		if p.delay.ended > 0 {
			report(p.node, p.delay.ended-p.delay.begun)
			p.delay = delaySample{}
		}
		if !slices.Contains(l.isr, p.node) {
			p.delay = delaySample{}
		} else if p.delay.offset == 0 && l.highWatermark < l.localOffset && len(l.isr) >= l.minISR && l.countedOffset(p) >= 0 {
			p.delay = delaySample{offset: l.localOffset, begun: now}
			p.delay.confirm(l.countedOffset(p), now)
		}
	}
}
