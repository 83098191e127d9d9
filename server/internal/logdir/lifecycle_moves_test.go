package logdir

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// move makes a random move.
func (l *life) move() {
	names := l.names()
	tp, u := names[l.dice.IntN(len(names))], kafka.TopicPartition{Topic: "u"}
	switch a := l.logs[tp]; l.dice.IntN(32) {
	case 0, 1:
		l.truncate(tp, a.end-1-l.dice.IntN(3))
	case 2:
		l.retain(tp)
	case 3:
		l.deleteBelow(tp, a.kept+2)
	case 4:
		if l.dice.IntN(2) == 0 {
			l.replaceTopic(u)
		} else {
			l.replaceReplica(u)
		}
	case 5, 6:
		l.checkpoint()
	case 7:
		l.pause(6 * time.Second)
	case 8:
		l.reboot([]stopKind{byKill, byPowerCut, byClose}[l.dice.IntN(3)])
	case 9, 10:
		l.append(tp, journalBytesPerLog)
	default:
		l.append(tp, l.dice.IntN(2000))
	}
	l.timers.run(0)
}

func (l *life) checkpoint() {
	l.node.d.Checkpoint()
	l.node.d.saveHighWatermarks()
}

// movePoints moves the recovery points, so that a start believes the derived files. The first checkpoint skips logs that are in use.
func (l *life) movePoints() {
	l.node.d.Checkpoint()
	l.node.d.Checkpoint()
	l.timers.run(0)
}

// append appends a random batch of about that size, and waits for the answer. It reports whether that is an acknowledgement.
func (l *life) append(tp kafka.TopicPartition, size int) bool {
	kind, producer := l.drawBatch(l.logs[tp], size)
	return l.appendAs(tp, kind, producer, size)
}

// appendAs is append for a given producer, which sends the sequence that follows its last stored batch.
func (l *life) appendAs(tp kafka.TopicPartition, kind batchKind, producer int64, size int) bool {
	r, a := l.replica(tp), l.logs[tp]
	if !r.Online() || r.log.Err() != nil {
		return false
	}
	b := batch{kind: kind, producer: producer, first: len(a.values), count: 1, epoch: l.epoch}
	if b.isMarker() {
		a.values = append(a.values, markerValue)
	} else {
		b.sequence, b.count = a.producer(producer, 0, b.first).nextSequence(), 1+l.dice.IntN(3)
		for range b.count {
			a.values = append(a.values, fmt.Sprint(l.dice.IntN(3), l.dice.Uint64(), strings.Repeat("x", size/b.count)))
		}
	}
	a.batches = append(a.batches, slices.Repeat([]batch{b}, b.count)...)
	r.log.SetWriter(l.epoch, true)
	done := r.writeBatch(b.encode(a.values[b.first:]))
	l.node.d.StartSync()
	l.timers.run(0)
	for waited := 0; len(done) == 0; waited++ {
		if waited == 10 {
			l.t.Errorf("an append to %s gets no answer\n%s", tp, l.node.logs)
			return false
		}
		l.timers.run(DiskFullRetryInterval)
	}
	err := <-done
	if err != nil && !errors.Is(err, kafka.KafkaStorageError) && !isFull(err) {
		l.t.Errorf("%s refuses %+v: %v", tp, b, err)
	}
	if !l.ok("append", err) {
		if r.log.Err() == nil {
			a.shorten(int(r.log.EndOffset()))
		}
		return false
	}
	a.end, a.former = len(a.values), nil
	return true
}

// cut settles a log and shortens it. next is the model from then on. cut reports whether the log has changed and is whole.
func (l *life) cut(r *testReplica, keep int, next *acknowledged, change func() error) bool {
	release, err := r.PrepareRewrite(int64(keep))
	if !l.ok("settle", err) {
		r.WriteFailed(err)
		return false
	}
	defer release()
	before, generation := l.logs[r.name], r.log.TruncationGeneration()
	l.logs[r.name] = next
	l.epoch++
	if err := change(); !l.ok("cut", err) {
		r.WriteFailed(err)
		if r.log.Err() == nil && r.log.TruncationGeneration() == generation {
			l.logs[r.name] = before
		}
	}
	return r.log.Err() == nil && r.log.TruncationGeneration() != generation
}

// truncate cuts the batches from the one with an offset on, but none that were deleted or compacted.
func (l *life) truncate(tp kafka.TopicPartition, to int) {
	r, a := l.replica(tp), l.logs[tp].clone()
	to = max(to, a.kept, a.compacted)
	if to >= a.end {
		return
	}
	end := a.batches[to].first
	if end < a.kept {
		l.lowerStart(tp, to)
		return
	}
	a.end, a.floored = end, end
	if l.cut(r, to, a, func() error { return r.log.TruncateTo(int64(to)) }) {
		a.shorten(end)
	}
}

func (l *life) truncateBelowStart(tp kafka.TopicPartition) {
	a := l.logs[tp]
	l.lowerStart(tp, a.batches[a.kept-2].first)
}

// lowerStart truncates a log at an offset whose batch begins below the log's start.
func (l *life) lowerStart(tp kafka.TopicPartition, to int) {
	r, a := l.replica(tp), l.logs[tp]
	next := a.anew(a.batches[to].first)
	copy(next.batches, a.batches)
	next.forgettable = next.start
	l.cut(r, to, next, func() error { return r.log.TruncateTo(int64(to)) })
}

// restartAt empties a log, which continues at an offset.
func (l *life) restartAt(tp kafka.TopicPartition, at int) {
	r, a := l.replica(tp), l.logs[tp].anew(at)
	l.cut(r, -1, a, func() error {
		if err := r.log.TruncateFullyAndStartAt(int64(at)); err != nil {
			return err
		}
		a.former = &acknowledged{} // the records are gone, but the start may be the old one
		err := r.SaveStartOffsetAfterReset()
		if err == nil && r.Online() {
			a.former = nil
		}
		return err
	})
}

func (l *life) retain(tp kafka.TopicPartition) {
	r := l.replica(tp)
	_, err := r.log.Retain(time.Now(), r.HighWatermark())
	l.ok("retain", err)
	r.RetentionFailed(err)
	l.saveStart(r)
}

func (l *life) deleteBelow(tp kafka.TopicPartition, offset int) {
	r := l.replica(tp)
	err := r.log.AdvanceStart(int64(min(offset, l.logs[tp].end)))
	if !l.ok("move the start", err) && IsDiskFailure(err) {
		r.dir.Fail(err)
	}
	l.saveStart(r)
}

func (l *life) saveStart(r *testReplica) {
	a := l.logs[r.name]
	a.kept = int(r.log.StartOffset())
	r.dir.SaveLogStartOffsetsAsync(func(err error) {
		if l.ok("save the start", err) {
			a.start = a.kept
		}
	})
	l.timers.run(0)
}

// compact makes a pass of package cleaner.
func (l *life) compact(tp kafka.TopicPartition) {
	r, a := l.replica(tp), l.logs[tp]
	a.compacted = a.end
	generation := r.log.TruncationGeneration()
	done, err := r.log.Clean(l.t.Context(), commitlog.CleanOptions{
		FirstDirty: r.FirstDirty(), Limit: noError(r.log.LastStable(r.HighWatermark())), Now: time.Now(), BufferBytes: 4 << 10,
		PrepareRewrite: func() (func(), error) { return r.PrepareRewrite(KeepAllRecords) },
		BeforeReplace: func(loss commitlog.Removals) error {
			r.UpdateCompactionBasis(func(b CompactionBasis) CompactionBasis {
				return CompactionBasis{Epoch: l.epoch, Offset: max(b.Offset, loss.TxnsDecidedTo)}
			})
			return r.dir.SaveCompactionBases()
		},
	})
	if err == nil {
		err = r.SaveFirstDirty(done.FirstDirty, generation)
	}
	if !l.ok("compact", err) && IsDiskFailure(err) && r.log.Err() != nil {
		r.dir.Fail(err)
	}
}

// replaceTopic deletes a topic with one partition, and creates another one of that name.
func (l *life) replaceTopic(tp kafka.TopicPartition) {
	l.topic(tp).ID[0]++
	l.logs[tp] = &acknowledged{}
	l.remove(tp)
	l.create(tp)
}

// replaceReplica removes the replica of a topic with one partition, and brings it back empty.
func (l *life) replaceReplica(tp kafka.TopicPartition) {
	l.removeReplica(tp)
	l.create(tp)
}

// loseReplica kills the node, and starts it without the replica of a topic with one partition. Then the replica comes back empty.
func (l *life) loseReplica(tp kafka.TopicPartition) {
	l.end(byKill)
	l.logs[tp] = l.logs[tp].anew(0)
	l.away = tp.Topic
	l.begin()
}

// copyBack removes a replica, and copies it here from another directory. If that fails, the replica comes back empty.
func (l *life) copyBack(tp kafka.TopicPartition) {
	source := newLife(l.t, l.dice.Uint64(), *l.topic(tp))
	source.epoch = l.epoch
	source.begin()
	defer source.end(byClose)
	for range 3 {
		source.append(tp, 17000)
	}
	source.deleteBelow(tp, 1)
	l.removeReplica(tp)

	copied := source.logs[tp].clone()
	copied.forgettable = copied.kept
	copied.former, l.logs[tp] = l.logs[tp].former, copied
	var log *Log
	c, err := l.node.d.BeginCopy(source.replica(tp).Log, func(err error) error { return err })
	for n := 1; n > 0 && err == nil; {
		n, err = c.Step()
	}
	if err == nil {
		log, err = c.Finish()
	}
	if !l.ok("copy", err) || l.node.d.Offline() {
		l.logs[tp] = copied.anew(0)
		if c != nil {
			c.Discard()
		}
		l.create(tp)
		return
	}
	copied.former = nil
	l.attach(tp, log)
}

// recall sets the log of a replica aside, and takes it back. If that fails, the replica comes back empty.
func (l *life) recall(tp kafka.TopicPartition) {
	r, a, d, name := l.replica(tp), l.logs[tp], l.node.d, commitlog.StrayDirName(tp)
	l.logs[tp] = a.anew(0)
	var shelved StrayState
	err := errStopping
	r.Remove(func() {
		shelved, err = r.CloseAsStray(0)
		r.Rename(name)
	})
	l.awaitRemoval(r.Log)
	log, shelvedWhole := d.NewLog(tp, r.id), err == nil
	if shelvedWhole {
		d.Queue(func() { err = log.RestoreStray(name, shelved, r.config) }).Wait()
	}
	if shelvedWhole && vfs.IsOutOfFiles(err) {
		l.t.Errorf("the log is given up for lack of a descriptor: %v", err)
	}
	if l.ok("recall", err) && !d.Offline() {
		l.logs[tp] = a
		l.attach(tp, log)
		return
	}
	if log.Records() != nil && err != nil || IsDiskFailure(err) {
		d.Fail(err)
	}
	l.create(tp)
}

func (l *life) attach(tp kafka.TopicPartition, log *Log) {
	r := l.replica(tp)
	r = &testReplica{Log: log, config: r.config, waiting: r.waiting}
	r.Attach(r)
	l.node.topics[tp.Topic][tp.Partition] = r
}

func (l *life) removeReplica(tp kafka.TopicPartition) {
	l.logs[tp] = l.logs[tp].anew(0)
	l.logs[tp].former.start = 0 // the exception "An undone removal" of doc.go
	l.remove(tp)
}

func (l *life) remove(tp kafka.TopicPartition) {
	log := l.replica(tp).Log
	l.node.remove(tp.Topic)
	l.awaitRemoval(log)
}

func (l *life) awaitRemoval(log *Log) {
	log.dir.Queue(func() {}).Wait()
	if !log.dir.Offline() && log.dir.durableFloors.hasPendingEndMarker(log.key()) {
		l.unrecorded = log
	}
}

// giveUpUnrecorded is the exception "An unrecorded removal" of doc.go. If it applies now, the model gets another topic of that name.
func (l *life) giveUpUnrecorded(model *life) bool {
	log := l.unrecorded
	if log == nil || log.dir != l.node.d || !log.dir.durableFloors.hasPendingEndMarkers.Load() {
		return false
	}
	if topic := model.topic(log.name); topic.ID == log.id {
		topic.ID[0]++
		model.logs[log.name] = &acknowledged{}
	}
	return true
}

func (l *life) create(tp kafka.TopicPartition) {
	l.epoch++
	l.topic(tp).hostOn(l.node)
}

func (l *life) topic(tp kafka.TopicPartition) *LifeTopic {
	return &l.topics[slices.IndexFunc(l.topics, func(t LifeTopic) bool { return t.Name == tp.Topic })]
}
