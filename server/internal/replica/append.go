package replica

import (
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// This file is the leader's side of a Produce request: it checks that the replica may accept the records, appends them, and decides
// what the acknowledgement waits for. An entry that has to wait is "parked" on its partition, like a delayed produce in Kafka's
// purgatory.

// Append appends to partitions that this node leads. It runs on the caller's goroutine and makes one pass over the records. If the
// acknowledgement has to wait for an fsync or for other replicas, Append returns, and req.Done is called later. A client's request may
// first block while the disk is busy (backpressure.go).
func (m *Manager) Append(req *AppendRequest) {
	m.admit(req)
	req.pending.Store(1)
	req.others = false
	now := time.Now()
	wake := newWakeList()
	bytes := 0
	for i := range req.Entries {
		e := &req.Entries[i]
		e.waiter = ackWaiter{}
		order, refusal := m.orderOf(req, e), e.Err
		if refusal == nil {
			e.RecordErrors, e.Leader = nil, LeaderHint{}
			e.BaseOffset, e.LogAppendTime, e.LogStartOffset = -1, -1, -1
			refusal = m.appendEntry(req, e, &order, now, wake)
		}
		order.record(refusal)
		bytes += len(e.Records)
		e.Records = nil // an entry that waits must not keep the buffer that its request came in
	}
	req.admission.release()
	if req.mayBeDelayed() {
		req.delay = &m.commitDelay
		req.group, req.arrived = m.commitDelay.join(req.Window, bytes)
	} else {
		m.commitDelay.bypass()
	}
	if req.pending.Load() > 1 { // at least one entry is parked
		// Start the timer for the timeout of the request.
		req.arm(m.broker.SyncStallTimeout)
	}
	// Drop the reference of this call. The holder of the last reference completes the request.
	if req.release() {
		req.finish()
	}
	wake.run()
}

// startSyncs starts the fsyncs of all queued logs.
func (m *Manager) startSyncs() {
	for _, d := range m.dirs {
		d.StartSync()
	}
}

// mayBeDelayed reports whether the request may join a group commit (commitDelay): it is a client's, and all its entries wait for an
// fsync.
func (req *AppendRequest) mayBeDelayed() bool {
	for i := range req.Entries {
		if p := req.Entries[i].waiter.partition; p == nil || !p.Durable() {
			return false
		}
	}
	return req.Origin == commitlog.Client
}

// finish completes the request by calling Done.
func (req *AppendRequest) finish() {
	if req.delay != nil {
		req.delay.leave(req.Window, req.group, req.arrived)
		req.delay = nil
	}
	req.Done(req)
}

// appendEntry appends the records for one partition, and parks the entry when it has to wait. It returns the entry's error if the
// records were not appended.
func (m *Manager) appendEntry(req *AppendRequest, e *AppendEntry, order *batchOrder, now time.Time, wake *wakeList) error {
	if !req.Internal && kafka.IsInternalTopic(e.Topic) {
		m.refuse(req, e, kafka.InvalidTopicException.Errorf("Cannot append to internal topic %s", e.Topic))
		return e.Err
	}
	p, err := m.find(e.Topic, e.TopicID, e.Partition)
	if err != nil {
		m.refuse(req, e, err)
		return e.Err
	}
	t := p.topic
	t.produceRequests.Add(1)
	info, err := p.append(req, e, order, now)
	for err == errMoved {
		m.moves.awaitSwap(p)
		if p, err = m.find(e.Topic, e.TopicID, e.Partition); err != nil {
			m.refuse(req, e, err)
			return e.Err
		}
		info, err = p.append(req, e, order, now)
	}
	if err != nil {
		t.failedProduce.Add(1)
		m.refuse(req, e, p.appendFailed(e, info, err))
		return e.Err
	}
	e.BaseOffset, e.LogAppendTime, e.LogStartOffset = info.FirstOffset, info.LogAppendTime, info.StartOffset
	if t := p.tiering.Load(); t != nil {
		e.LogStartOffset = t.Start()
	}
	if !info.Duplicate {
		t.messagesIn.Add(int64(info.Records))
		t.bytesIn.Add(int64(len(e.Records)))
		p.bytesProduced.Add(int64(len(e.Records)))
	}
	if !info.Duplicate && p.writeTarget() == req.admission.writeTarget {
		req.admission.appended += len(e.Records)
	}
	if !info.Duplicate && !req.marker {
		t.usage.Wrote(req.Client, len(e.Records), now)
	}
	p.awaitAck(req, e, info.Position)
	p.collectReady(wake)
	return nil
}

// refuse fails an entry with an error. An error in the records themselves takes precedence, because Kafka validates them before it
// looks up the partition, and then reports nothing about the partition.
func (m *Manager) refuse(req *AppendRequest, e *AppendEntry, err error) {
	e.Err, e.Leader = err, m.leaderHint(e.Topic, e.Partition, consumerReplica, err)
	if req.Origin != commitlog.Client {
		return
	}
	switch kafka.CodeOf(err) {
	case kafka.UnknownTopicOrPartition, kafka.UnknownTopicID:
		return
	}
	o := record.ValidateOptions{Partition: kafka.TopicPartition{Topic: e.Topic, Partition: e.Partition}, ProduceVersion: req.Version}
	if sent := o.Sent(e.Records); sent != nil {
		e.Err, e.Leader, e.LogStartOffset, e.RecordErrors = sent, LeaderHint{}, -1, nil
	}
}

// append checks that this replica may accept the records, and appends them. With durability=disk it then queues the log for the next
// fsync, and with durability=cache it advances the high watermark. It retries if the role changes or a move to another log directory
// blocks appends.
func (p *Partition) append(req *AppendRequest, e *AppendEntry, order *batchOrder, now time.Time) (commitlog.AppendInfo, error) {
	for {
		r := p.role.Load()
		info, err := p.appendAs(r, req, e, order, now)
		if err != commitlog.ErrWriterFenced {
			return info, err
		}
		p.mu.Lock() // the role may be changing; mu makes this wait until the change is complete
		same := p.role.Load() == r
		p.mu.Unlock()
		if same {
			over := p.dir.manager.moves.swapInProgress(p)
			if over == nil {
				return info, err
			}
			<-over
		}
	}
}

// appendAs makes one attempt to append an entry in the role r. It returns commitlog.ErrWriterFenced if the log no longer accepts that role.
func (p *Partition) appendAs(r *role, req *AppendRequest, e *AppendEntry, order *batchOrder, now time.Time) (commitlog.AppendInfo, error) {
	s := p.topic.settings.Load()
	switch {
	case r.moved:
		return commitlog.AppendInfo{}, errMoved
	case r.removed:
		return commitlog.AppendInfo{}, kafka.UnknownTopicOrPartition
	case !p.disk.Online():
		return commitlog.AppendInfo{}, p.disk.OfflineError()
	case !r.leading || req.led != nil && req.led.epoch != r.epoch:
		return commitlog.AppendInfo{}, kafka.NotLeaderOrFollower
	case r.link == metadata.LinkCopying && req.marker:
		// The marker is acknowledged without being appended. Its transaction has no records here, because a partition begins to
		// replicate from another cluster only after its open transactions have ended (metadata.LinkBecomingReadOnly).
		e.waiter.epoch = r.epoch
		return commitlog.AppendInfo{Duplicate: true}, nil
	case r.copiesSource(), r.linked() && !req.marker:
		return commitlog.AppendInfo{}, ErrLinked
	case req.Acks == -1 && r.underMinISR(s):
		return commitlog.AppendInfo{}, kafka.NotEnoughReplicas.Errorf("%s has %d in-sync replicas, fewer than the %d that min.insync.replicas asks for", p.tp(), len(r.isr), r.minISR(s))
	}
	if err := p.checkTieredOffsetsKnown(r); err != nil {
		return commitlog.AppendInfo{}, err
	}
	// Refuse the records if the disk is full.
	if err := p.dir.CheckFreeSpace(len(e.Records)); err != nil {
		return commitlog.AppendInfo{}, err
	}
	if err := p.ensureEpoch(r); err != nil {
		return commitlog.AppendInfo{}, err
	}
	if err := p.disk.BeforeWrite(s.Durability == DurabilityDisk); err != nil {
		return commitlog.AppendInfo{}, err
	}
	// A leader that waits to be replaced by a follower with a longer log must not acknowledge without its followers
	// (unverified_leader.go).
	if req.Acks != -1 && !p.mayAckAlone() && req.Acks != 0 { // a client with acks=0 would not send the records again
		return commitlog.AppendInfo{}, kafka.NotLeaderOrFollower
	}
	refuseGap, err := order.check(p.dir.manager, r)
	if err != nil {
		return commitlog.AppendInfo{}, err
	}
	e.waiter.epoch = r.epoch
	// With durability=disk and under load, the log may buffer the records in memory instead of writing them at once.
	info, err := p.log.Append(e.Records, commitlog.AppendOptions{
		LeaderEpoch: r.epoch, Origin: req.Origin, ProduceVersion: req.Version, MayBuffer: s.Durability == DurabilityDisk && p.dir.UnderLoad(),
		VerifyTransaction: req.Verified, Guard: e.Guard, TransactionVersion: req.TransactionVersion, RefuseSequenceGap: refuseGap,
		NewProducers: r.newProducers,
	}, now)
	if err != nil {
		return info, err
	}
	switch {
	case s.Durability == DurabilityDisk:
		if p.log.Flushed() < info.Position {
			p.disk.QueueSync()
		}
	default:
		p.raiseHighWatermark()
		if p.log.EndOffset()-p.log.Flushed() >= s.log.FlushMessages {
			p.disk.QueueSync()
		} else {
			p.disk.SyncEventually()
		}
	}
	return info, nil
}

// awaitAck parks the entry until the records before position may be acknowledged, unless they already may. e.waiter.epoch must be the
// leader epoch of the append.
func (p *Partition) awaitAck(req *AppendRequest, e *AppendEntry, position int64) {
	if req.Acks == 0 {
		p.noteAckedWithoutISR(position)
		return
	}
	// The role is loaded after the high watermark. If this replica has led without interruption since the append, the high watermark
	// refers to the appended records, and not to other records that have replaced them.
	if p.highWatermark.Load() >= position && p.currentRole().leaderSince <= e.waiter.epoch {
		return
	}
	e.waiter = ackWaiter{partition: p, owner: req, epoch: e.waiter.epoch, position: position, committed: req.Acks == -1}
	req.pending.Add(1)
	// Record whether the request waits for other replicas, which affects its timeout.
	req.others = req.others || req.Acks == -1 && !p.currentRole().soleReplica()
	if err := p.park(e); err != nil {
		e.Err = err
		p.topic.failedProduce.Add(1)
		req.pending.Add(-1) // the count cannot reach 0 here, because Append holds a reference too
	}
}

// appendFailed fills in the fields that Kafka sends with an error, and handles a full or failed disk.
func (p *Partition) appendFailed(e *AppendEntry, info commitlog.AppendInfo, err error) error {
	e.RecordErrors = info.Errors
	if diskErr := p.disk.WriteFailed(err); diskErr != nil {
		return diskErr
	}
	p.disk.ReportDamage(err)
	switch kafka.CodeOf(err) {
	case kafka.UnknownTopicOrPartition, kafka.NotLeaderOrFollower, kafka.KafkaStorageError, kafka.MessageTooLarge,
		kafka.RecordListTooLarge, kafka.CorruptMessage:
	default:
		e.LogStartOffset = p.log.StartOffset()
	}
	return err
}
