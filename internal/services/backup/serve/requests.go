package serve

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/services/backup/format"
)

// offered lists the supported APIs. It lacks OffsetForLeaderEpoch, which clients do not need because a restore point is never truncated.
var offered = []wire.ApiVersionsResponseApiKeys{
	{ApiKey: int16(wire.KeyProduce), MinVersion: 3, MaxVersion: 12}, // librdkafka fetches batches only from a broker that has it
	{ApiKey: int16(wire.KeyFetch), MinVersion: 4, MaxVersion: 13},
	{ApiKey: int16(wire.KeyListOffsets), MinVersion: 1, MaxVersion: 6},
	{ApiKey: int16(wire.KeyMetadata), MinVersion: 1, MaxVersion: 12},
	{ApiKey: int16(wire.KeyOffsetFetch), MinVersion: 1, MaxVersion: 7},
	{ApiKey: int16(wire.KeyFindCoordinator), MaxVersion: 3},
	{ApiKey: int16(wire.KeyListGroups), MaxVersion: 4},
	{ApiKey: int16(wire.KeyApiVersions), MaxVersion: 5},
	{ApiKey: int16(wire.KeyDescribeConfigs), MinVersion: 1, MaxVersion: 4},
}

func offers(key wire.APIKey, version int16) bool {
	return slices.ContainsFunc(offered, func(a wire.ApiVersionsResponseApiKeys) bool {
		return a.ApiKey == int16(key) && a.MinVersion <= version && version <= a.MaxVersion
	})
}

func (s *Server) handle(request wire.Message) wire.Message {
	switch r := request.(type) {
	case *wire.ProduceRequest:
		return refuseRecords(r)
	case *wire.ListOffsetsRequest:
		return s.listOffsets(r)
	case *wire.MetadataRequest:
		return s.metadata(r)
	case *wire.OffsetFetchRequest:
		return s.offsetFetch(r)
	case *wire.FindCoordinatorRequest:
		return &wire.FindCoordinatorResponse{NodeID: nodeID, Host: s.broker.Host, Port: s.broker.Port}
	case *wire.ListGroupsRequest:
		return s.listGroups()
	case *wire.DescribeConfigsRequest:
		return s.describeConfigs(r)
	}
	versions := wire.NewApiVersionsResponse()
	versions.ApiKeys = offered
	return versions
}

func refuseRecords(request *wire.ProduceRequest) wire.Message {
	response := wire.NewProduceResponse()
	for _, t := range request.TopicData {
		one := wire.ProduceResponseResponses{Name: t.Name}
		for _, p := range t.PartitionData {
			refusal := wire.NewProduceResponsePartitionResponses()
			refusal.Index, refusal.ErrorCode, refusal.ErrorMessage = p.Index, kafka.PolicyViolation, new("a backup is read-only")
			one.PartitionResponses = append(one.PartitionResponses, refusal)
		}
		response.Responses = append(response.Responses, one)
	}
	return response
}

func (s *Server) metadata(request *wire.MetadataRequest) wire.Message {
	response, seen := wire.NewMetadataResponse(), map[*topic]bool{}
	response.Brokers, response.ClusterID, response.ControllerID = append(response.Brokers, s.broker), &s.view.ClusterID, nodeID
	if request.Topics == nil {
		for _, t := range s.view.Topics {
			response.Topics = append(response.Topics, s.byName[t.Name].describe())
		}
	}
	for _, requested := range request.Topics {
		t, code := s.byID[requested.TopicID], kafka.UnknownTopicID
		if requested.Name != nil && *requested.Name != "" {
			t, code = s.byName[*requested.Name], kafka.UnknownTopicOrPartition
		}
		if t == nil {
			response.Topics = append(response.Topics, wire.MetadataResponseTopics{ErrorCode: code, Name: requested.Name, TopicID: requested.TopicID})
		} else if !seen[t] {
			response.Topics, seen[t] = append(response.Topics, t.describe()), true
		}
	}
	return response
}

// describe lists this broker once for each replica that the topic had: a link takes the replication factor from there.
func (t *topic) describe() wire.MetadataResponseTopics {
	one, replicas := wire.NewMetadataResponseTopics(), slices.Repeat([]int32{nodeID}, min(max(t.Replicas, 1), math.MaxInt16))
	one.Name, one.TopicID = &t.Name, t.ID
	for i := range t.logs {
		one.Partitions = append(one.Partitions, wire.MetadataResponsePartitions{PartitionIndex: int32(i), LeaderID: nodeID,
			LeaderEpoch: t.logs[i].epoch, ReplicaNodes: replicas, IsrNodes: replicas})
	}
	return one
}

func (s *Server) describeConfigs(request *wire.DescribeConfigsRequest) wire.Message {
	response, seen := wire.NewDescribeConfigsResponse(), map[*topic]bool{}
	for _, r := range request.Resources {
		one := wire.DescribeConfigsResponseResults{ResourceType: r.ResourceType, ResourceName: r.ResourceName}
		switch t := s.byName[r.ResourceName]; {
		case r.ResourceType != int8(kafka.ResourceTopic), seen[t]:
			one.ErrorCode = kafka.InvalidRequest
		case t == nil:
			one.ErrorCode = kafka.UnknownTopicOrPartition
		default:
			one.Configs, seen[t] = t.entries(r.ConfigurationKeys), true
		}
		response.Results = append(response.Results, one)
	}
	return response
}

// entries returns the asked settings, or all.
func (t *topic) entries(requested []string) (all []wire.DescribeConfigsResponseConfigs) {
	keys := slices.AppendSeq(slices.Collect(maps.Keys(t.Configs)), maps.Keys(t.Inherited))
	slices.Sort(keys)
	for _, key := range slices.Compact(keys) {
		source := config.SourceStaticBroker
		if _, own := t.Configs[key]; own {
			source = config.SourceTopic
		}
		if len(requested) == 0 || slices.Contains(requested, key) {
			all = append(all, wire.DescribeConfigsResponseConfigs{Name: key, Value: new(t.Value(key)), ConfigSource: int8(source)})
		}
	}
	return all
}

func (s *Server) listGroups() wire.Message {
	response := wire.NewListGroupsResponse()
	for _, name := range slices.Sorted(maps.Keys(s.groups)) {
		response.Groups = append(response.Groups, wire.ListGroupsResponseGroups{GroupID: name, GroupState: "Empty"})
	}
	return response
}

func (s *Server) offsetFetch(request *wire.OffsetFetchRequest) wire.Message {
	response, committed := wire.NewOffsetFetchResponse(), map[kafka.TopicPartition]format.Offset{}
	add := func(o format.Offset) {
		if n := len(response.Topics); n == 0 || response.Topics[n-1].Name != o.Topic {
			response.Topics = append(response.Topics, wire.OffsetFetchResponseTopics{Name: o.Topic})
		}
		last := &response.Topics[len(response.Topics)-1]
		last.Partitions = append(last.Partitions, wire.OffsetFetchResponseTopicsPartitions{PartitionIndex: o.Partition,
			CommittedOffset: o.Offset, CommittedLeaderEpoch: o.LeaderEpoch, Metadata: &o.Metadata})
	}
	for _, o := range s.groups[request.GroupID] {
		committed[kafka.TopicPartition{Topic: o.Topic, Partition: o.Partition}] = o
		if request.Topics == nil {
			add(o)
		}
	}
	for _, t := range request.Topics {
		for _, p := range slices.Compact(slices.Sorted(slices.Values(t.PartitionIndexes))) {
			none := format.Offset{Topic: t.Name, Partition: p, Offset: kafka.NoOffset, LeaderEpoch: kafka.NoEpoch}
			add(cmp.Or(committed[kafka.TopicPartition{Topic: t.Name, Partition: p}], none))
		}
	}
	return response
}

func (s *Server) listOffsets(request *wire.ListOffsetsRequest) wire.Message {
	response := wire.NewListOffsetsResponse()
	for _, t := range request.Topics {
		one := wire.ListOffsetsResponseTopics{Name: t.Name}
		for _, requested := range t.Partitions {
			got := wire.NewListOffsetsResponsePartitions()
			got.PartitionIndex = requested.PartitionIndex
			switch p := s.byName[t.Name].log(requested.PartitionIndex); {
			case p == nil:
				got.ErrorCode = kafka.UnknownTopicOrPartition
			case requested.Timestamp == kafka.TimestampEarliest:
				got.Offset = p.Start
			case requested.Timestamp == kafka.TimestampLatest:
				got.Offset = p.End
			case requested.Timestamp < 0:
				got.ErrorCode = kafka.UnsupportedVersion
			default:
				var err error
				if got.Offset, got.Timestamp, err = s.firstSince(p, requested.Timestamp); err != nil {
					got.ErrorCode = s.storageError(err)
				}
			}
			one.Partitions = append(one.Partitions, got)
		}
		response.Topics = append(response.Topics, one)
	}
	return response
}
