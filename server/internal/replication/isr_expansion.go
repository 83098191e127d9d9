package replication

import "time"

// A replica joins the ISR when it has all committed records. Under steady writes, a replica with a slower disk or a higher network
// latency never gets there, because the high watermark has advanced whenever it reports its position. So the high watermark waits for
// a replica that stays close behind it. Kafka does the same for any replica that has caught up within replica.lag.time.max.ms, which
// can block producers for that long.

const (
	// joinLag is how far behind the high watermark, in time, a replica outside the ISR may be to count as close to joining. It also
	// bounds the wait for such a replica: the first call of UpdateJoiningFollowers after that time ends the wait.
	joinLag = time.Second
	// joinGracePeriod is how long a close replica tries to join on its own, before the high watermark waits for it and
	// delays producers.
	joinGracePeriod = 2 * time.Second
)

// joinProgress tracks how closely a replica outside the ISR follows the high watermark.
type joinProgress struct {
	begun bool
	// targetOffset is the offset that the replica must reach next. It is the value that the high watermark had at targetSetAt.
	// closeSince is the time since which the replica has reached each such target within joinLag.
	targetOffset            int64
	targetSetAt, closeSince time.Duration
	// awaited is true while the high watermark waits for the replica.
	awaited bool
}

// UpdateJoiningFollowers decides for which replicas outside the ISR the high watermark waits. Call it after each fetch, and also
// periodically, because nothing else ends such a wait. isEligible reports whether the newest metadata shows a broker as unfenced and
// with that broker epoch. The high watermark waits for no other replica, because the controller would not let it join.
func (l *LeaderState) UpdateJoiningFollowers(now time.Duration, isEligible func(ISRMember) bool) {
	for i := range l.followers {
		p := &l.followers[i]
		switch c, at := &p.join, l.countedOffset(p); {
		case l.InMaximalISR(p.node) || at < 0 || p.position.DiskFull:
			*c = joinProgress{}
		case !c.begun || now-c.targetSetAt > joinLag:
			*c = joinProgress{begun: true, targetOffset: l.highWatermark, targetSetAt: now, closeSince: now}
		case !c.awaited && at >= c.targetOffset:
			c.targetOffset, c.targetSetAt = l.highWatermark, now
			c.awaited = at < l.highWatermark && now-c.closeSince >= joinGracePeriod && l.mayPropose(now) && isEligible(ISRMember{p.node, p.brokerEpoch})
		}
	}
	l.advanceHighWatermark()
}
