package controller

import (
	"time"

	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/logged"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// The controllers may have been restored from older copies of their disks, so that the brokers' partition logs are newer than the
// metadata. Those logs contain leader epochs and producer ids that the controller would assign a second time. The controller cannot
// know the highest values in use, so it skips far ahead.

const (
	// epochsSkipped is added to the last leader epoch in a leader's log, to get past the epochs that its followers' logs may have.
	epochsSkipped = 1000
	// producerIDsPerSecond converts the clock into a producer id (skipProducerIDs). It exceeds the average rate of new producers in
	// a cluster, so the result is above the ids in use. A partition would drop the batches of a reused id as duplicates.
	producerIDsPerSecond = 256
	// maxSkippedProducerID keeps a wrong clock from reaching the producer ids from 2⁴⁰ on, which clusters allocate once they
	// replicate topics from another cluster (metadata.Image.ProducerIDBase).
	maxSkippedProducerID = 1 << 39
)

// producerIDEra is the time from which skipProducerIDs counts.
var producerIDEra = time.Date(2026, time.December, 1, 0, 0, 0, 0, time.UTC)

// raiseLeaderEpochs returns the records that raise the leader epoch of each partition whose leader reports, in its heartbeat, that its log
// has a later epoch than the metadata. These reports are the heartbeat's Objections.
func (v *view) raiseLeaderEpochs(r *wire.BrokerHeartbeatRequest) (records []record) {
	for _, o := range r.Objections {
		t := v.image.TopicByID(o.TopicID)
		p := t.Partition(o.PartitionIndex)
		if p != nil && p.Leader == r.BrokerID && p.LeaderEpoch == o.LeaderEpoch && p.LeaderEpoch < o.LastEpoch && o.LastEpoch < maxLeaderEpoch {
			records = append(records, v.fullPartitionRecord(t, o.PartitionIndex, p.Link, o.LastEpoch+epochsSkipped, p.LinkCopy()))
		}
	}
	if len(records) > 0 {
		// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps a
		// copy.
		v.log.Warn("a broker's logs have later leader epochs than the metadata, as after a restore of the controllers from a backup; "+
			"raising the leader epochs of these partitions. Check that recent topic and ACL changes still exist", logged.LeaderEpochsRaised,
			"broker", r.BrokerID, "partitions", len(records))
	}
	return records
}

// skipProducerIDs returns the record that advances the next producer id to a value derived from the clock. It does so whenever a
// broker restarts, because a restore of the metadata cannot be detected reliably, but always restarts the brokers. old is nil for a
// new broker, which skips nothing, so a new cluster counts from 0.
func (v *view) skipProducerIDs(old *metadata.Broker, r *wire.BrokerRegistrationRequest, epoch int64) []record {
	next := min(int64(v.now.Sub(producerIDEra)/time.Second)*producerIDsPerSecond, maxSkippedProducerID)
	if old == nil || old.Incarnation == r.IncarnationID || next <= v.image.NextProducerID() {
		return nil
	}
	return []record{{&wire.ProducerIdsRecord{BrokerID: r.BrokerID, BrokerEpoch: epoch, NextProducerID: next}, 0}}
}
