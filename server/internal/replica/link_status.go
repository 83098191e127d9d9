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
}

var staleStop = stop{why: LinkStale, reason: "the copy was behind for longer than delete.retention.ms, and may keep keys that the source " +
	"has deleted: `millrace link restart` copies it anew"}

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

// beginProgress sets since when the copy may be behind: an empty one from now on, and one that this leader has taken over since the time in
// the metadata. Without that, as after a link back, it is the time of the last record. The caller holds writing.
func (r *linkRun) beginProgress() error {
	log, m := r.p.log, r.p.dir.manager
	since := m.now()
	if log.StartOffset() < log.EndOffset() {
		if r.progress.begun {
			return nil
		}
		saved := r.p.currentRole().copy
		complete := time.UnixMilli(saved.CompleteMs)
		if saved.CompleteMs == 0 || log.EndOffset() < saved.CompleteEnd {
			var err error
			if complete, err = log.LastWritten(); err != nil {
				return err
			}
			if last, ok, _ := log.LastBatch(); ok && 0 <= last.MaxTimestamp && last.MaxTimestamp < complete.UnixMilli() {
				complete = time.UnixMilli(last.MaxTimestamp)
			}
		}
		since -= max(0, m.wall().Sub(complete))
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.progress.equalAt, r.progress.begun = since, true
	return nil
}

// unsaved returns what the metadata lacks of a compacted copy. The time there may lag by an eighth of delete.retention.ms. The caller
// holds mu.
func (c *linkLead) unsaved() (request linkRequest, due bool) {
	role, config, m := c.p.currentRole(), c.p.LogConfig(), c.p.dir.manager
	switch {
	case c.run == nil || role.link != metadata.LinkCopying || role.copy.Stale:
		return request, false
	case c.stale:
		return linkRequest{stale: true}, true
	case !config.Compact || !c.progress.begun:
		return request, false
	}
	high := c.p.high.Load()
	c.progress.settle(high)
	request = linkRequest{completeMs: m.wall().Add(c.progress.equalAt - m.now()).UnixMilli(), completeEnd: high}
	return request, request.completeMs-role.copy.CompleteMs > max(config.TombstoneRetention/8, linkPauseMax.Milliseconds())
}

// saveIfDue has that stored, with pauses between the attempts. The caller holds mu.
func (c *linkLead) saveIfDue() {
	if _, due := c.unsaved(); due && c.saveAfter == 0 {
		c.saveAfter = linkPauseMax
		c.p.dir.manager.links.saves.add(c)
	}
}

func (m *Manager) saveCopies(all []*linkLead) {
	var changes []isrChange
	for _, c := range all {
		c.mu.Lock()
		if request, due := c.unsaved(); due {
			role := c.p.currentRole()
			changes = append(changes, isrChange{partition: c.p, role: role, isr: role.members(), link: request})
		}
		c.mu.Unlock()
	}
	if len(changes) > 0 && m.cluster != nil {
		m.alterPartitions(changes)
	}
	m.after(linkPauseMax, func() {
		for _, c := range all {
			c.mu.Lock()
			c.saveAfter = 0
			c.saveIfDue()
			c.mu.Unlock()
		}
	})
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
		r.saveIfDue()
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
