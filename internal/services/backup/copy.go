package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
	"github.com/millrace-io/millrace/internal/services/backup/format"
)

const (
	// roundBytes is how many bytes one round of fetches requests from all brokers together.
	roundBytes = 24 << 20
	// marksPerRenewal bounds the marks of a copy. Objects expire up to Renew/marksPerRenewal later than they could.
	marksPerRenewal = 7
	// emptyResponsesMax is how many answers without a batch prove that compaction has removed the end of a log.
	emptyResponsesMax = 3
)

var errTombstones = errors.New("the source may have removed tombstones that the copy lacks")

// logCopy is the backup's copy of one partition's log, which the writer extends by fetching.
type logCopy struct {
	format.Copy
	of *partition

	checked        leader    // the leader that has confirmed that its log continues the copy
	reached        time.Time // when the copy last had all that this leader reported, or zero
	sourceStart    int64
	resumed        bool  // an earlier run of the backup began this copy
	err            error // of the last fetch
	served         int64 // the last round in which it had its turn
	emptyResponses int
	span           *span // during an attempt
}

// ended reports whether a new copy must replace c (rules 8b to 8d).
func (c *logCopy) ended() bool {
	return errors.Is(c.err, errOutOfRange) || errors.Is(c.err, errTombstones)
}

// awaitsLink reports whether this run has seen the partition only as a link or a restore creates it: empty, at offset 0. The link
// then moves it to the log start offset of its source, and the offsets below that never had records in this cluster.
func (c *logCopy) awaitsLink() bool { return c.of.topic.linked && c.Next == 0 && !c.resumed }

func (c *logCopy) behind() bool { return c.err == nil && c.Next < c.of.high }

// trim drops the offsets below start from the copy, so that their objects can expire.
func (c *logCopy) trim(start int64) {
	c.First = min(max(c.First, start), c.Next)
	if c.First == c.Next {
		c.Marks = nil
	}
	for len(c.Marks) > 1 && c.Marks[1].Offset <= c.First {
		c.Marks = c.Marks[1:]
	}
}

func (w *writer) currentCopies(wanted func(*logCopy) bool) (copies []*logCopy) {
	for _, p := range w.partitions {
		if c := p.current; c != nil && p.leader.node >= 0 && wanted(c) {
			copies = append(copies, c)
		}
	}
	return copies
}

// follow fetches new records until a given time, for at least one round. It polls idle partitions only at intervals.
func (w *writer) follow(ctx context.Context, until time.Time) {
	var swept time.Time
	for ctx.Err() == nil && w.fatal == nil {
		interval := max(min(w.Every/20, time.Second), time.Duration(len(w.partitions))*100*time.Microsecond)
		sweep := w.now().Sub(swept) >= interval
		if sweep {
			swept = w.now()
			if w.harm() != nil || slices.ContainsFunc(w.partitions, func(p *partition) bool { return p.problem() != nil }) {
				_ = w.refresh(ctx) // the next attempt reports an error that lasts
			}
		}
		progress := w.round(ctx, w.currentCopies(func(c *logCopy) bool { return sweep || c.behind() }))
		if !w.renew(ctx) && !progress {
			_ = w.sleep(ctx, min(interval, until.Sub(w.now())))
		}
		if !w.now().Before(until) {
			return
		}
	}
}

// renew fetches once for the renewals, and switches to those that have caught up. It reports whether it copied anything.
func (w *writer) renew(ctx context.Context) bool {
	var copies []*logCopy
	for _, p := range w.partitions {
		if p.renewal != nil && p.leader.node >= 0 {
			copies = append(copies, p.renewal)
		}
	}
	progress := w.round(ctx, copies)
	for _, c := range copies {
		if p := c.of; c == p.renewal && c.err == nil && c.Next >= p.current.Next && !w.broken(c) {
			p.current, p.renewal = c, nil
		}
	}
	return progress
}

func (w *writer) needsCopy(p *partition, now time.Time) bool {
	switch c := p.current; {
	case c == nil || c.ended() || p.renewNow:
		return true
	case p.renewal != nil:
		return p.renewal.ended()
	default:
		return c.CaughtUp && len(c.Marks) > 0 && now.Sub(c.Marks[0].Time) > w.Renew
	}
}

// beginCopies begins a copy at the log start of each partition that needs one.
func (w *writer) beginCopies(ctx context.Context) {
	now := w.now()
	needy := slices.DeleteFunc(slices.Clone(w.partitions), func(p *partition) bool { return p.leader.node < 0 || !w.needsCopy(p, now) })
	starts, err := w.source.offsets(ctx, needy, logStart)
	var groupsErr error
	groups := sync.OnceValue(func() (read []format.Group) {
		read, groupsErr = w.source.groups(ctx, w.view, w.groups, true)
		if errors.Is(groupsErr, errUnstable) { // an application can purge before the offsets of its last transaction are visible
			read, _ = w.source.groups(ctx, w.view, w.groups, false)
		}
		return read
	})
	for i, p := range needy {
		if starts[i] < 0 {
			p.startErr = err
			continue
		}
		w.lastCopy++
		c := &logCopy{Copy: format.Copy{ID: w.lastCopy, First: starts[i], Next: starts[i], Epoch: -1, Complete: now}, of: p, checked: noLeader}
		switch old := p.current; {
		case old == nil:
			p.current = c
			if !p.purgedBelow(c.First, groups) {
				w.noteStart(p, groupsErr)
			}
		case old.ended() && (old.awaitsLink() || p.purgedBelow(c.First, groups)):
			p.current, p.renewal = c, nil
		case old.ended():
			missed := max(0, c.First-old.Next)
			// Verdict: elsewhere: The source or the target has lost or deleted records before they were copied.
			w.Log.Warn("the backup of a partition cannot continue from its last offset, and starts again at the log start offset "+
				"(missed is the number of offsets in between that were not backed up)",
				"partition", p.name().String(), "reason", old.err, "missed", missed)
			p.current, p.renewal = c, nil
			w.noteGap(p, missed, groupsErr)
		default:
			p.renewal = c
		}
		p.renewNow = false
	}
}

// purgedBelow reports whether a streams application has processed the records of its repartition topic below an offset.
func (p *partition) purgedBelow(start int64, groups func() []format.Group) bool {
	tp := p.name()
	if start == 0 || copyrules.RoleOf(tp.Topic) != copyrules.Repartition {
		return false
	}
	for _, g := range groups() {
		for _, o := range g.Offsets {
			if o.Topic == tp.Topic && o.Partition == tp.Partition && copyrules.Purged(tp.Topic, g.Name, o.Offset, start) {
				return true
			}
		}
	}
	return false
}

// noteStart reports the records that were deleted before a partition without a copy got one.
func (w *writer) noteStart(p *partition, groupsErr error) {
	start := p.current.First
	if p.origin == afterDamage && start > p.copiedTo {
		// Verdict: elsewhere: The source or the target has lost or deleted records before they were copied.
		w.Log.Warn("the source has deleted records that are not in the backup: retention or DeleteRecords removed them before they "+
			"were backed up; raise the topic's retention", "partition", p.name().String(), "missed", start-p.copiedTo)
		w.noteGap(p, start-p.copiedTo, groupsErr)
	}
	if start == 0 || p.origin == fromStart || p.origin == afterDamage || p.topic.linked {
		return
	}
	// Verdict: elsewhere: The source or the target has lost or deleted records before they were copied.
	w.Log.Warn("the first records of a new partition are not in the backup, because they were deleted before the backup found the partition",
		"partition", p.name().String(), "start", start)
	if p.origin == added {
		w.noteGap(p, start, groupsErr)
	}
}

// pendingGap is a gap in a repartition topic that was found while the offsets of the groups could not be read.
type pendingGap struct {
	of      *partition
	end     int64
	offsets int64
}

// noteGap takes the offsets before a new copy that no group is known to have processed. If the groups could not be read, that says
// nothing about a repartition topic, so resolveGaps decides later. The new copy does not wait for that.
func (w *writer) noteGap(p *partition, offsets int64, groupsErr error) {
	if offsets == 0 || groupsErr == nil || copyrules.RoleOf(p.topic.name) != copyrules.Repartition {
		w.miss(p, offsets)
		return
	}
	w.Log.Info("the offsets of the groups cannot be read, so the backup checks later whether a streams application had processed the "+
		"deleted records", "partition", p.name().String(), "error", groupsErr)
	w.pendingGaps = append(w.pendingGaps, pendingGap{of: p, end: p.current.First, offsets: offsets})
}

// resolveGaps counts the pending gaps as missed, except for those that the offsets of these groups explain.
func (w *writer) resolveGaps(groups []format.Group) {
	for _, g := range w.pendingGaps {
		if g.of.purgedBelow(g.end, func() []format.Group { return groups }) {
			w.Log.Info("a streams application had processed the deleted records, so they do not count as missed",
				"partition", g.of.name().String(), "offsets", g.offsets)
		} else {
			w.miss(g.of, g.offsets)
		}
	}
	w.pendingGaps = nil
}

// miss counts offsets that the source has deleted before they were copied.
func (w *writer) miss(p *partition, offsets int64) {
	if offsets > 0 {
		w.missed += offsets
		w.settings.Writer.Missed = fmt.Sprintf("%s at %s", p.name(), format.Stamp(w.now()))
	}
}

// round fetches once for copies of different partitions, which it reorders. It reports whether it copied anything.
func (w *writer) round(ctx context.Context, copies []*logCopy) (progress bool) {
	if len(copies) == 0 {
		return false
	}
	slices.SortStableFunc(copies, func(a, b *logCopy) int { return cmp.Compare(a.served, b.served) })
	w.rounds++
	began, before, bytes := w.now(), w.copied, int64(roundBytes)
	if w.Rate > 0 {
		bytes = min(bytes, w.Rate/4+1)
	}
	responses := w.source.fetch(ctx, copies, int(bytes))
	now := w.now()
	for i, f := range responses {
		c, next := copies[i], copies[i].Next
		if c.ended() {
			continue
		}
		c.err = f.err
		if f.err == nil && f.responded {
			c.err = w.take(c, f, began, now)
		}
		progress = progress || c.Next > next
		if c.Next > next || f.first {
			c.served = w.rounds
		}
		if w.packer.full() {
			w.fatal = cmp.Or(w.fatal, w.packer.seal(w.storing, w.number))
		}
	}
	if slices.ContainsFunc(copies, (*logCopy).ended) {
		w.beginCopies(ctx)
	}
	w.Metrics.copied.Add(w.copied - before)
	if w.Rate > 0 {
		_ = w.sleep(ctx, time.Duration(float64(w.copied-before)/float64(w.Rate)*float64(time.Second))-w.now().Sub(began))
	}
	return progress
}

// take appends the whole batches of an answer to a copy. The request was sent at began.
func (w *writer) take(c *logCopy, f fetched, began, now time.Time) error {
	if c.checked != c.of.leader {
		c.checked, c.reached = c.of.leader, time.Time{}
	}
	if c.First == c.Next { // it has no key whose tombstone it could miss
		c.Complete = now
	}
	known := min(c.of.high, f.high) // the log was this long before the request
	c.sourceStart, c.of.high = f.start, f.high
	for rest := f.batches; len(rest) > 0; {
		h, after, err := record.SplitChecked(rest)
		if errors.Is(err, record.ErrTorn) {
			break
		} else if err != nil {
			return fmt.Errorf("the batch at offset %d: %w", c.Next, err)
		}
		if h.NextOffset() > c.Next {
			if err := w.takeBatch(c, &h, rest[:h.Length], now); err != nil {
				return err
			}
		}
		rest = after
	}
	// A tiered partition may answer without batches although it has some. It is never compacted.
	if t := c.of.topic; f.first && len(f.batches) == 0 && c.Next < known && t.compacted() && t.setting("remote.storage.enable") != "true" {
		c.emptyResponses++
		if c.emptyResponses >= emptyResponsesMax {
			if err := c.gap(now); err != nil {
				return err
			}
			w.extend(c, format.Piece{Next: known, Epoch: c.Epoch, MaxTimestamp: -1}, nil, now)
		}
	}
	if c.Next >= f.high {
		c.reached = began
	}
	return nil
}

func (w *writer) takeBatch(c *logCopy, h *record.Header, batch []byte, now time.Time) error {
	t := c.of.topic
	// The header of an old compressed message does not say which offsets it contains.
	if (h.BaseOffset > c.Next || h.Thinned()) && (h.Magic >= 2 || t.compacted()) {
		if err := c.gap(now); err != nil {
			return err
		}
	}
	if s := c.span; s != nil && s.a <= h.BaseOffset && h.BaseOffset < s.b && isCommit(h, batch, &w.decompressor) {
		s.commit = true
	}
	if h.Transactional() && !t.linked {
		w.anyTransactions, w.newTransactions = true, w.newTransactions || c.CaughtUp && !h.Control()
	}
	w.recognize(c.of, h, batch)
	w.noteErasures(c.of, h, batch)
	piece := format.Piece{Next: h.NextOffset(), Epoch: h.LeaderEpoch, MaxTimestamp: h.MaxTimestamp, Transactional: h.Transactional()}
	w.extend(c, piece, batch, now)
	return nil
}

// isCommit reports whether a batch is a commit marker, or a control batch that cannot be read.
func isCommit(h *record.Header, batch record.Batch, d *record.Decompressor) bool {
	if h.Magic < 2 || !h.Control() || h.Count == 0 {
		return false
	}
	kind, _, err := batch.ControlValue(d)
	return err != nil || kind == record.ControlCommit
}

// gap notes that the source has removed records at the end of the copy.
func (c *logCopy) gap(now time.Time) error {
	if c.span != nil && c.Next < c.span.b {
		c.span.gap = true
	}
	// The wall clock also counts the time in which the machine was suspended. It may have been set back.
	if now.Round(0).Sub(c.Complete).Abs() <= c.of.topic.deleteRetention() {
		return nil
	}
	if c.CaughtUp || c.resumed && !c.Stale { // rule 8d
		return errTombstones
	}
	c.Stale = true // another copy would take as long
	return nil
}

func (w *writer) extend(c *logCopy, piece format.Piece, batch []byte, now time.Time) {
	if n := len(c.Marks); n == 0 || now.Sub(c.Marks[n-1].Time) > w.Renew/marksPerRenewal {
		c.Marks = append(c.Marks, format.Mark{Offset: c.Next, Point: w.number, Time: now})
	}
	piece.Copy, piece.First = c.ID, c.Next
	w.packer.add(c.of.name(), piece, batch)
	c.Next, c.Epoch, c.emptyResponses = piece.Next, piece.Epoch, 0
	w.copied += int64(len(batch))
}
