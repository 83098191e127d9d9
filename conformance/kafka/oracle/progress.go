package oracle

import (
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// IdleIntervalKey and IdleInterval make Kafka's controller write an empty record every 20 ms, which shortens the wait of
// Progress.Finished.
const (
	IdleIntervalKey = "metadata.max.idle.interval.ms"
	IdleInterval    = "20"
)

// Progress tells whether one broker has caught up with a change. The controller answers a change when it is committed, and a
// broker that is asked at once may still show the old state. Make one Progress after each change, and poll it.
type Progress struct {
	// Call sends a request to the broker and returns the answer.
	Call func(request wire.Message, key wire.APIKey, version int16) (wire.Message, error)

	committed int64 // the end of the metadata log after the change; 0 until it is known
	published int64 // the broker's offset when it first showed the change; 0 until then
}

// Published reports whether the change is in the broker's metadata. Millrace has then acted on it too.
func (p *Progress) Published() (bool, error) {
	if p.committed == 0 {
		r := wire.NewDescribeQuorumRequest()
		r.Topics = []wire.DescribeQuorumRequestTopics{{TopicName: "__cluster_metadata", Partitions: []wire.DescribeQuorumRequestPartitions{{}}}}
		reply, err := p.Call(r, wire.KeyDescribeQuorum, 2)
		if err != nil {
			return false, err
		}
		topics := reply.(*wire.DescribeQuorumResponse).Topics
		if len(topics) == 0 || topics[0].Partitions[0].ErrorCode != kafka.None {
			return false, nil // no controller is elected
		}
		p.committed = topics[0].Partitions[0].HighWatermark
	}
	if p.published == 0 {
		offset, err := p.offset()
		if err != nil || offset < p.committed-1 {
			return false, err
		}
		p.published = offset
	}
	return true, nil
}

// Finished reports whether a broker of Apache Kafka has acted on the change. It publishes its metadata first, and then updates its
// replicas, settings, quotas and ACLs on the same thread. So it has finished when it publishes a later record. Millrace writes no
// empty records, and never gets there.
func (p *Progress) Finished() (bool, error) {
	if published, err := p.Published(); !published {
		return false, err
	}
	offset, err := p.offset()
	return offset > p.published, err
}

// offset returns the offset of the newest record that the broker has published, which it reports as the epoch of its features.
func (p *Progress) offset() (int64, error) {
	r := wire.NewApiVersionsRequest()
	r.ClientSoftwareName, r.ClientSoftwareVersion = "conformance", "1"
	reply, err := p.Call(r, wire.KeyApiVersions, 3)
	if err != nil {
		return 0, err
	}
	return reply.(*wire.ApiVersionsResponse).FinalizedFeaturesEpoch, nil
}
