package replica

import (
	"sync"
	"sync/atomic"
	"time"
)

// commitDelay groups small concurrent produce requests, like PostgreSQL's commit_delay. Their records are appended at once, but the fsync
// and the responses to the followers wait for the whole group. So the group shares one fsync on each replica, one fetch of each follower,
// and one wake-up of each consumer.
//
// The delay needs no tuning. It follows the measured duration of a commit, and applies only while further requests are likely to join. It
// ends when as many requests are in flight as have been recently, since synchronous producers then have no more to send.
type commitDelay struct {
	// start starts the fsyncs of the queued logs.
	start func()
	// now is the clock. after takes the place of timer in the simulator, and is nil in production.
	now   func() time.Time
	after func(time.Duration, func())
	// open is true while followers is not nil. Fetches check it without the lock.
	open atomic.Bool

	mu sync.Mutex
	// limit is log.group.commit.max.delay.ms.
	limit time.Duration
	// inFlight counts the requests that wait for their acknowledgement.
	inFlight    int
	concurrency recentPeak
	trial       delayTrial
	// interval is the average time between requests, and commitTime that from the release of a group to its acknowledgements.
	interval, commitTime     time.Duration
	lastArrival, lastRelease time.Time
	// unmeasured counts the answers since commitTime was updated.
	unmeasured int

	// The group that the next request joins. Its number starts at 1.
	group           uint64
	requests, bytes int
	followers       *wakeList
	timer           *time.Timer
}

const (
	// A group with groupRequests or groupBytes gains little from growing.
	groupRequests = 16
	groupBytes    = 64 << 10
	// commitSiblings is the concurrency from which on requests are delayed.
	commitSiblings = 3
	// delayCommits is the delay as a multiple of the commit time.
	delayCommits = 4
	// minCommitDelay is the resolution of Go's timers in an idle process.
	minCommitDelay = time.Millisecond
)

func (c *commitDelay) init(limit time.Duration, start func()) {
	c.limit = limit
	c.start = start
	c.now = time.Now
	c.group = 1
}

// join adds a request that waits for an fsync. The caller passes the results to leave when the request is answered.
func (c *commitDelay) join(bytes int) (group uint64, arrived time.Time) {
	c.mu.Lock()
	now := c.now()
	group = c.group
	c.inFlight++
	c.requests++
	c.bytes += bytes
	c.interval = c.average(c.interval, now.Sub(c.lastArrival))
	c.lastArrival = now
	concurrency := c.concurrency.observe(c.inFlight, now)
	delay := min(delayCommits*c.commitTime, c.limit)
	allowed := c.trial.allows(min(bytes, groupBytes), now)
	worthwhile := allowed && concurrency >= commitSiblings && delay >= max(c.interval, minCommitDelay)
	complete := c.inFlight == concurrency || c.requests >= groupRequests || c.bytes >= groupBytes
	if complete || !worthwhile {
		c.releaseAndUnlock()
		return group, now
	}
	defer c.mu.Unlock()
	if c.followers == nil {
		c.openGroup(delay)
	}
	return group, now
}

func (c *commitDelay) openGroup(delay time.Duration) {
	c.followers = newWakeList()
	c.open.Store(true)
	switch {
	case c.after != nil:
		group := c.group
		c.after(delay, func() {
			if c.group == group { // the simulator runs one thing at a time
				c.release()
			}
		})
	case c.timer == nil:
		c.timer = time.AfterFunc(delay, c.release)
	default:
		c.timer.Reset(delay)
	}
}

// leave records the answer to a request. The last released group measures the commit time. If later groups keep overtaking, the latency
// of a request stands in for it.
func (c *commitDelay) leave(group uint64, arrived time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.inFlight--
	begun := arrived
	switch {
	case group == c.group-1:
		begun = c.lastRelease
	case c.unmeasured < groupRequests:
		c.unmeasured++
		return
	}
	c.unmeasured = 0
	c.commitTime = c.average(c.commitTime, c.now().Sub(begun))
}

// average updates a moving average. It bounds the sample, so that one stall or pause is soon forgotten.
func (c *commitDelay) average(old, sample time.Duration) time.Duration {
	return old + (min(sample, 4*c.limit)-old)/16
}

// bypass starts the fsyncs for a request that must not be delayed. An open group goes with it.
func (c *commitDelay) bypass() {
	if c.open.Load() {
		c.release()
	} else {
		c.start()
	}
}

func (c *commitDelay) release() {
	c.mu.Lock()
	c.releaseAndUnlock()
}

func (c *commitDelay) releaseAndUnlock() {
	followers := c.followers
	if followers != nil {
		c.followers = nil
		c.open.Store(false)
		if c.timer != nil {
			c.timer.Stop()
		}
	}
	c.group++
	c.requests, c.bytes = 0, 0
	c.lastRelease = c.now()
	c.mu.Unlock()
	c.start()
	if followers != nil {
		followers.run()
	}
}

// shouldPark reports whether a fetch that has found some bytes should wait for the rest of the open group. A parked fetch reads its records
// again, so those that a throttle has counted are sent at once. It would count them twice, or withhold them because of the first count.
// A seam is sent at once too: it lies below the fetch offset, so the release of the group would find nothing to answer with.
func (c *commitDelay) shouldPark(req *FetchRequest, bytes int64) bool {
	if !c.open.Load() || req.ReplicaID < 0 || req.MaxWait <= 0 || bytes >= groupBytes {
		return false
	}
	for i := range req.Responses {
		if req.Responses[i].urgent {
			return false
		}
	}
	return true
}

// postpones reports whether the wake-up of a fetch is left to the release of the open group.
func (c *commitDelay) postpones(f *parkedFetch) bool {
	if !f.follower || !c.open.Load() {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.followers == nil || f.postponedBy != 0 && f.postponedBy != c.group { // a fetch waits for one group at most
		return false
	}
	if f.postponedBy == 0 {
		f.postponedBy = c.group
		c.followers.add(f)
	}
	return true
}

// disable releases the open group, and delays no further request.
func (c *commitDelay) disable() {
	c.mu.Lock()
	c.limit = 0
	c.releaseAndUnlock()
}

// recentPeak is the largest value in the current and the previous period of peakPeriod.
type recentPeak struct {
	current, previous int
	since             time.Time
}

const peakPeriod = 500 * time.Millisecond

func (p *recentPeak) observe(value int, now time.Time) (peak int) {
	switch age := now.Sub(p.since); {
	case age >= 2*peakPeriod:
		*p = recentPeak{since: now}
	case age >= peakPeriod:
		*p = recentPeak{previous: p.current, since: now}
	}
	p.current = max(p.current, value)
	return max(p.current, p.previous)
}
