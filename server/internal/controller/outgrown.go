package controller

import (
	"slices"

	"github.com/millrace-io/millrace/internal/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// The controllers may have started on older copies of their disks, so that the logs of a broker are newer than the metadata. Those logs
// have leader epochs and producer ids that the controller would give out again. It cannot know the highest ones, so it jumps far.

const (
	// epochsSkipped takes a leader epoch past those that its followers may have.
	epochsSkipped = 1000
	// producerIDsSkipped is half a year of one new producer a second. A log would drop the batches of an id that it knows as duplicates.
	producerIDsSkipped = 1 << 24
)

// raiseEpochs gives new epochs to the leaders of a heartbeat whose logs have later ones.
func (v *view) raiseEpochs(r *wire.BrokerHeartbeatRequest) (records []record) {
	for _, o := range r.Objections {
		t := v.image.TopicByID(o.TopicID)
		p := t.Partition(o.PartitionIndex)
		if p != nil && p.Leader == r.BrokerID && p.LeaderEpoch < o.LastEpoch && o.LastEpoch < epochMost {
			records = append(records, v.linkRecord(t, o.PartitionIndex, p.Link, o.LastEpoch+epochsSkipped, p.Copy()))
		}
	}
	if len(records) > 0 {
		v.log.Warn("logs have later leader epochs than the metadata, which is from an earlier moment; the epochs are raised",
			"broker", r.BrokerID, "partitions", len(records))
	}
	return records
}

// skipProducerIDs returns the record that skips producer ids, if a registration shows a time that the metadata lacks. A needless skip
// does no harm. old may be nil.
func (v *view) skipProducerIDs(old *metadata.Broker, r *wire.BrokerRegistrationRequest, epoch int64) []record {
	if old == nil || old.Incarnation == r.IncarnationID {
		return nil
	}
	later := func(has wire.BrokerRegistrationRequestStamps) bool {
		known := stampOf(old.Stamps, has.Directory)
		return known > 0 && has.Stamp > known+2*stampInterval.Milliseconds()
	}
	if r.PreviousBrokerEpoch <= old.Epoch && !slices.ContainsFunc(r.Stamps, later) {
		return nil
	}
	next := v.image.NextProducerID() + producerIDsSkipped
	return []record{{&wire.ProducerIdsRecord{BrokerID: r.BrokerID, BrokerEpoch: epoch, NextProducerID: next}, 0}}
}
