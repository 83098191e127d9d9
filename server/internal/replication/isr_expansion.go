package replication

import "time"

// A replica joins the ISR when it has all that is committed. Under steady writes, one with a slower disk or a longer way never has: the
// watermark has moved on whenever it reports. So the watermark waits for a replica that stays close behind it. Kafka does the same for any
// replica that has caught up within replica.lag.time.max.ms, which can stop producers for that long.

const (
	// joinLag is how far behind the watermark a close replica may be. The first AwaitJoins after that time also ends the wait for one.
	joinLag = time.Second
	// joinGracePeriod is how long a close replica gets to join without delaying producers.
	joinGracePeriod = 2 * time.Second
)

// joinProgress is how a replica outside the ISR follows the watermark.
type joinProgress struct {
	begun bool
	// mark is the watermark at the time marked. From since on, the replica has reached each mark within joinLag.
	mark          int64
	marked, since time.Duration
	// awaited is true while the watermark waits for the replica.
	awaited bool
}

// AwaitJoins decides for which replicas outside the ISR the watermark waits. Call it after each fetch, and periodically, since a wait
// ends only here. current is as for ProposeISR.
func (l *LeaderState) AwaitJoins(now time.Duration, current func(ISRMember) bool) {
	for i := range l.followers {
		p := &l.followers[i]
		switch c, at := &p.join, l.countedOffset(p); {
		case l.InMaximalISR(p.node) || at < 0 || p.position.DiskFull:
			*c = joinProgress{}
		case !c.begun || now-c.marked > joinLag:
			*c = joinProgress{begun: true, mark: l.highWatermark, marked: now, since: now}
		case !c.awaited && at >= c.mark:
			c.mark, c.marked = l.highWatermark, now
			c.awaited = at < l.highWatermark && now-c.since >= joinGracePeriod && l.mayPropose(now) && current(ISRMember{p.node, p.brokerEpoch})
		}
	}
	l.advanceHighWatermark()
}
