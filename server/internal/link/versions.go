package link

import (
	"context"
	"fmt"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/peer"
)

// The highest version that both sides have does not always work with an old source.
const (
	// fetchByName is the last version of Fetch that names topics. Kafka with an inter.broker.protocol.version below 2.8 offers later
	// ones, but its topics have no ids.
	fetchByName = 12
	// reliableEpochs is the first version of Metadata whose leader epochs are current during a reassignment (KAFKA-9212).
	reliableEpochs = 9
)

// workable limits a request to the API versions that work with this source.
func (s *source) workable(request wire.Message) wire.Message {
	if _, fetches := request.(*wire.FetchRequest); fetches && s.withoutIDs.Load() {
		return peer.AtMost{Message: request, Version: fetchByName}
	}
	return request
}

// dropStaleEpochs removes the leader epochs from the metadata of a node that may report old ones, as Kafka's own client does.
func (s *source) dropStaleEpochs(ctx context.Context, node int32, lane peer.Lane, r *wire.MetadataResponse) error {
	version, err := s.pool.Version(ctx, node, lane, &wire.MetadataRequest{})
	if err != nil || version >= reliableEpochs {
		return err
	}
	for _, t := range r.Topics {
		for i := range t.Partitions {
			t.Partitions[i].LeaderEpoch = kafka.NoEpoch
		}
	}
	return nil
}

// needs are the requests that a link cannot do without, with their minimum versions. A link also works without OffsetForLeaderEpoch.
var needs = []struct {
	request    wire.Message
	minVersion int16
	purpose    string
	groups     bool // only a link that copies groups needs it
}{
	{&wire.MetadataRequest{}, 4, "to look for topics without creating them", false},
	{&wire.DescribeConfigsRequest{}, 1, "for the settings of topics", false},
	{&wire.FetchRequest{}, 4, "for the records", false},
	{&wire.ListOffsetsRequest{}, 2, "for the ends of logs and open transactions", false},
	{&wire.ListGroupsRequest{}, 0, "to find groups", true},
	{&wire.OffsetFetchRequest{}, 2, "for the offsets of groups", true},
}

// lacks names the needs that a node of the source does not meet.
func (s *source) lacks(ctx context.Context, node int32, groups bool) (missing []string, err error) {
	for _, n := range needs {
		version, err := s.pool.Version(ctx, node, viewLane, n.request)
		switch {
		case err != nil && kafka.CodeOf(err) != kafka.UnsupportedVersion:
			return nil, err
		case (err != nil || version < n.minVersion) && (groups || !n.groups):
			missing = append(missing, fmt.Sprintf("%s %d or later, %s", wire.APIKey(n.request.Info().Type), n.minVersion, n.purpose))
		}
	}
	return missing, nil
}
