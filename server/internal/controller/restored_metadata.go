package controller

import (
	"time"

	"github.com/millrace-io/millrace/internal/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// The controllers may have started on older copies of their disks, so that the logs of a broker are newer than the metadata. Those logs
// have leader epochs and producer ids that the controller would give out again. It cannot know the highest ones, so it jumps far.

const (
	// epochsSkipped takes a leader epoch past those that its followers may have.
	epochsSkipped = 1000
	// producerIDsPerSecond is more new producers than a cluster has on average. A log would drop the batches of an id that it knows.
	producerIDsPerSecond = 256
	// maxSkippedProducerID keeps a wrong clock from reaching the ids of linked clusters, which begin at 2⁴⁰.
	maxSkippedProducerID = 1 << 39
)

var producerIDEra = time.Date(2026, time.December, 1, 0, 0, 0, 0, time.UTC)

// raiseEpochs gives new epochs to the leaders of a heartbeat whose logs have later ones.
func (v *view) raiseEpochs(r *wire.BrokerHeartbeatRequest) (records []record) {
	for _, o := range r.Objections {
		t := v.image.TopicByID(o.TopicID)
		p := t.Partition(o.PartitionIndex)
		if p != nil && p.Leader == r.BrokerID && p.LeaderEpoch == o.LeaderEpoch && p.LeaderEpoch < o.LastEpoch && o.LastEpoch < maxLeaderEpoch {
			records = append(records, v.linkRecord(t, o.PartitionIndex, p.Link, o.LastEpoch+epochsSkipped, p.Copy()))
		}
	}
	if len(records) > 0 {
		v.log.Warn("a broker's logs have later leader epochs than the metadata, as after a restore of the controllers from a backup; "+
			"raising the leader epochs of these partitions. Check that recent topic and ACL changes still exist",
			"broker", r.BrokerID, "partitions", len(records))
	}
	return records
}

// skipProducerIDs returns the record that moves the next producer id up to the clock. Nothing shows for certain that the metadata was
// restored, but every restore restarts the brokers. old is nil for a new one, so a new cluster counts from 0.
func (v *view) skipProducerIDs(old *metadata.Broker, r *wire.BrokerRegistrationRequest, epoch int64) []record {
	next := min(int64(v.now.Sub(producerIDEra)/time.Second)*producerIDsPerSecond, maxSkippedProducerID)
	if old == nil || old.Incarnation == r.IncarnationID || next <= v.image.NextProducerID() {
		return nil
	}
	return []record{{&wire.ProducerIdsRecord{BrokerID: r.BrokerID, BrokerEpoch: epoch, NextProducerID: next}, 0}}
}
