package replica

import (
	"context"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/tiering"
)

// This file has the methods of LeaderLog with which share groups (KIP-932) read records. The leader of a partition keeps the delivery
// state of the records in memory. That state is valid until another node leads the partition, which may be several leader epochs
// later. So these methods, unlike those for coordinators, keep working for as long as this node's leadership is uninterrupted.

// CurrentLeaderLog returns a handle on a partition that this node leads, in its current leader epoch.
func (m *Manager) CurrentLeaderLog(id kafka.TopicID, partition int32) (*LeaderLog, error) {
	p, err := m.find("", id, partition)
	if err != nil {
		return nil, err
	}
	l := &LeaderLog{m, p, p.currentRole().epoch}
	_, err = l.leader()
	return l, err
}

// Epoch returns the leader epoch in which the handle was created.
func (l *LeaderLog) Epoch() int32 { return l.epoch }

// LedFor returns for how long this node has led the partition without a break.
func (l *LeaderLog) LedFor() time.Duration {
	return time.Since(l.replica().currentRole().leaderSinceTime)
}

// leader returns the replica if this node has led the partition in all epochs since Epoch, and can serve it. Otherwise it returns an
// error.
func (l *LeaderLog) leader() (*Partition, error) {
	p := l.replica()
	switch r := p.currentRole(); {
	case r.removed && l.manager.image.Load().Partition(p.topic.id, p.index) == nil:
		return nil, kafka.UnknownTopicOrPartition
	case r.removed:
		return nil, kafka.NotLeaderOrFollower
	case !p.disk.Online():
		return nil, p.disk.OfflineError()
	case !r.leading || r.leaderSince > l.epoch:
		return nil, kafka.NotLeaderOrFollower
	default:
		return p, p.checkTieredOffsetsKnown(r)
	}
}

// sharedView returns how far a share group may read: to the last stable offset with read_committed, and otherwise to the high
// watermark.
func sharedView(readCommitted bool) visibility {
	if readCommitted {
		return visibleToLastStable
	}
	return visibleToHighWatermark
}

// End returns the offset after the last record that consumers can read: the high watermark or, with readCommitted, the last stable
// offset.
func (l *LeaderLog) End(readCommitted bool) (int64, error) {
	p, err := l.leader()
	if err != nil {
		return 0, err
	}
	end, err := p.visibleEnd(sharedView(readCommitted))
	return end, p.readError(err)
}

// Fetch returns the batches that consumers can read, starting with the one that contains the offset. With readCommitted, it also
// returns the aborted transactions among them. The caller must release the slice's range, and call Sent.
//
// If the batches have to be loaded from object storage first, Fetch returns none, and ready is called from any goroutine once they
// are available. ready must not block.
func (l *LeaderLog) Fetch(offset int64, maxBytes int, readCommitted, minOne bool, ready func()) (s commitlog.Slice, aborted []commitlog.AbortedTxn, err error) {
	if s, aborted, err = l.fetch(offset, maxBytes, readCommitted, minOne, ready); tiering.MayCome(err) {
		return commitlog.Slice{NextOffset: offset}, nil, nil
	}
	return s, aborted, err
}

// FetchBlocking is like Fetch with read_uncommitted, but waits for batches that have to be loaded from object storage.
func (l *LeaderLog) FetchBlocking(ctx context.Context, offset int64, maxBytes int) (s commitlog.Slice, err error) {
	for {
		ready := make(chan struct{})
		if s, _, err = l.fetch(offset, maxBytes, false, true, func() { close(ready) }); !tiering.MayCome(err) {
			return s, err
		}
		select {
		case <-ready:
		case <-time.After(time.Second): // try again, because the load may have failed
		case <-ctx.Done():
			return s, ctx.Err()
		}
	}
}

func (l *LeaderLog) fetch(offset int64, maxBytes int, readCommitted, minOne bool, ready func()) (s commitlog.Slice, aborted []commitlog.AbortedTxn, err error) {
	for range 2 { // retry once if the replica has moved to another log directory
		var p *Partition
		if p, err = l.leader(); err != nil {
			return s, nil, err
		}
		p.disk.Touch()
		p.topic.fetchRequests.Add(1)
		if s, aborted, err = p.readShared(offset, maxBytes, readCommitted, minOne, ready); err != errMoved {
			break
		}
	}
	return s, aborted, err
}

// readShared reads batches for a share group from object storage or the local log. It skips the "opened" control records that mark
// where a partition stopped replicating from another cluster and became writable (link_opened.go).
func (p *Partition) readShared(offset int64, maxBytes int, readCommitted, minOne bool,
	ready func()) (s commitlog.Slice, aborted []commitlog.AbortedTxn, err error) {
	for ; ; offset = s.NextOffset {
		var t *tiering.Partition
		if t, err = p.tieringAt(offset); err != nil {
			return commitlog.Slice{}, nil, err
		}
		tiered := t != nil
		if tiered {
			if s, aborted, err = t.Read(offset, maxBytes, minOne, ready); err != nil || s.Range == nil && s.NextOffset == offset {
				return s, aborted, err
			}
			if s.Range == nil { // compaction has left no record up to NextOffset
				continue
			}
		} else if s, aborted, err = p.readLocal(offset, maxBytes, readCommitted, minOne); err != nil {
			if p.tiering.Load() != nil && p.isBelowLocalStart(err, offset) { // retention has deleted the local segment in the meantime
				s.NextOffset = offset
				continue
			}
			break
		}
		var skippedHeader *record.Header
		if skippedHeader, err = p.hideOpened(&s, offset, tiered); err != nil {
			break
		}
		if skippedHeader != nil {
			continue
		}
		return s, aborted, nil
	}
	if err = p.readFailed(err); err != errMoved {
		p.topic.failedFetch.Add(1)
	}
	return commitlog.Slice{}, nil, err
}

// readLocal reads from the local log, up to the high watermark or, with readCommitted, the last stable offset.
func (p *Partition) readLocal(offset int64, maxBytes int, readCommitted, minOne bool) (commitlog.Slice, []commitlog.AbortedTxn, error) {
	isolation := kafka.ReadUncommitted
	if readCommitted {
		isolation = kafka.ReadCommitted
	}
	generation := p.logGeneration()
	limit, err := p.visibleEnd(sharedView(readCommitted))
	if err != nil && offset >= limit {
		return commitlog.Slice{}, nil, err
	}
	s, aborted, err := p.log.ReadIsolated(offset, maxBytes, limit, minOne, isolation)
	if p.logGeneration() != generation {
		s.Release()
		return s, nil, errTruncated
	}
	s.PinForResponse()
	return s, aborted, err
}

// tieringAt returns the partition's tiered storage if a client has to read an offset from there, or nil if the local log serves it.
func (p *Partition) tieringAt(offset int64) (*tiering.Partition, error) {
	if offset >= p.log.StartOffset() {
		return nil, nil
	}
	r := p.currentRole()
	if err := p.checkRemoteReadable(r, consumerReplica, offset); err != nil {
		return nil, err
	}
	return p.tieringFor(r, consumerReplica)
}

// Sent adds bytes that were sent to consumers to the metrics.
func (l *LeaderLog) Sent(bytes int) {
	p := l.replica()
	p.topic.bytesOut.Add(int64(bytes))
	p.bytesConsumed.Add(int64(bytes))
}

// LogStart returns the first offset that consumers can read, or -1 while that is not known.
func (l *LeaderLog) LogStart() int64 {
	p := l.replica()
	r := p.currentRole()
	if !r.leading { // a follower knows only the start of its local log
		return -1
	}
	return p.clientStart(r)
}

// OffsetOf returns the offset for a timestamp, as ListOffsets does, or -1 if there is none. It may wait for up to ConfirmationTimeout
// to confirm that this broker is still the leader.
func (l *LeaderLog) OffsetOf(timestamp int64) (int64, error) {
	p, err := l.leader()
	if err != nil {
		return -1, err
	}
	m, confirmed := l.manager, Confirmation{}
	if timestamp != kafka.TimestampEarliest {
		confirmed = m.Confirm(m.ctx, []kafka.TopicPartition{p.tp()})
	}
	found, err := m.WithConfirmation(confirmed).ListOffsets(OffsetQuery{
		Topic: p.topic.name, TopicID: p.topic.id, Partition: p.index, CurrentLeaderEpoch: -1,
		Timestamp: timestamp, ReplicaID: consumerReplica,
	})
	return found.Offset, err
}

// Watch calls changed once, from any goroutine, when End exceeds the offset, the leader epoch changes, or the replica can no longer
// serve the offset from its local log. changed must not block. It may still be called shortly after cancel.
func (l *LeaderLog) Watch(offset int64, readCommitted bool, changed func()) (cancel func()) {
	p := l.replica()
	f := &parkedFetch{manager: l.manager, minBytes: 1}
	f.req = &FetchRequest{ReplicaID: consumerReplica, Done: func(*FetchRequest) { changed() }}
	at := fetchInterest{partition: p, offset: offset, epoch: p.currentRole().epoch, view: sharedView(readCommitted)}
	f.watch(&watcher{fetch: f, fetchInterest: at})
	f.wake() // check for changes from before the watcher was registered
	return func() {
		if f.ended.CompareAndSwap(false, true) {
			f.end()
		}
	}
}

// MaxFetchBytes returns the maximum size of the records in a response, given max_bytes of the request.
func (m *Manager) MaxFetchBytes(requested int32) int32 {
	return min(requested, maxResponseRecordBytes, m.broker.FetchMaxBytes)
}
