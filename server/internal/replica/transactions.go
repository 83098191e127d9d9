package replica

import (
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/commitlog"
)

// BeginVerification begins the check that a producer has added this partition to its transaction (KIP-890), for the first batch of an
// entry. This node must lead the partition. See commitlog.Log.BeginVerification.
func (m *Manager) BeginVerification(e *AppendEntry, first *record.Header, implicit bool) (commitlog.VerificationGuard, error) {
	for {
		p, err := m.find(e.Topic, e.TopicID, e.Partition)
		if err != nil {
			return commitlog.NoGuard, err
		}
		guard, err := p.beginVerification(first, implicit)
		// If the replica has moved to another log directory, the new log may have inherited the verifications before this one began,
		// so it is repeated there.
		if !p.currentRole().moved {
			return guard, p.readError(err)
		}
		m.moves.awaitSwap(p)
	}
}

func (p *Partition) beginVerification(first *record.Header, implicit bool) (commitlog.VerificationGuard, error) {
	switch r := p.currentRole(); {
	case r.removed:
		return commitlog.NoGuard, kafka.UnknownTopicOrPartition
	case !p.disk.Online():
		return commitlog.NoGuard, p.disk.OfflineError()
	case !r.leading:
		return commitlog.NoGuard, kafka.NotLeaderOrFollower
	case r.linked():
		return commitlog.NoGuard, ErrLinked
	}
	p.disk.Touch()
	return p.log.BeginVerification(first, implicit, time.Now())
}

// WriteMarker appends a transaction marker to partitions that this node leads. done is called once, with an error or nil for each
// partition, when the markers are committed or have failed. A marker that takes longer than the timeout fails with REQUEST_TIMED_OUT.
// WriteMarker itself does not wait for the disk, because the transaction coordinator has other requests to serve.
func (m *Manager) WriteMarker(marker record.Marker, transactionVersion int8, partitions []kafka.TopicPartition, timeout time.Duration, done func([]error)) {
	marker.Timestamp = time.Now().UnixMilli()
	req := &AppendRequest{
		Acks: -1, Timeout: timeout, Internal: true, Origin: commitlog.Coordinator, TransactionVersion: transactionVersion, asyncDone: &m.asyncResponses,
		Entries: make([]AppendEntry, len(partitions)), marker: true,
	}
	for i, tp := range partitions {
		req.Entries[i] = AppendEntry{Topic: tp.Topic, Partition: tp.Partition, Records: record.AppendMarker(nil, 0, 0, marker)}
	}
	req.Done = func(*AppendRequest) {
		errs := make([]error, len(partitions))
		for i := range req.Entries {
			errs[i] = req.Entries[i].Err
		}
		done(errs)
	}
	m.asyncResponses.Go(func() { m.Append(req) })
}

// LateTransactions lists the open transactions whose producers last wrote before a time, in the partitions that this node leads. It
// omits linked partitions, whose transactions belong to the source cluster.
func (m *Manager) LateTransactions(before time.Time) (late []commitlog.LateTransaction) {
	for p := range m.topics.replicas() {
		if r := p.currentRole(); p.log != nil && p.log.HasOpenTxn() && p.disk.Online() && r.leading && !r.copiesSource() {
			late = append(late, p.log.LateTransactions(before)...)
		}
	}
	return late
}
