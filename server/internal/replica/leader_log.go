package replica

import (
	"math"
	"time"

	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/commitlog"
)

// LeaderLog is a partition in one leadership of this node: the log of a coordinator.
type LeaderLog struct {
	manager   *Manager
	partition *Partition
	epoch     int32
}

// LeaderLog returns a partition that this node leads in the given epoch. An error says that it does not.
func (m *Manager) LeaderLog(topic string, partition, epoch int32) (*LeaderLog, error) {
	p, err := m.find(topic, kafka.TopicID{}, partition)
	if err != nil {
		return nil, err
	}
	switch r := p.currentRole(); {
	case !p.disk.Online():
		return nil, p.disk.OfflineError()
	case r.removed || !r.leading || r.epoch != epoch:
		return nil, kafka.NotLeaderOrFollower.Errorf("this node does not lead %s in epoch %d", p.tp(), epoch)
	}
	return &LeaderLog{m, p, epoch}, nil
}

// replica is the partition, which may have got another log in the same leadership (dir_move.go).
func (l *LeaderLog) replica() *Partition {
	p := l.partition
	for p.currentRole().moved { // its successor is in the table, or will be in a moment
		next := p.topic.partition(p.index)
		if next == nil {
			break
		}
		p = next
	}
	return p
}

// Bounds returns the offsets of the first record and of the next one, after any write of the previous role has ended.
func (l *LeaderLog) Bounds() (start, end int64) { return l.replica().log.Bounds() }

// MaxBatchBytes is what the topic's max.message.bytes says now.
func (l *LeaderLog) MaxBatchBytes() int {
	if n := l.replica().log.Config().MaxMessageBytes; n > 0 {
		return int(n)
	}
	return math.MaxInt32
}

// Read returns whole batches from the one that holds offset on: as many as fit into cap(buf), but at least one, and none
// at the end of the log. It sees what is not committed, too.
func (l *LeaderLog) Read(offset int64, buf []byte) ([]byte, error) {
	for {
		b, err := l.replica().readAll(offset, buf)
		if err != errMoved || l.ended() { // else the log was closed while it was read, and the records are in the one that took its place
			return b, err
		}
	}
}

// ended reports whether the partition has moved to another log directory, and was then taken away from this node.
func (l *LeaderLog) ended() bool { return l.replica().currentRole().moved }

func (p *Partition) readAll(offset int64, buf []byte) ([]byte, error) {
	p.disk.Touch()
	slice, err := p.log.Read(offset, cap(buf), math.MaxInt64, true)
	if err != nil {
		return nil, p.readFailed(err)
	}
	if slice.Range == nil {
		return nil, nil
	}
	defer slice.Range.Release()
	n := slice.Range.Len()
	if n > cap(buf) {
		buf = make([]byte, n)
	}
	_, err = slice.Range.ReadAt(buf[:n], 0)
	return buf[:n], err
}

// noTimeout is the timeout for coordinators, which have their own clocks.
const noTimeout = time.Duration(math.MaxInt64)

// Append appends a batch in this leadership and in no other. An error means that nothing was appended; otherwise done is
// called exactly once, maybe before Append returns: with nil when the batch is committed, with an error when the
// leadership ended before.
func (l *LeaderLog) Append(batch []byte, done func(error)) (baseOffset int64, err error) {
	if maxBytes := l.MaxBatchBytes(); len(batch) > maxBytes { // the log checks this only for clients
		return -1, kafka.MessageTooLarge.Errorf("the record batch of a coordinator has %d bytes; max.message.bytes allows %d", len(batch), maxBytes)
	}
	req := l.request(done)
	req.Entries[0].Records = batch
	l.manager.Append(req)
	// Only Append sets the base offset. Once something was appended, the goroutine that calls Done owns the error.
	if base := req.Entries[0].BaseOffset; base >= 0 {
		return base, nil
	}
	return -1, req.Entries[0].Err
}

// Await calls done as Append does, when everything before an offset is committed.
func (l *LeaderLog) Await(offset int64, done func(error)) {
	req := l.request(done)
	req.pending.Store(1)
	e := &req.Entries[0]
	e.BaseOffset, e.waiter.epoch = offset, l.epoch
	p := l.replica()
	p.awaitAck(req, e, offset)
	wake := newWakeList()
	p.collectReady(wake) // it may have been committed just before it was parked
	if req.pending.Load() > 1 {
		req.arm(l.manager.broker.SyncStallTimeout)
	}
	if req.release() {
		req.Done(req)
	}
	wake.run()
}

// coordinatorAppend is one append of a coordinator, in one piece of memory.
type coordinatorAppend struct {
	AppendRequest
	entry [1]AppendEntry
	done  func(error)
}

// request returns an append whose acknowledgement calls done.
func (l *LeaderLog) request(done func(error)) *AppendRequest {
	tp := l.replica().tp()
	r := &coordinatorAppend{
		AppendRequest: AppendRequest{Acks: -1, Timeout: noTimeout, Internal: true, Origin: commitlog.Coordinator, led: l, beside: &l.manager.asyncResponses, Done: coordinatorAppendDone},
		entry:         [1]AppendEntry{{Topic: tp.Topic, Partition: tp.Partition, BaseOffset: -1}},
		done:          done,
	}
	r.Entries, r.Context = r.entry[:], r
	return &r.AppendRequest
}

// coordinatorAppendDone is AppendRequest.Done of a coordinator's append.
func coordinatorAppendDone(req *AppendRequest) {
	done := req.Context.(*coordinatorAppend).done
	switch e := &req.Entries[0]; {
	case e.BaseOffset < 0: // nothing was appended, and Append says so
	case e.Err == errMoved && !req.led.ended(): // the leadership continues, and the records are in the new log
		req.led.Await(e.waiter.position, done)
	case kafka.CodeOf(e.Err) == kafka.NotEnoughReplicasAfterAppend:
		done(nil) // it is committed, which is all that a coordinator needs
	default:
		done(e.Err)
	}
}

// Trim deletes what the log of a coordinator holds before an offset, which is committed. done is called when the new start is saved.
func (l *LeaderLog) Trim(before int64, done func(error)) {
	p := l.replica()
	if r := p.currentRole(); !r.leading || r.epoch != l.epoch {
		done(kafka.NotLeaderOrFollower.Errorf("this node does not lead %s in epoch %d any more", p.tp(), l.epoch))
		return
	}
	if _, err := p.deleteRecords(before); err != nil {
		done(err)
		return
	}
	p.dir.SaveStartsAsync(done)
}
