package replica

import (
	"time"

	"github.com/millrace-io/millrace/internal/record"
	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/commitlog"
)

// BeginVerification is commitlog.Log.BeginVerification for the first batch of an entry, in a partition that this node leads.
func (m *Manager) BeginVerification(e *AppendEntry, first *record.Header, implicit bool) (commitlog.Guard, error) {
	for {
		p, err := m.find(e.Topic, e.TopicID, e.Partition)
		if err != nil {
			return commitlog.NoGuard, err
		}
		guard, err := p.beginVerification(first, implicit)
		if !p.currentRole().moved { // otherwise the copy may have inherited the verifications before this one began
			return guard, p.readError(err)
		}
		m.moves.awaitSwap(p)
	}
}

func (p *Partition) beginVerification(first *record.Header, implicit bool) (commitlog.Guard, error) {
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

// WriteMarker ends a transaction in partitions that this node leads. done is called once, with an error or nil for each
// partition, when the markers are committed or cannot be; what takes longer than the timeout is REQUEST_TIMED_OUT. WriteMarker does not
// wait for the disk: a coordinator of transactions has others to answer.
func (m *Manager) WriteMarker(marker record.Marker, transactionVersion int8, partitions []kafka.TopicPartition, timeout time.Duration, done func([]error)) {
	marker.Timestamp = time.Now().UnixMilli()
	req := &AppendRequest{
		Acks: -1, Timeout: timeout, Internal: true, Origin: commitlog.Coordinator, TransactionVersion: transactionVersion, beside: &m.asyncResponses,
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

// LateTransactions lists the transactions under way here whose producers last wrote before a time. Those in a copy are the source's.
func (m *Manager) LateTransactions(before time.Time) (late []commitlog.LateTransaction) {
	for p := range m.topics.replicas() {
		if r := p.currentRole(); p.log != nil && p.log.HasOpenTxn() && p.disk.Online() && r.leading && !r.copiesSource() {
			late = append(late, p.log.LateTransactions(before)...)
		}
	}
	return late
}
