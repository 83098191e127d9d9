package grouplag

import (
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
)

// How long a group may leave records uncommitted before it counts as stuck.
const (
	minStallTimeout     = 6 * time.Second // above auto.commit.interval.ms
	streamsStallTimeout = time.Minute     // twice commit.interval.ms
	sinkStallTimeout    = 2 * time.Minute // twice offset.flush.interval.ms
	maxStallTimeout     = 5 * time.Minute // max.poll.interval.ms
	pauseKept           = 15 * time.Minute
)

const (
	minTrendWindow = time.Minute // over which speeds are measured
	trendStep      = 5 * time.Second
	maxMarks       = 16
)

// Pace follows the commits of a group over time. Kafka's protocol has neither the time of a commit nor a speed, so both come from
// comparing observations. The zero value has observed nothing.
type Pace struct {
	Since      time.Time // the first observation
	LastCommit time.Time // when an offset was last seen to move; zero if none has

	at         time.Time // the last observation
	partitions map[kafka.TopicPartition]*track
	members    map[string]turn // by id
	pause      time.Duration   // the longest recent wait that a commit has ended
	pauseAt    time.Time
	unstable   time.Time // since when the group rebalances; zero if it does not
	trend      []total   // the oldest first; the last one is of the last observation
	read       int64

	checkpoints checkpoints
	idleSince   time.Time // the last commit, if it was before the first observation and the group is not Standalone; else zero
}

// track is the observed state of one partition.
type track struct {
	position int64     // see positionOf
	waiting  time.Time // since when a member has the partition, records wait, and the position stays; else zero
	marks    []mark    // observed end offsets that the group has not reached, the oldest first

	timestamp time.Time // of the first record of a backlog that predates the observations; zero if unknown
}

// turn is when a member was last seen to commit.
type turn struct {
	committed time.Time
	// busy is the last commit in a partition that still has a backlog. Clients work through fetched records one partition after the other.
	busy time.Time
}

// mark is an end offset of a partition, with the time at which it was observed.
type mark struct {
	end int64
	at  time.Time
}

type total struct {
	at        time.Time
	read, lag int64
}

// positionOf returns a number that grows with each record that the group finishes, and -1 without an offset. The start offset of a share
// group stays at the first unfinished record, so there it is the end minus the unfinished records.
func positionOf(l Lag) int64 {
	switch {
	case l.At == nil:
		return -1
	case l.Unfinished != nil && l.End != nil:
		return *l.End - *l.Unfinished
	}
	return *l.At
}

// waits reports whether records wait in a partition.
func waits(l Lag) bool { return l.Retained != nil && *l.Retained > l.slack() }

// Observed returns the time of the last observation.
func (p *Pace) Observed() time.Time { return p.at }

// Observe takes the lags of a group. It returns how many records the group has committed since the last observation.
func (p *Pace) Observe(g *Group, lags []Lag, now time.Time) (read int64) {
	if p.Since.IsZero() {
		p.Since = now
	}
	p.idleSince = time.Time{}
	if !g.Standalone && g.LastCommit.Before(p.Since) {
		p.idleSince = g.LastCommit
	}
	waited, rewound := p.Delay(), false
	tracks, lag := make(map[kafka.TopicPartition]*track, len(lags)), int64(0)
	members := make(map[string]turn, len(g.Members))
	for _, m := range g.Members {
		members[m.ID] = p.members[m.ID]
	}
	for _, l := range lags {
		t := p.partitions[l.TopicPartition]
		if t == nil {
			t = &track{position: positionOf(l)}
		}
		tracks[l.TopicPartition] = t
		if l.Behind == nil && l.At == nil && l.Start != nil { // it has turned out to be a changelog
			*t = track{position: positionOf(l)}
		}
		if l.Behind == nil { // a changelog, or its leader does not answer
			continue
		}
		lag += *l.Behind
		moved := t.position != positionOf(l)
		if moved {
			rewound = rewound || positionOf(l) < t.position
			read += p.advance(t, l, now)
		}
		if t.wait(l, now); !moved || len(l.Members) == 0 {
			continue
		}
		last := members[l.Members[0].ID]
		if last.committed = now; len(t.marks) > 0 && (now.Sub(t.marks[0].at) >= minStallTimeout || t.marks[0].at.Equal(p.Since)) {
			last.busy = now
		}
		members[l.Members[0].ID] = last
	}
	if !rebalances(g) {
		p.unstable = time.Time{}
	} else if p.unstable.IsZero() {
		p.unstable = now
	}
	p.checkpoints.observe(g, movement{advanced: read > 0, rewound: rewound}, waited, now)
	p.at, p.partitions, p.members, p.read = now, tracks, members, p.read+read
	p.extend(total{now, p.read, lag})
	return read
}

// advance notes a commit, and returns the records that it covers. A first commit covers an unknown number, and a reset to earlier records none.
func (p *Pace) advance(t *track, l Lag, now time.Time) int64 {
	before, waited := t.position, now.Sub(t.waiting)
	if t.position = positionOf(l); len(l.Members) > 0 {
		waited = min(waited, now.Sub(p.members[l.Members[0].ID].committed))
	}
	if !t.waiting.IsZero() && (waited > p.pause || now.Sub(p.pauseAt) > pauseKept) {
		p.pause, p.pauseAt = waited, now
	}
	p.LastCommit, t.waiting = now, time.Time{}
	if before < 0 {
		p.trend = nil // the lag may jump, as it was that of the whole log
		return 0
	}
	return max(0, t.position-before)
}

// wait notes since when the records of a partition wait.
func (t *track) wait(l Lag, now time.Time) {
	if !waits(l) || len(l.Members) == 0 || *l.Retained-l.Waiting <= l.slack() { // members cannot take records that wait for a retry
		t.waiting = time.Time{}
	} else if t.waiting.IsZero() {
		t.waiting = now
	}
	if !waits(l) {
		t.marks = nil
		return
	}
	for i := range t.marks { // the log is shorter if its topic was created again
		t.marks[i].end = min(t.marks[i].end, *l.End)
	}
	t.marks = slices.DeleteFunc(t.marks, func(m mark) bool { return m.end <= t.position })
	if n := len(t.marks); n > 0 && t.marks[n-1].end == *l.End {
		return
	}
	if t.marks = append(t.marks, mark{*l.End, now}); len(t.marks) > maxMarks { // drop the one that is closest to its neighbours
		closest := 1
		for i := 2; i < len(t.marks)-1; i++ {
			if t.marks[i+1].at.Sub(t.marks[i-1].at) < t.marks[closest+1].at.Sub(t.marks[closest-1].at) {
				closest = i
			}
		}
		t.marks = slices.Delete(t.marks, closest, closest+1)
	}
}

// extend adds to the trend, which covers several commits even of a group that commits seldom.
func (p *Pace) extend(now total) {
	if n := len(p.trend); n > 1 && p.trend[n-1].at.Sub(p.trend[n-2].at) < trendStep {
		p.trend = p.trend[:n-1]
	}
	p.trend = append(p.trend, now)
	for len(p.trend) > 2 && now.at.Sub(p.trend[1].at) >= p.trendLength() {
		p.trend = p.trend[1:]
	}
}

func (p *Pace) trendLength() time.Duration {
	return max(minTrendWindow, 4*min(max(p.pause, p.checkpoints.interval), maxStallTimeout))
}

func rebalances(g *Group) bool {
	return len(g.Members) > 0 && (strings.HasSuffix(g.State, "Rebalance") || g.State == "Assigning" || g.State == "Reconciling")
}

// stallTimeout is how long records may wait for a commit: twice as long as they recently did, or as the kind of client suggests.
func (p *Pace) stallTimeout(g *Group) time.Duration {
	minimum := minStallTimeout
	switch {
	case g.OfSink():
		minimum = sinkStallTimeout
	case g.Streams:
		minimum = streamsStallTimeout
	}
	return min(max(minimum, 2*p.pause), maxStallTimeout)
}

// Speed returns the records a second that the group has committed lately, and false before the second observation.
func (p *Pace) Speed() (float64, bool) {
	if len(p.trend) < 2 {
		return 0, false
	}
	first, last := p.trend[0], p.trend[len(p.trend)-1]
	return float64(last.read-first.read) / last.at.Sub(first.at).Seconds(), true
}

// Delay returns how long the oldest uncommitted record has been seen in the log. It is at most the time since the first observation.
func (p *Pace) Delay() (delay time.Duration) {
	for _, t := range p.partitions {
		if len(t.marks) > 0 {
			delay = max(delay, p.at.Sub(t.marks[0].at))
		}
	}
	return delay
}

// growth returns by how many records a second the lag changes, or 0 unless all of the trend's second half is above, or below, all of
// its first half. The lag of a healthy group goes up and down with its commits.
func (p *Pace) growth() float64 {
	if len(p.trend) < 4 || p.at.Sub(p.trend[0].at) < p.trendLength()/2 {
		return 0
	}
	lags := make([]int64, len(p.trend))
	for i, t := range p.trend {
		lags[i] = t.lag
	}
	early, late := lags[:len(lags)/2], lags[len(lags)/2:]
	if slices.Min(late) <= slices.Max(early) && slices.Max(late) >= slices.Min(early) {
		return 0
	}
	return float64(lags[len(lags)-1]-lags[0]) / p.at.Sub(p.trend[0].at).Seconds()
}
