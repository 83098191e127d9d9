package group

import (
	"github.com/millrace-io/millrace/internal/record"
	"github.com/millrace-io/millrace/internal/wire"
	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/coordinator"
)

// The versions of stored offsets.
const (
	commitVersion = 4
	// expiringCommitVersion is the only one with an expiration time for each offset. It has no topic id.
	expiringCommitVersion = 1
)

// topicIDHeader names the record header with the topic id of an offset in expiringCommitVersion. Kafka and older releases ignore it.
const topicIDHeader = "millrace.topic.id"

// record is a commit as it is stored.
func (p place) record(committed Offset) coordinator.Record {
	v := wire.NewOffsetCommitValue()
	v.Offset, v.LeaderEpoch, v.Metadata = committed.Offset, committed.LeaderEpoch, committed.Metadata
	v.CommitTimestamp, v.ExpireTimestamp, v.TopicID = committed.CommitMs, committed.ExpireMs, committed.TopicID
	v.Linked = committed.Linked
	r := p.tombstone()
	r.Value, r.Version = v, commitVersion
	if committed.ExpireMs >= 0 {
		r.Version = expiringCommitVersion
		r.Headers = []record.RecordHeader{{Key: []byte(topicIDHeader), Value: v.TopicID[:]}}
	}
	return r
}

// tombstone is the record that deletes an offset.
func (p place) tombstone() coordinator.Record {
	return coordinator.Record{Key: &wire.OffsetCommitKey{Group: p.group, Topic: p.topic, Partition: p.partition}}
}

// topicIDIn returns the id in topicIDHeader, or zero.
func topicIDIn(headers []record.RecordHeader) kafka.TopicID {
	for _, h := range headers {
		if string(h.Key) == topicIDHeader && len(h.Value) == len(kafka.TopicID{}) {
			return kafka.TopicID(h.Value)
		}
	}
	return kafka.TopicID{}
}
