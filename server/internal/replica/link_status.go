package replica

import (
	"fmt"
	"time"

	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// LinkStop says why a linked partition does not advance. The numbers are sent in DescribeLogDirs.
type LinkStop int8

// The reasons. After LinkWaiting come those that need an operator.
const (
	LinkRuns      LinkStop = iota
	LinkPaused             // by link.paused
	LinkWaiting            // for the source, the controller, a follower or the disk; it continues by itself
	LinkDiverged           // the source lacks records that are here; link.cut deletes them
	LinkRecreated          // the source's topic has another id
	LinkStale              // the source may have removed tombstones that were never copied; a restart copies anew
	LinkCorrupt            // the source sends bytes that cannot be stored
)

// String returns one word.
func (s LinkStop) String() string {
	words := [...]string{"copying", "paused", "waiting", "diverged", "recreated", "stale", "corrupt"}
	if s < 0 || int(s) >= len(words) {
		return "stopped"
	}
	return words[s]
}

// LinkStatus is how far the leader of a linked partition is.
type LinkStatus struct {
	Link  string // "" while it is opening
	State metadata.LinkState
	// SourceEnd is the source's high watermark, and Heard how long ago that was known to be true. Both are -1 until the source has answered.
	SourceEnd int64
	Heard     time.Duration
	// High is the high watermark here. Where compaction has left the source no record after it, it is the source's.
	High int64
	// Behind is how many offsets are not copied, -1 if unknown. BehindFor is the age of the newest state of the source that is all copied. It
	// is 0 for a running copy that is up to date.
	Behind    int64
	BehindFor time.Duration
	// Missed counts the offsets that the source deleted before this leader had copied them.
	Missed int64
	Stop   LinkStop
	Cut    int64  // with LinkDiverged, the value that link.cut needs
	Reason string // for people; "" with LinkRuns
}

// stop is why a linked leader does not advance.
type stop struct {
	why    LinkStop
	cut    int64
	reason string
	// inFetch says that an answer to a fetch has shown it, so only another such answer ends it.
	inFetch bool
	// final is the run that has given up.
	final *linkRun
}

func waitsFor(format string, args ...any) stop {
	return stop{why: LinkWaiting, reason: fmt.Sprintf(format, args...)}
}

// progress is what a linked leader has heard from the source. Times are those of Manager.now.
type progress struct {
	sourceEnd int64 // -1: nothing was heard
	heardAt   time.Duration
	// equalAt is the last time whose records are known to be all copied. That will be goalAt once the copy reaches goal.
	equalAt, goalAt time.Duration
	goal            int64
	begun           bool // equalAt is set
	// The source has no records from holeFrom to holeEnd, its high watermark. holeEnd is 0 without such a hole.
	holeFrom, holeEnd int64
	missed            int64
}

// reached returns how far a copy is that has all records below an offset.
func (g *progress) reached(offset int64) int64 {
	if offset >= g.holeFrom {
		return max(offset, g.holeEnd)
	}
	return offset
}

// settle moves equalAt for a watermark.
func (g *progress) settle(high int64) {
	switch high = g.reached(high); {
	case g.sourceEnd < 0:
	case high >= g.sourceEnd:
		g.equalAt = max(g.equalAt, g.heardAt)
	case high >= g.goal:
		g.equalAt = max(g.equalAt, g.goalAt)
	}
}

// hear records the source's high watermark.
func (g *progress) hear(sourceEnd, high int64, now time.Duration) {
	g.settle(high)
	if g.sourceEnd < 0 || g.reached(high) >= g.goal || sourceEnd < g.goal {
		g.goal, g.goalAt = sourceEnd, now
	}
	g.sourceEnd, g.heardAt = sourceEnd, now
	g.settle(high)
}

// beginProgress sets since when the copy may be behind: an empty one from now on, and one that this leader has taken over since its last
// write. So does one that was linked back, whose source may have deleted keys since its promotion. The caller holds writing.
func (r *linkRun) beginProgress() error {
	log, since := r.p.log, r.p.dir.manager.now()
	if log.StartOffset() < log.EndOffset() {
		if r.progress.begun {
			return nil
		}
		written, err := log.LastWritten()
		if err != nil {
			return err
		}
		if r.p.dir.manager.image.Load().Config(kafka.ResourceTopic, r.p.topic.name)[kafka.TopicLinkSince] != "" {
			// The active segment of a log that took writes may be younger than its last record.
			if last, ok, _ := log.LastBatch(); ok && 0 <= last.MaxTimestamp && last.MaxTimestamp < written.UnixMilli() {
				written = time.UnixMilli(last.MaxTimestamp)
			}
		}
		if r.p.dir.manager.crank == nil { // the simulator has no wall clock
			since -= max(0, time.Since(written))
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.progress.equalAt, r.progress.begun = since, true
	return nil
}

// hear records the source's high watermark. The caller holds mu.
func (c *linkLead) hear(sourceEnd int64) {
	c.hearFetcher()
	c.progress.hear(sourceEnd, c.p.high.Load(), c.p.dir.manager.now())
}

// hearFetcher takes over the time of the fetcher's last response: a partition that is not in it has not changed. The caller holds mu.
func (c *linkLead) hearFetcher() {
	if a := c.attached; a != nil {
		if at, ok := a.slot.Heard(); ok {
			c.progress.heardAt = max(c.progress.heardAt, at)
		}
	}
}

// resume records that the copy runs.
func (r *linkRun) resume() {
	r.mu.Lock()
	was := r.stop.why
	if r.run == r {
		if r.stop = (stop{}); r.attached != nil {
			r.pause = 0
		}
	}
	r.mu.Unlock()
	if was > LinkWaiting {
		r.p.dir.log.Info("a linked partition copies again", "partition", r.p.tp(), "link", r.name)
	}
}

// linkStatus returns nil unless this replica leads a linked partition.
func (p *Partition) linkStatus() *LinkStatus {
	c := p.linked.Load()
	if c == nil {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.run == nil {
		return nil
	}
	c.hearFetcher()
	g, high, m := &c.progress, p.high.Load(), p.dir.manager
	g.settle(high)
	s := &LinkStatus{
		Link: m.image.Load().Config(kafka.ResourceTopic, p.topic.name)[kafka.TopicLink], State: c.run.state,
		SourceEnd: g.sourceEnd, Heard: -1, High: g.reached(high), Behind: -1, Missed: g.missed,
		Stop: c.stop.why, Cut: c.stop.cut, Reason: c.stop.reason,
	}
	if g.sourceEnd >= 0 {
		now := m.now()
		if s.Heard, s.Behind = now-g.heardAt, max(0, g.sourceEnd-s.High); s.Behind > 0 || s.Stop != LinkRuns {
			s.BehindFor = now - g.equalAt
		}
	}
	return s
}
