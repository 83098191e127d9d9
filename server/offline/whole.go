package offline

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strings"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
	"github.com/millrace-io/millrace/server/internal/logdir"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// whole returns an error unless each replica of the node has all records from its log start offset to its floor, in its files or in the journal.
// The floor is the offset up to which the log is known to have been on the disk. Kafka has no floor: it creates a missing log, reads over a hole,
// and truncates a log at a bad batch.
func (s *stopped) whole(ctx context.Context, fsys vfs.FS) error {
	c := &checking{ctx: ctx, o: CheckOptions{FS: fsys}, image: s.image, floors: map[string]floors{}}
	dirs := map[string]string{}
	for _, d := range s.dirs {
		journal, err := logdir.InspectJournal(fsys, d.path)
		if err != nil {
			return err
		}
		if err := c.readFloors(d.path, journal); err != nil {
			return err
		}
		d.floors = c.floors[d.path]
		for _, name := range d.logs {
			dirs[name] = path.Join(d.path, name)
		}
	}
	for t := range s.image.Topics() {
		for number, p := range t.Partitions {
			if !p.HasReplica(s.nodeID) {
				continue
			}
			tp := kafka.TopicPartition{Topic: t.Name, Partition: int32(number)}
			if err := cmp.Or(ctx.Err(), s.wholeReplica(c, t, tp, dirs[tp.String()])); err != nil {
				return err
			}
		}
	}
	return nil
}

// wholeAfterReplay repeats whole for the copies of the logs that the journal has completed. In the originals, whole cannot tell whether
// the journal has every record between the first and the last one that it replays.
func (s *stopped) wholeAfterReplay(ctx context.Context, fsys vfs.FS, l landing) error {
	replayed := l.from.floors
	replayed.completes = nil
	c := &checking{ctx: ctx, o: CheckOptions{FS: fsys}, image: s.image, floors: map[string]floors{path.Clean(l.to): replayed}}
	for tp := range l.from.floors.completes {
		t := s.image.Topic(tp.Topic)
		if p := t.Partition(tp.Partition); p == nil || !p.HasReplica(s.nodeID) {
			continue
		}
		if err := s.wholeReplica(c, t, tp, path.Join(l.to, tp.String())); err != nil {
			return fmt.Errorf("the journal of %s does not complete the copy, so empty the target before you export again: %w", l.from.path, err)
		}
	}
	return nil
}

// wholeReplica is whole for one replica. dir is the directory with its name, or "".
func (s *stopped) wholeReplica(c *checking, t *metadata.Topic, tp kafka.TopicPartition, dir string) error {
	var durable commitlog.Offsets
	for _, f := range c.floors { // the operator may have moved the log
		start, _ := f.starts.Of(tp, t.ID)
		durable.From = max(durable.From, start)
		durable.To = max(durable.To, f.byName[tp], f.of(kafka.TopicIDPartition{TopicID: t.ID, Partition: tp.Partition}))
	}
	if dir != "" {
		if id, err := commitlog.ReadPartitionMetadata(c.o.FS, dir); errors.Is(err, fs.ErrNotExist) || id == t.ID {
			return c.has(dir, tp, durable)
		}
	}
	if durable.To > 0 {
		return fmt.Errorf("the log of %s is missing or has another topic id, and was on the disk up to offset %d; if you moved it, "+
			"put it back, and otherwise start the node, which reports a lost log, and stop it cleanly", tp, durable.To-1)
	}
	return s.checkDirectory(tp, t.Partition(tp.Partition))
}

// has returns an error if a log lacks some of these offsets, and the journal does not complete it, or if its aborted transactions are wrong.
func (c *checking) has(dir string, tp kafka.TopicPartition, durable commitlog.Offsets) error {
	o := c.options(dir, tp)
	r := commitlog.Check(c.o.FS, dir, o)
	if r.Err != nil {
		return fmt.Errorf("check %s: %w", dir, r.Err)
	}
	if from, lacks := c.floors[path.Dir(dir)].firstLost(&r, o, durable); lacks {
		return fmt.Errorf("%s lacks records from offset %d on, and was on the disk up to offset %d; start the node, and stop it "+
			"cleanly; if they stay missing, restore the log from a copy, or delete them or the topic", dir, from, durable.To-1)
	}
	return refuseTxnIndexes(dir, r.WrongTxnIndexes)
}

// refuseTxnIndexes refuses the wrong transaction indexes of some segments, because a copy lacks the checksums that make a broker rebuild them.
func refuseTxnIndexes(dir string, bases []int64) error {
	if len(bases) == 0 {
		return nil
	}
	var files []string
	for _, base := range bases {
		files = append(files, segment.FileName(base, segment.TxnIndexSuffix), segment.FileName(base, segment.IndexSuffix))
	}
	return fmt.Errorf("%s has an invalid transaction index, so its copy could serve aborted records; delete %s there and try again. "+
		"The broker that starts on the copy rebuilds those files", dir, strings.Join(files, " and "))
}

// firstLost returns the first of the durable offsets that a start would not get from a log's files and the journal.
func (f floors) firstLost(r *commitlog.Report, o commitlog.CheckOptions, durable commitlog.Offsets) (offset int64, found bool) {
	lost, inFiles := r.Lost, durable.To
	if f.startsComplete && !o.Compacted && o.CompactedTo <= durable.From {
		lost = append(lost, commitlog.Offsets{To: r.StartOffset})
	}
	if journaled := f.completes[r.Partition]; journaled.To >= durable.To {
		inFiles = journaled.From
	} else {
		lost = append(lost, commitlog.Offsets{From: r.EndOffset, To: durable.To})
	}
	for _, offsets := range lost {
		if from := max(offsets.From, durable.From); from < min(offsets.To, inFiles) {
			return from, true
		}
	}
	for _, bad := range r.Findings { // recovery stops at a bad batch among deleted records too
		if !f.clean && bad.Severity != commitlog.SeverityRebuildable && bad.Position >= 0 && bad.Offset < min(durable.From, inFiles) {
			return durable.From, true
		}
	}
	return 0, false
}
