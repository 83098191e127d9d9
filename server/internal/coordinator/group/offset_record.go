package group

import (
	"encoding/binary"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/coordinator"
)

// The versions of stored offsets.
const (
	commitVersion = 4
	// expiringCommitVersion is the only one with an expiration time for each offset. It has no topic id.
	expiringCommitVersion = 1
)

// The record headers with the topic's id and stamp, for an offset in expiringCommitVersion. Kafka ignores them.
const (
	topicIDHeader    = "millrace.topic.id"
	topicStampHeader = "millrace.topic.stamp"
)

// record is a commit as it is stored.
func (p groupPartition) record(committed Offset) coordinator.Record {
	v := wire.NewOffsetCommitValue()
	v.Offset, v.LeaderEpoch, v.Metadata = committed.Offset, committed.LeaderEpoch, committed.Metadata
	v.CommitTimestamp, v.ExpireTimestamp, v.TopicID = committed.CommitMs, committed.ExpireMs, committed.TopicID
	v.Linked, v.TopicStamp = committed.Linked, committed.TopicStamp
	r := p.tombstone()
	r.Value, r.Version = v, commitVersion
	if committed.ExpireMs >= 0 {
		r.Version = expiringCommitVersion
		r.Headers = []record.RecordHeader{
			{Key: []byte(topicIDHeader), Value: v.TopicID[:]},
			{Key: []byte(topicStampHeader), Value: binary.BigEndian.AppendUint64(nil, uint64(v.TopicStamp))},
		}
	}
	return r
}

// tombstone is the record that deletes an offset.
func (p groupPartition) tombstone() coordinator.Record {
	return coordinator.Record{Key: &wire.OffsetCommitKey{Group: p.group, Topic: p.topic, Partition: p.partition}}
}

// topicIn returns the id and the stamp in the headers, or zero for each that is missing.
func topicIn(headers []record.RecordHeader) (id kafka.TopicID, stamp int64) {
	for _, h := range headers {
		switch {
		case string(h.Key) == topicIDHeader && len(h.Value) == len(id):
			id = kafka.TopicID(h.Value)
		case string(h.Key) == topicStampHeader && len(h.Value) == 8:
			stamp = int64(binary.BigEndian.Uint64(h.Value))
		}
	}
	return id, stamp
}
