package replica

import (
	"fmt"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/logdir"
	"github.com/millrace-io/millrace/server/internal/replication"
	"github.com/millrace-io/millrace/server/internal/tiering"
)

// This file serves one partition of a fetch. It checks that this replica may serve the reader, checks whether the reader's log
// diverges, records a follower's position, and reads the records. fetch.go handles the request as a whole.

// read fills in r, the response for one partition of a fetch. minOneBatch says that the first batch is returned even if it exceeds
// maxBytes.
func (p *Partition) read(req *FetchRequest, it *FetchPartition, r *FetchedPartition, maxBytes int, minOneBatch bool, wake *wakeList) error {
	if req.ReplicaID == consumerReplica {
		return p.readAsClient(req, it, r, maxBytes, minOneBatch, wake)
	}
	return p.readLog(req, it, r, maxBytes, minOneBatch, wake)
}

// partitionRead is the state of the read of one partition for a fetch. requested is the partition's entry in the request, and out is
// its entry in the response.
type partitionRead struct {
	*Partition
	req       *FetchRequest
	requested *FetchPartition
	out       *FetchedPartition
	// readRole is the replica's role when the read began, which the whole response is based on. remote is nil unless the reader may
	// get records from object storage.
	readRole *role
	remote   *tiering.Partition
	// from is the first offset to read. minOneBatch says that the first batch is returned even if it exceeds maxBytes.
	from        int64
	maxBytes    int
	minOneBatch bool
	// aborted are the aborted transactions of the slice from the local log.
	aborted []commitlog.AbortedTxn
	// wake collects the requests that a follower's position unblocks. It is nil when a fetch reads again after waiting.
	wake *wakeList
}

// fetchRequestOf returns what a fetch says about the reader's log: its last leader epoch, its log start offset and its end offset.
func fetchRequestOf(it *FetchPartition) replication.FetchRequest {
	return replication.FetchRequest{LastEpoch: it.LastFetchedEpoch, Start: it.LogStartOffset, End: it.FetchOffset}
}

// readLog fills in the response for one partition from this replica's log. It fails if the log is truncated during the read.
func (p *Partition) readLog(req *FetchRequest, it *FetchPartition, r *FetchedPartition, maxBytes int, minOneBatch bool, wake *wakeList) error {
	generation := p.logGeneration()
	x := partitionRead{Partition: p, req: req, requested: it, out: r, readRole: p.currentRole(), from: it.FetchOffset, maxBytes: maxBytes, minOneBatch: minOneBatch, wake: wake}
	if err := x.checkAccess(); err != nil {
		return err
	}
	err := x.respond()
	if p.logGeneration() != generation {
		r.Slice.Release()
		r.Aborted, r.Diverging, r.Nearest = nil, EpochEnd{-1, -1}, kafka.NoNode
		return p.readFailed(errTruncated)
	}
	if err != nil && req.ReplicaID >= 0 && kafka.CodeOf(err) == kafka.CorruptMessage {
		p.yieldTo(replication.ISRMember{Node: req.ReplicaID, BrokerEpoch: req.ReplicaEpoch})
	}
	return err
}

// errTruncated fails a read during which the log was truncated. The read has checked the role, the epochs and the high watermark of
// the old records, but may have read the new records that have replaced them.
var errTruncated = kafka.NotLeaderOrFollower.Errorf("the log was truncated while it was read")

// logGeneration returns a number that changes with each truncation of the log. A reader loads it before the role and again after the
// read.
func (p *Partition) logGeneration() uint32 {
	if p.log == nil {
		return 0
	}
	return p.log.TruncationGeneration()
}

// respond fills in the response for a reader that has passed checkAccess: a preferred read replica, a diverging epoch, or records.
func (x *partitionRead) respond() error {
	r := x.out
	// Nearest is the preferred read replica (KIP-392).
	r.Nearest = x.preferredReadReplica(x.req, x.readRole, x.requested.FetchOffset)
	if r.Nearest == kafka.NoNode {
		if err := x.checkDivergence(); err != nil {
			return err
		}
	}
	if r.Nearest != kafka.NoNode || r.Diverging.Epoch >= 0 {
		_, err := x.fillWatermarks()
		return err
	}
	if err := x.recordFollower(); err != nil {
		return err
	}
	return x.readRecords()
}

// checkAccess returns an error unless this replica may serve the reader. It also sets the log start offset that applies to that
// reader.
func (x *partitionRead) checkAccess() (err error) {
	it, reader := x.requested, x.req.ReplicaID
	if !it.TopicID.IsZero() && it.TopicID != x.topic.id {
		return kafka.InconsistentTopicID
	}
	if err := x.checkReader(x.readRole, max(it.CurrentLeaderEpoch, -1), x.req.leaderOnly()); err != nil {
		return err
	}
	if err := x.checkRemoteReadable(x.readRole, reader, it.FetchOffset); err != nil {
		return err
	}
	if it.FetchOffset > 0 {
		if err := x.checkTieredOffsetsKnown(x.readRole); err != nil {
			return err
		}
	}
	if reader >= 0 && !slices.Contains(x.readRole.replicas, reader) {
		code := kafka.NotLeaderOrFollower
		if it.CurrentLeaderEpoch >= 0 { // the reader may be a replica in newer metadata than this leader has
			code = kafka.UnknownLeaderEpoch
		}
		return code.Errorf("node %d is not a replica of %s", reader, x.tp())
	}
	if x.remote, err = x.tieringFor(x.readRole, reader); err != nil {
		return err
	}
	x.out.LogStartOffset = x.log.StartOffset()
	if x.remote != nil {
		x.out.LogStartOffset = x.remote.Start()
	} else if reader < 0 {
		x.out.LogStartOffset = x.clientStart(x.readRole)
	}
	return nil
}

// checkDivergence sets the diverging epoch in the response, unless the reader's log is a prefix of this one (KIP-595).
func (x *partitionRead) checkDivergence() error {
	q, start := fetchRequestOf(x.requested), x.out.LogStartOffset
	if q.LastEpoch < 0 {
		return nil
	}
	epochEnd := x.epochEnd
	if x.remote != nil {
		epochEnd = x.epochEndFor
	}
	end, err := epochEnd(x.readRole, q.LastEpoch)
	switch {
	case err != nil:
		return err
	case end.Epoch < 0 || end.Offset < 0:
		return kafka.OffsetOutOfRange.Errorf("no end offset is known for the last fetched epoch %d of %s", q.LastEpoch, x.tp())
	case q.End < start: // whatever the epochs say, the two logs have no offset in common
		return kafka.OffsetOutOfRange.Errorf("offset %d of %s is out of range: the log begins at %d", q.End, x.tp(), start)
	}
	c := replication.LogComparison{Epoch: x.readRole.epoch, Start: start, End: replication.EpochEnd(end)}
	c.Unelectable = x.req.ReplicaID >= 0 && !x.readRole.electable(x.req.ReplicaID)
	c.InGap = c.Unelectable && x.endsInGap(q.End, end.Offset)
	if at, diverges := c.Diverges(q); diverges {
		// Doubt carries a hint that this leader may itself lack records (unverified_leader.go).
		x.out.Diverging, x.out.DivergenceHint = EpochEnd(at), int8(x.divergenceHint(q, end.Offset))
		if c.OnlyInGap(q) {
			x.out.DivergenceHint = int8(replication.CannotCompare)
		}
	}
	return nil
}

// recordFollower records the position of a follower whose log agrees with this one. A follower that still has to compare its last
// batch with this leader's (boundary_batch.go) has no valid position yet, and gets only that batch.
func (x *partitionRead) recordFollower() error {
	it := x.requested
	if x.req.ReplicaID < 0 {
		return nil
	}
	if size := x.boundaryBatchSize(x.req, it); size > 0 {
		x.from, x.maxBytes = x.from-1, min(x.maxBytes, size)
	} else if x.wake != nil && it.FetchOffset >= x.out.LogStartOffset && it.FetchOffset <= x.log.EndOffset() {
		if err := x.recordFollowerFetch(x.req, it, x.wake); err != nil {
			return err
		}
	} else if it.FetchOffset > x.log.EndOffset() {
		// A follower with an empty log sends no epoch, so no divergence was detected. It is ahead of this leader all the same, and
		// may ask the controller for another one (unverified_leader.go).
		x.raiseDispute()
	}
	// Tell the follower whether only its fsynced offset counts towards the high watermark.
	x.out.FlushAwaited = it.FlushedOffset >= 0 && x.Durable()
	return nil
}

// fillWatermarks sets the high watermark and the last stable offset in the response. It returns the offset up to which the reader may
// read. If only a lower bound of the last stable offset is known, that fails the read_committed readers who have reached it.
func (x *partitionRead) fillWatermarks() (limit int64, err error) {
	high := x.highWatermark.Load()
	stable, err := x.lastStable(high)
	x.out.HighWatermark, x.out.LastStableOffset = high, stable
	switch x.req.readerVisibility() {
	case visibleToLastStable:
		if x.from < stable {
			return stable, nil
		}
		return stable, err
	case visibleToLogEnd:
		return x.log.EndOffset(), nil
	}
	return high, nil
}

// readRecords reads the batches into the response, as far as the replication throttles allow.
func (x *partitionRead) readRecords() error {
	r, reader, throttles := x.out, x.req.ReplicaID, &x.dir.manager.throttles
	limit, err := x.fillWatermarks() // before the records, so that the records never lag behind the high watermark
	if err != nil {
		return err
	}
	if x.withholdIfNoSpace(limit) {
		return nil
	}
	if x.maxBytes < 0 && x.requested.FetchOffset >= r.LogStartOffset && x.requested.FetchOffset < limit {
		return fmt.Errorf("read %s: at most %d bytes are asked for", x.tp(), x.maxBytes) // UNKNOWN_SERVER_ERROR, as in Kafka
	}
	throttled := reader >= 0 && x.isLeaderThrottled()
	if throttled && x.mayThrottle(x.readRole, reader) {
		// held is for how long the throttle withholds the records. Piece is the throttle's size limit for one read.
		r.held = throttles.leader.Delay(time.Now())
		if r.held > 0 {
			return nil
		}
		x.maxBytes, x.minOneBatch = min(x.maxBytes, throttles.leader.Piece()), true
	}
	// A replica that a reassignment adds has a throttle of its own until it is in sync (throttle.go).
	addingReplica := x.readRole.isAddingReplica(reader)
	if addingReplica {
		if piece := throttles.sending.Piece(); piece < x.maxBytes {
			x.maxBytes, x.minOneBatch = piece, true
		}
	}
	basis := x.compactionBasis()
	slice, tiered, err := x.readSlice(limit)
	if err != nil || tiered {
		return err
	}
	if addingReplica && slice.Range != nil {
		r.held = x.throttleAddingReplica(&slice, x.from, x.mayThrottle(x.readRole, reader))
		if r.held > 0 {
			slice.Range.Release()
			return nil
		}
	}
	if slice.Range != nil && !x.addBasis(basis) {
		slice.Range.Release()
		return nil
	}
	slice.PinForResponse()
	r.Slice = slice
	// Urgent records are exempt from the commit delay, which makes fetches wait for a group commit (commit_delay.go).
	r.urgent = slice.Range != nil && (throttled || addingReplica || x.from < x.requested.FetchOffset)
	if throttled && slice.Range != nil {
		throttles.leader.Count(int(slice.Range.Len()), time.Now())
	}
	if x.req.Isolation == kafka.ReadCommitted {
		r.Aborted = append([]commitlog.AbortedTxn{}, x.aborted...)
	}
	return nil
}

// readSlice reads batches from the local log, up to the offset limit. tiered is true if the offset lies in object storage, in which
// case the response was filled in from there.
func (x *partitionRead) readSlice(limit int64) (s commitlog.Slice, tiered bool, err error) {
	x.disk.Touch()
	if x.remote != nil && x.from < x.log.StartOffset() {
		next, err := fetchTiered(x.remote, x.req, x.requested, x.out, x.maxBytes, x.minOneBatch, x.wake == nil)
		if err != nil || x.out.Slice.Range != nil || next == x.from {
			return s, true, err
		}
		x.from = next
	}
	s, x.aborted, err = x.log.ReadIsolated(x.from, x.maxBytes, limit, x.minOneBatch, x.req.Isolation)
	switch {
	case err == nil:
		return s, false, nil
	case x.remote != nil && x.isBelowLocalStart(err, x.from): // retention has deleted the local segment in the meantime
		_, err = fetchTiered(x.remote, x.req, x.requested, x.out, x.maxBytes, x.minOneBatch, x.wake == nil)
		return s, true, err
	}
	return s, false, x.readFailed(err)
}

// checkReader returns an error unless the replica's role and disk allow a read. currentEpoch is the leader epoch in the request, or
// -1.
func (p *Partition) checkReader(role *role, currentEpoch int32, leaderOnly bool) error {
	switch {
	case role.moved:
		return errMoved
	case role.removed:
		return kafka.UnknownTopicOrPartition
	case !p.disk.Online():
		return p.disk.OfflineError()
	case currentEpoch != -1 && currentEpoch < role.epoch:
		return kafka.FencedLeaderEpoch
	case currentEpoch != -1 && currentEpoch > role.epoch:
		return kafka.UnknownLeaderEpoch
	case leaderOnly && !role.leading:
		return kafka.NotLeaderOrFollower
	}
	return nil
}

// readFailed handles an error of the log, and returns the error for the client. A disk failure takes the whole log directory offline,
// but corruption affects only this replica.
func (p *Partition) readFailed(err error) error {
	switch r := p.currentRole(); { // if the replica was removed, its log was closed during the read, which is not a disk failure
	case r.moved:
		return errMoved
	case r.removed:
		return kafka.UnknownTopicOrPartition
	}
	if logdir.IsDiskFailure(err) {
		p.dir.Fail(err)
		return p.disk.OfflineError()
	}
	p.disk.ReportDamage(err)
	p.repairIfCorrupt()
	return err
}

// epochEnd returns where a leader epoch ended in the local log. For the current epoch, which has not ended, that is the log end
// offset.
func (p *Partition) epochEnd(role *role, epoch int32) (EpochEnd, error) {
	if err := p.assignEpoch(role); err != nil {
		return EpochEnd{-1, -1}, err
	}
	if role.leading && role.copiesSource() {
		if end, ok := p.linkedEpochEnd(role, epoch); ok {
			return end, nil
		}
	}
	found, end, err := p.log.EndOffsetForEpoch(epoch)
	if err == nil && found < 0 && role.leading && !role.copiesSource() && epoch >= 0 && epoch <= role.epoch {
		// The log has forgotten the current epoch, which has no record yet, because the log was reloaded from its files or emptied.
		if _, err := p.log.BeginEpoch(role.epoch); err != nil {
			return EpochEnd{-1, -1}, p.readError(err)
		}
		found, end, err = p.log.EndOffsetForEpoch(epoch)
	}
	return EpochEnd{found, end}, p.readError(err)
}

// assignEpoch makes a leader record its current leader epoch in the log. Call it before querying the log about epochs.
func (p *Partition) assignEpoch(role *role) error {
	if !role.leading {
		return nil
	}
	err := p.ensureEpoch(role)
	return p.readError(err)
}
